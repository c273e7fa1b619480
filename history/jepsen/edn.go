package jepsen

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

// parseEDN calls add for each operation of a history in EDN.
func parseEDN(text []byte, add func(object) error) error {
	r := &reader{in: bytes.NewReader(text), line: 1}
	for {
		v, err := r.value(0)
		if errors.Is(err, errEnd) {
			return nil
		}
		if err == nil {
			err = r.operations(v, add)
		}
		if err != nil {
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

// errEnd is returned at the end of the input, between values.
var errEnd = errors.New("end of file")

// closer is a closing bracket found in place of a value.
type closer byte

// reader parses a sequence of EDN values. See https://github.com/edn-format/edn.
//
// A value is nil, a bool, an int64, a float64, a string (also for keywords and symbols), a []any
// (for lists, vectors and sets) or an object. Tags are ignored.
type reader struct {
	in   *bytes.Reader
	line int // of the next character, from 1
}

// errorf returns an error that includes the current line.
func (r *reader) errorf(format string, args ...any) error {
	return fmt.Errorf("line %d: "+format, append([]any{r.line}, args...)...)
}

func (r *reader) next() (byte, error) {
	c, err := r.in.ReadByte()
	if c == '\n' && err == nil {
		r.line++
	}
	return c, err
}

func (r *reader) unread(c byte) {
	if c == '\n' {
		r.line--
	}
	_ = r.in.UnreadByte() // a byte was read just now
}

// value returns the next value, or errEnd if there is none.
func (r *reader) value(depth int) (any, error) {
	v, err := r.valueOrCloser(depth)
	if b, ok := v.(closer); ok && err == nil {
		return nil, r.errorf("unexpected %q", string(b))
	}
	return v, err
}

func (r *reader) valueOrCloser(depth int) (any, error) {
	if depth > maxDepth {
		return nil, r.errorf("nested more than %d levels deep", maxDepth)
	}
	c, err := r.skip()
	if err != nil {
		return nil, err
	}
	switch c {
	case '{':
		return r.object(depth + 1)
	case '[':
		return r.list(']', depth+1)
	case '(':
		return r.list(')', depth+1)
	case ']', ')', '}':
		return closer(c), nil
	case '"':
		return r.str()
	case '#':
		return r.dispatch(depth)
	case '\\':
		word, err := r.word()
		return word, err
	}
	r.unread(c)
	word, err := r.word()
	if err != nil {
		return nil, err
	}
	return r.atom(word)
}

// skip returns the first character that is neither space nor comment.
func (r *reader) skip() (byte, error) {
	for {
		c, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return 0, errEnd
		case err != nil:
			return 0, err
		case c == ';':
			for c != '\n' && err == nil {
				c, err = r.next()
			}
		case c != ',' && c > ' ':
			return c, nil
		}
	}
}

// dispatch reads what follows a #: a set, a discarded value or a tag.
func (r *reader) dispatch(depth int) (any, error) {
	c, err := r.next()
	switch {
	case err != nil:
		return nil, r.errorf("unexpected end of file after #")
	case c == '{':
		return r.list('}', depth+1)
	case c == '_':
		if _, err := r.required(depth + 1); err != nil {
			return nil, err
		}
		return r.valueOrCloser(depth + 1)
	case c == '#': // ##Inf, ##NaN
		return r.required(depth + 1)
	}
	r.unread(c)
	if _, err := r.word(); err != nil {
		return nil, err
	}
	return r.required(depth + 1)
}

// required is like value, but the end of the input is an error.
func (r *reader) required(depth int) (any, error) {
	v, err := r.value(depth)
	if errors.Is(err, errEnd) {
		return nil, r.errorf("unexpected end of file in a value")
	}
	return v, err
}

func (r *reader) list(end byte, depth int) ([]any, error) {
	l := []any{}
	for {
		v, err := r.valueOrCloser(depth)
		switch b, closes := v.(closer); {
		case errors.Is(err, errEnd):
			return nil, r.errorf("unexpected end of file before %q", string(end))
		case err != nil:
			return nil, err
		case closes && byte(b) == end:
			return l, nil
		case closes:
			return nil, r.errorf("expected %q, found %q", string(end), string(b))
		}
		l = append(l, v)
	}
}

func (r *reader) object(depth int) (object, error) {
	t := object{line: r.line, fields: map[string]any{}}
	l, err := r.list('}', depth)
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

func (r *reader) str() (string, error) {
	var b strings.Builder
	for {
		c, err := r.next()
		if err != nil {
			return "", r.errorf("unexpected end of file in a string")
		}
		switch c {
		case '"':
			return b.String(), nil
		case '\\':
			if c, err = r.next(); err != nil {
				return "", r.errorf("unexpected end of file in a string")
			}
			switch c {
			case 'n':
				c = '\n'
			case 't':
				c = '\t'
			case 'r':
				c = '\r'
			}
		}
		b.WriteByte(c)
	}
}

// word reads a number, keyword or symbol, up to the next delimiter.
func (r *reader) word() (string, error) {
	var b strings.Builder
	for {
		c, err := r.next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", err
		}
		if c <= ' ' || strings.IndexByte(`,;"()[]{}`, c) >= 0 {
			r.unread(c)
			break
		}
		b.WriteByte(c)
	}
	if b.Len() == 0 {
		return "", r.errorf("unexpected character")
	}
	return b.String(), nil
}

// hexOrRatio matches numbers that Clojure prints although EDN lacks them, as in the
// #object[Class 0x1f "text"] of an exception.
var hexOrRatio = regexp.MustCompile(`^(0x[[:xdigit:]]+|\d+/\d+)$`)

func (r *reader) atom(word string) (any, error) {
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
