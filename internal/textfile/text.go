// Package textfile reads text and JSON in the forms in which editors, shells and other languages save
// them. It is for the files that users write or keep: histories, scenarios and baselines.
package textfile

import (
	"bytes"
	"errors"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns the text of r as UTF-8, without a byte order mark. Such a mark may announce UTF-16.
func NewReader(r io.Reader) io.Reader { return transform.NewReader(r, decoder()) }

// Text is like [NewReader], for a file that has been read.
func Text(file []byte) ([]byte, error) {
	text, _, err := transform.Bytes(decoder(), file)
	return text, err
}

// Damage returns what is wrong with the encoding of a text that could not be parsed, or nil if it sees
// nothing. The text is that of a whole file, or a line together with its line break.
func Damage(text []byte) error {
	last := max(len(text)-1, 0)
	for last > 0 && !utf8.RuneStart(text[last]) {
		last--
	}
	switch end := text[last:]; {
	case bytes.Contains(text, []byte{0}):
		return errors.New("the file has NUL bytes, as UTF-16 without a byte order mark does; save it as UTF-8")
	// Half a character of UTF-16 has been decoded as U+FFFD.
	case len(end) > 0 && !utf8.FullRune(end), string(end) == "\uFFFD":
		return errors.New("truncated: the file ends in the middle of a character")
	}
	return nil
}

func decoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }
