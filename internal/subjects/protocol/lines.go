package protocol

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrLineTooLong is returned for a line that is longer than MaxLine.
var ErrLineTooLong = fmt.Errorf("a line is longer than %d bytes", MaxLine)

// endless is the length from which a line is taken to have no end.
const endless = 64 * MaxLine

// LineReader reads newline-terminated lines.
type LineReader struct{ r *bufio.Reader }

// NewLineReader returns a LineReader that reads from r.
func NewLineReader(r io.Reader) *LineReader { return &LineReader{bufio.NewReaderSize(r, 4096)} }

// Next returns a copy of the next line, without the newline. Text after the last newline is
// discarded, because the writer may have been killed mid-line. A line that is too long is returned
// without its middle, and with ErrLineTooLong; the reader remains usable. Of one that does not end,
// nothing is returned but that error.
func (l *LineReader) Next() ([]byte, error) {
	var line []byte
	var tooLong error
	for read := 0; read < endless; {
		part, err := l.r.ReadSlice('\n')
		read += len(part)
		line = append(line, part...)
		if len(line) > MaxLine {
			line, tooLong = slices.Delete(line, MaxLine/4, len(line)-MaxLine/4), ErrLineTooLong
		}
		if err == nil {
			return line[:len(line)-1], tooLong
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
	}
	return nil, ErrLineTooLong
}

// Encode returns m as a newline-terminated line.
func Encode[M Request | Response](m M) ([]byte, error) {
	b, err := json.Marshal(m)
	if err == nil && len(b) >= MaxLine {
		err = ErrLineTooLong
	}
	return append(b, '\n'), err
}

// DecodeRequest decodes a line from the harness. Unknown fields are ignored, because a later
// version may have more.
func DecodeRequest(line []byte) (Request, error) {
	var r Request
	err := json.Unmarshal(line, &r)
	return r, err
}

// DecodeResponse decodes a line from a program. Unknown fields are errors, so that a misspelled
// field is not silently ignored.
func DecodeResponse(line []byte) (Response, error) {
	var a Response
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(&a); err != nil {
		return a, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return a, errors.New("more than one JSON value in the line")
	}
	return a, a.validate()
}

// validate returns an error if the response cannot be valid for any request.
func (a Response) validate() error {
	switch a.Type {
	case OK, Held, Error:
		if a.ID == 0 {
			return fmt.Errorf("%q has no id", a.Type)
		}
	case Lost:
		if (a.ID == 0) == (a.Lease == 0) {
			return fmt.Errorf("%q needs either an id or a lease", a.Type)
		}
	case Renewing, Renewed:
		if a.ID != 0 || a.Lease == 0 {
			return fmt.Errorf("%q needs a lease and no id", a.Type)
		}
	default:
		return fmt.Errorf("unknown type %q", a.Type)
	}
	if a.At < 0 || a.Since < 0 || a.FreeIn < 0 {
		return errors.New("negative time")
	}
	return nil
}
