package jepsen

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// parseJSON calls add for each operation of a history in JSON: an array of objects, or a
// sequence of them.
func parseJSON(text []byte, add func(object) error) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber() // times and tokens do not fit a float64
	line, counted := 1, 0
	nextLine := func() int {
		start := len(text) - len(bytes.TrimLeft(text[dec.InputOffset():], ", \t\r\n"))
		line, counted = line+bytes.Count(text[counted:start], []byte("\n")), start
		return line
	}
	array := bytes.HasPrefix(bytes.TrimSpace(text), []byte("["))
	if array {
		if _, err := dec.Token(); err != nil {
			return err
		}
	}
	for dec.More() {
		t := object{line: nextLine()}
		if err := dec.Decode(&t.fields); err != nil {
			return fmt.Errorf("line %d: %w", t.line, err)
		}
		for key, v := range t.fields {
			t.fields[key] = integers(v)
		}
		if err := add(t); err != nil {
			return err
		}
	}
	if array {
		if _, err := dec.Token(); err != nil {
			return fmt.Errorf("line %d: the array of operations is not closed", nextLine())
		}
	}
	end := nextLine()
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("line %d: unexpected text after the last operation", end)
	}
	return nil
}

// integers converts an integer, or those in an array, to int64.
func integers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
	case []any:
		for i := range v {
			v[i] = integers(v[i])
		}
	}
	return v
}
