package jepsen

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// parseEDN calls add for each operation of a history in EDN.
func parseEDN(text []byte, add func(object) error) error {
	r := &reader{rest: text, line: 1}
	for {
		if err := r.skip(0); err != nil || len(r.rest) == 0 {
			return err
		}
		v, err := r.value(0)
		if err != nil {
			return err
		}
		if err := r.operations(v, add); err != nil {
			return err
		}
	}
}

// operations calls add for a map, or for each map of a vector.
func (r *reader) operations(v any, add func(object) error) error {
	switch v := v.(type) {
	case object:
		return add(v)
	case []any:
		for _, element := range v {
			if err := r.operations(element, add); err != nil {
				return err
			}
		}
		return nil
	}
	return r.errorf("expected an operation, found %T", v)
}

// maxDepth limits the nesting of values.
const maxDepth = 100

// reader parses a sequence of EDN values. See https://github.com/edn-format/edn.
//
// A value is nil, a bool, an int64, a float64, a string (also for keywords and symbols), a []any
// (for lists, vectors and sets) or an object. Tags are ignored.
type reader struct {
	rest []byte // not yet read
	line int    // of the next character, from 1
}

// errorf returns an error that includes the current line.
func (r *reader) errorf(format string, args ...any) error {
	return fmt.Errorf("line %d: "+format, append([]any{r.line}, args...)...)
}

// take reads the next n bytes.
func (r *reader) take(n int) []byte {
	b := r.rest[:n]
	r.rest = r.rest[n:]
	r.line += bytes.Count(b, []byte("\n"))
	return b
}

// takeUntil reads up to the first character for which end is true, or to the end of the input.
func (r *reader) takeUntil(end func(rune) bool) []byte {
	n := bytes.IndexFunc(r.rest, end)
	if n < 0 {
		n = len(r.rest)
	}
	return r.take(n)
}

// accept reads prefix, if the rest begins with it.
func (r *reader) accept(prefix string) bool {
	found := bytes.HasPrefix(r.rest, []byte(prefix))
	if found {
		r.take(len(prefix))
	}
	return found
}

// skip skips space, comments and discarded values. Every value is preceded by a call.
func (r *reader) skip(depth int) error {
	if depth > maxDepth {
		return r.errorf("nested more than %d levels deep", maxDepth)
	}
	for {
		r.takeUntil(func(c rune) bool { return c != ',' && c > ' ' })
		switch {
		case r.accept(";"):
			r.takeUntil(func(c rune) bool { return c == '\n' })
		case r.accept("#_"):
			if _, err := r.value(depth + 1); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// value returns the next value.
func (r *reader) value(depth int) (any, error) {
	if err := r.skip(depth); err != nil {
		return nil, err
	}
	switch {
	case len(r.rest) == 0:
		return nil, r.errorf("unexpected end of file in a value")
	case closes(r.rest[0]):
		return nil, r.errorf("unexpected %q", r.rest[:1])
	case r.accept("{"):
		return r.object(depth + 1)
	case r.accept("["):
		return r.list("]", depth+1)
	case r.accept("("):
		return r.list(")", depth+1)
	case r.accept("#{"):
		return r.list("}", depth+1)
	case r.accept("##"): // ##Inf, ##NaN
		return r.value(depth + 1)
	case r.accept("#"):
		return r.tagged(depth + 1)
	case r.accept(`"`):
		return r.str()
	case r.accept(`\`):
		return r.word()
	}
	return r.atom()
}

// closes reports whether c is a closing bracket.
func closes(c byte) bool { return c == ']' || c == ')' || c == '}' }

// tagged reads a tag, and returns the value after it.
func (r *reader) tagged(depth int) (any, error) {
	if len(r.rest) == 0 {
		return nil, r.errorf("unexpected end of file after #")
	}
	if _, err := r.word(); err != nil {
		return nil, err
	}
	return r.value(depth)
}

func (r *reader) list(end string, depth int) ([]any, error) {
	l := []any{}
	for {
		if err := r.skip(depth); err != nil {
			return nil, err
		}
		switch {
		case len(r.rest) == 0:
			return nil, r.errorf("unexpected end of file before %q", end)
		case r.accept(end):
			return l, nil
		case closes(r.rest[0]):
			return nil, r.errorf("expected %q, found %q", end, r.rest[:1])
		}
		v, err := r.value(depth)
		if err != nil {
			return nil, err
		}
		l = append(l, v)
	}
}

func (r *reader) object(depth int) (object, error) {
	t := object{line: r.line, fields: map[string]any{}}
	l, err := r.list("}", depth)
	if err != nil {
		return t, err
	}
	if len(l)%2 != 0 {
		return t, r.errorf("a map with a key and no value")
	}
	for i := 0; i < len(l); i += 2 {
		t.fields[fmt.Sprint(l[i])] = l[i+1]
	}
	return t, nil
}

// escapes has the characters that stand for others after a backslash.
var escapes = map[byte]byte{'n': '\n', 't': '\t', 'r': '\r'}

func (r *reader) str() (string, error) {
	var b strings.Builder
	for len(r.rest) > 0 {
		c := r.take(1)[0]
		if c == '"' {
			return b.String(), nil
		}
		if c == '\\' && len(r.rest) > 0 {
			c = r.take(1)[0]
			c = cmp.Or(escapes[c], c)
		}
		b.WriteByte(c)
	}
	return "", r.errorf("unexpected end of file in a string")
}

// word reads a number, keyword or symbol, up to the next delimiter.
func (r *reader) word() (string, error) {
	word := r.takeUntil(func(c rune) bool { return c <= ' ' || strings.ContainsRune(`,;"()[]{}`, c) })
	if len(word) == 0 {
		return "", r.errorf("unexpected character")
	}
	return string(word), nil
}

// hexOrRatio matches numbers that Clojure prints although EDN lacks them, as in the
// #object[Class 0x1f "text"] of an exception.
var hexOrRatio = regexp.MustCompile(`^(0x[[:xdigit:]]+|\d+/\d+)$`)

func (r *reader) atom() (any, error) {
	word, err := r.word()
	if err != nil {
		return nil, err
	}
	switch word {
	case "nil":
		return nil, nil
	case "true", "false":
		return word == "true", nil
	}
	if word[0] == ':' {
		return word[1:], nil
	}
	if n, err := strconv.ParseInt(strings.TrimSuffix(word, "N"), 10, 64); err == nil {
		return n, nil
	}
	if f, err := strconv.ParseFloat(strings.TrimSuffix(word, "M"), 64); err == nil {
		return f, nil
	}
	if c := word[0]; c >= '0' && c <= '9' && !hexOrRatio.MatchString(word) {
		return nil, r.errorf("%q is not a number", word)
	}
	return word, nil
}
