package history

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// unmarshalStrict decodes a single object, and returns its keys. It rejects unknown fields,
// duplicate keys and trailing data.
func unmarshalStrict(line []byte, into any) (keys map[string]bool, err error) {
	dec := json.NewDecoder(bytes.NewReader(line))
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, errors.New("not a complete JSON object")
		}
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			// The text of this error would spell out the whole struct type that textual has made.
			return nil, fmt.Errorf("%s has the wrong type: %s", cmp.Or(wrong.Field, "the line"), wrong.Value)
		}
		return nil, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one JSON value")
	}
	return readKeys(json.NewDecoder(bytes.NewReader(line)))
}

// readKeys reads one JSON value. If the value is an object, readKeys returns its keys in lower
// case. It rejects two things at any depth that encoding/json would accept silently: duplicate
// keys, of which the last would win, and null, which would be ignored.
func readKeys(dec *json.Decoder) (map[string]bool, error) {
	first, err := dec.Token()
	if err == nil && first == nil {
		return nil, errors.New("null is not allowed: leave the field out")
	}
	if _, nested := first.(json.Delim); !nested {
		return nil, err
	}
	keys := map[string]bool{}
	for dec.More() {
		if first == json.Delim('{') {
			key, err := dec.Token()
			if err != nil {
				return nil, err
			}
			folded := strings.ToLower(strings.ToUpper(fmt.Sprint(key))) // encoding/json ignores case too
			if keys[folded] {
				return nil, fmt.Errorf("duplicate key %q", key)
			}
			keys[folded] = true
		}
		if _, err := readKeys(dec); err != nil {
			return nil, err
		}
	}
	_, err = dec.Token()
	return keys, err
}

// constant is an enumeration whose values have names, such as Op.
type constant interface {
	~uint8
	fmt.Stringer
}

// parseName sets *into to the constant from first to last that has the given name.
func parseName[T constant](into *T, what string, name []byte, first, last T) error {
	var names []string
	for c := first; c <= last; c++ {
		if c.String() == string(name) {
			*into = c
			return nil
		}
		names = append(names, c.String())
	}
	return fmt.Errorf("unknown %s %q: must be one of %s", what, name, strings.Join(names, ", "))
}
