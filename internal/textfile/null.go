package textfile

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"reflect"
	"slices"
	"strings"
)

// errNull is the error for a null that would silently become a zero.
var errNull = errors.New("null")

// checkNulls returns an error for the first field that is null although its tag refuses that. The text has
// been decoded into a value of type t, so it is valid.
func checkNulls(text []byte, t reflect.Type) error {
	if !bytes.Contains(text, []byte("null")) {
		return nil
	}
	dec := jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowInvalidUTF8(true))
	for {
		token, err := dec.ReadToken()
		if err != nil {
			return err
		}
		if token.Kind() == jsontext.KindNull && refusesNull(t, dec.StackPointer()) {
			return &json.SemanticError{ByteOffset: dec.InputOffset(), JSONPointer: dec.StackPointer(), Err: errNull}
		}
		if dec.StackDepth() == 0 {
			return nil
		}
	}
}

// refusesNull reports whether p leads from t to a field with the tag null:"refused".
func refusesNull(t reflect.Type, p jsontext.Pointer) bool {
	var field reflect.StructField
	for name := range p.Tokens() {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		switch t.Kind() {
		case reflect.Slice, reflect.Array, reflect.Map:
			field = reflect.StructField{Type: t.Elem()}
		case reflect.Struct:
			fields := reflect.VisibleFields(t)
			i := slices.IndexFunc(fields, func(f reflect.StructField) bool {
				key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				return strings.EqualFold(key, name)
			})
			if i < 0 {
				return false
			}
			field = fields[i]
		default:
			return false
		}
		t = field.Type
	}
	return field.Tag.Get("null") == "refused"
}
