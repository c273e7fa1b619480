// Package textfile reads text and JSON in the forms in which editors, shells and other languages save
// them. It is for the files that users write or keep: histories, scenarios and baselines.
package textfile

import (
	"io"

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

func decoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }
