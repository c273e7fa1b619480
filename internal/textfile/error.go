package textfile

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
)

// An Error says what is wrong with a JSON text, without naming Go's types.
type Error struct {
	// Line is the line of the text, from 1. The message leaves it out.
	Line int
	// Field is the path to the value, such as "promises.tokens". It is empty if no field is at fault.
	Field string
	// Syntax reports that the text is not JSON at all.
	Syntax bool
	// CutShort reports that the text ends inside a value.
	CutShort bool

	message string
}

func (e *Error) Error() string { return e.message }

// explain turns an error that package json has found in text into an Error.
func explain(text []byte, err error) error {
	if err == nil {
		return nil
	}
	e := &Error{}
	var offset int64
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		offset = syntax.ByteOffset
		e.Syntax = true
		e.CutShort = errors.Is(err, io.ErrUnexpectedEOF)
		switch {
		case e.CutShort:
			e.message = "not valid JSON: it ends too soon"
		case errors.Is(err, jsontext.ErrDuplicateName):
			e.Field = path(syntax.JSONPointer)
			e.message = fmt.Sprintf("duplicate field %q", e.Field)
		default:
			e.message = fmt.Sprintf("not valid JSON: %v", syntax.Err)
		}
	} else if meaning, ok := errors.AsType[*json.SemanticError](err); ok {
		offset = meaning.ByteOffset
		e.Field = path(meaning.JSONPointer)
		switch {
		case errors.Is(err, json.ErrUnknownName):
			e.message = fmt.Sprintf("unknown field %q", e.Field)
		case errors.Is(err, errNull) && e.Field == "":
			e.message = "the JSON must be an object, not null"
		case errors.Is(err, errNull):
			e.message = e.Field + " needs a value, and cannot be null"
		case wrongKind(meaning):
			e.message = fmt.Sprintf("%s must be %s, not %s", cmp.Or(e.Field, "the JSON"),
				kindNames[kindOf(meaning.GoType)], kindNames[meaning.JSONKind])
		default:
			e.message = fmt.Sprintf("%s: %v", cmp.Or(e.Field, "the JSON"), meaning.Err)
		}
	} else {
		return err
	}
	e.Line = 1 + bytes.Count(text[:min(offset, int64(len(text)))], []byte("\n"))
	return e
}

// path returns p with dots, as in "promises.tokens".
func path(p jsontext.Pointer) string {
	return strings.ReplaceAll(strings.TrimPrefix(string(p), "/"), "/", ".")
}

// wrongKind reports whether err is about the kind of a value, and not about its content.
func wrongKind(err *json.SemanticError) bool {
	if err.GoType == nil || kindNames[err.JSONKind] == "" {
		return false
	}
	return err.Err == nil || kindNames[kindOf(err.GoType)] != kindNames[err.JSONKind]
}

var kindNames = map[jsontext.Kind]string{
	jsontext.KindString: "a string", jsontext.KindNumber: "a number",
	jsontext.KindTrue: "a boolean", jsontext.KindFalse: "a boolean",
	jsontext.KindBeginArray: "a list", jsontext.KindBeginObject: "an object",
}

// kindOf returns the kind of JSON value that t is read from.
func kindOf(t reflect.Type) jsontext.Kind {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		return jsontext.KindString
	}
	switch t.Kind() {
	case reflect.String:
		return jsontext.KindString
	case reflect.Bool:
		return jsontext.KindTrue
	case reflect.Slice, reflect.Array:
		return jsontext.KindBeginArray
	case reflect.Struct, reflect.Map:
		return jsontext.KindBeginObject
	default:
		return jsontext.KindNumber
	}
}
