package redact

import (
	"fmt"
	"hash/maphash"
	"regexp"
	"slices"
	"strings"
)

// Reach is how many bytes on each side of a cut Slice looks at. That is enough for a key in PEM format.
const Reach = 8 << 10

// Slice returns text[from:to], in which it masks what String could no longer recognize after the cut. The
// result is never longer than that slice.
//
// Other secrets stay, and the caller must pass the result to String before it is shown. Until then it can be
// compared and matched as if nothing were secret, even if a password is also the name of a table or a lock.
func (r *Redactor) Slice(text string, from, to int) string {
	if to-from == len(text) {
		return text
	}
	start := max(0, from-Reach)
	hidden := r.find(text[start:min(len(text), to+Reach)])[from-start : to-start]
	text = text[from:to]
	if !slices.Contains(hidden, true) {
		return text
	}
	recognized := r.find(text)
	return replace(text, hidden, func(from, to int) string {
		if slices.Contains(recognized[from:to], false) {
			return Mask[:min(to-from, len(Mask))]
		}
		return text[from:to]
	})
}

// aliasSeed is random, so an alias says nothing about its secret.
var aliasSeed = maphash.MakeSeed()

// Abbreviate replaces each match of pattern in text by the result of short. A match that overlaps a secret is
// replaced, along with that secret, by an alias such as "xxxxx~3fa2". Within a process, aliases keep different
// secrets apart. Like the result of Slice, the text must still be passed to String, which masks the aliases too.
func (r *Redactor) Abbreviate(text string, pattern *regexp.Regexp, short func(match string) string) string {
	matches := pattern.FindAllStringIndex(text, -1)
	if matches == nil {
		return text
	}
	var b strings.Builder
	hidden, done := r.find(text), 0
	for _, match := range matches {
		from, to := max(done, match[0]), match[1]
		if from >= to { // it is a part of the last secret
			continue
		}
		replacement := short(text[match[0]:to])
		if replacement == text[from:to] {
			continue
		}
		if slices.Contains(hidden[match[0]:to], true) {
			for from > done && hidden[from] && hidden[from-1] {
				from--
			}
			for to < len(text) && hidden[to-1] && hidden[to] {
				to++
			}
			replacement = fmt.Sprintf("%s~%04x", Mask, uint16(maphash.String(aliasSeed, text[from:to])))
		}
		b.WriteString(text[done:from] + replacement)
		done = to
	}
	return b.String() + text[done:]
}

// A KeyFilter masks the private keys in a program's output, which it gets line by line. String recognizes
// an unknown key only if it gets all its lines at once. The zero value is ready to use.
type KeyFilter struct {
	left int // how many more lines may belong to a key
}

// Line returns the next line, or Mask if that is inside a key.
func (f *KeyFilter) Line(line string) string {
	const maxLines = 128 // of the largest keys, in case the end is never printed
	switch {
	case strings.Contains(line, "-----END"):
		f.left = 0
	case strings.Contains(line, "-----BEGIN") && strings.Contains(line, "PRIVATE KEY"):
		f.left = maxLines
	case f.left > 0:
		f.left--
		return Mask
	}
	return line
}
