package protocol

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// ErrLineTooLong is returned for a line that is longer than MaxLine.
var ErrLineTooLong = fmt.Errorf("a line is longer than %d bytes", MaxLine)

// LineReader reads lines that end with a newline.
type LineReader struct{ r *bufio.Reader }

// NewLineReader returns a Lines that reads from r.
func NewLineReader(r io.Reader) *LineReader { return &LineReader{bufio.NewReaderSize(r, 4096)} }

// Next returns the next line without its end, in memory of its own. Text after the last newline
// is not a line, because its writer may have been killed while writing.
func (l *LineReader) Next() ([]byte, error) {
	var line []byte
	for {
		part, err := l.r.ReadSlice('\n')
		if len(line)+len(part) > MaxLine {
			return nil, ErrLineTooLong
		}
		line = append(line, part...)
		if err == nil {
			return line[:len(line)-1], nil
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
	}
}

// Encode returns v as a line, with its end.
func Encode[M Request | Response](m M) ([]byte, error) {
	b, err := json.Marshal(m)
	if err == nil && len(b) >= MaxLine {
		err = ErrLineTooLong
	}
	return append(b, '\n'), err
}

// DecodeRequest decodes a line of the harness. Unknown fields are ignored, because a later
// version may have more.
func DecodeRequest(line []byte) (Request, error) {
	var r Request
	err := json.Unmarshal(line, &r)
	return r, err
}

// DecodeResponse decodes a line of a program. Unknown fields are errors, because a field with a
// wrong name would otherwise be missing without a word.
func DecodeResponse(line []byte) (Response, error) {
	var a Response
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(&a); err != nil {
		return a, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return a, errors.New("there is more than one JSON value in the line")
	}
	return a, a.check()
}

// check returns an error if the answer can belong to no request.
func (a Response) check() error {
	switch a.Type {
	case OK, Held, Error:
		if a.ID == 0 {
			return fmt.Errorf("%q has no id", a.Type)
		}
	case Lost:
		if (a.ID == 0) == (a.Lease == 0) {
			return fmt.Errorf("%q needs the id of a request, or else a lease", a.Type)
		}
	case Renewing, Renewed:
		if a.ID != 0 || a.Lease == 0 {
			return fmt.Errorf("%q needs a lease and no id", a.Type)
		}
	default:
		return fmt.Errorf("unknown type %q", a.Type)
	}
	if a.At < 0 || a.Since < 0 || a.FreeIn < 0 {
		return errors.New("a time is negative")
	}
	return nil
}
