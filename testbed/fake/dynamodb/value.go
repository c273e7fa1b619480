package dynamodb

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// kind is the type of a value, as named in JSON.
type kind string

const (
	kindString   kind = "S"
	kindNumber   kind = "N"
	kindBinary   kind = "B"
	kindBool     kind = "BOOL"
	kindNull     kind = "NULL"
	kindList     kind = "L"
	kindMap      kind = "M"
	kindStrings  kind = "SS"
	kindNumbers  kind = "NS"
	kindBinaries kind = "BS"
)

// elements returns the element kind of a set.
func (k kind) elements() (of kind, isSet bool) {
	switch k {
	case kindStrings:
		return kindString, true
	case kindNumbers:
		return kindNumber, true
	case kindBinaries:
		return kindBinary, true
	}
	return "", false
}

// value is an immutable attribute value.
type value struct {
	kind   kind
	text   string           // a string, number or binary; "true" or "false" for a bool or null
	list   []value          // of a list or set
	fields map[string]value // of a map
}

// item maps attribute names to values.
type item = map[string]value

// UnmarshalJSON implements json.Unmarshaler.
func (v *value) UnmarshalJSON(b []byte) error {
	var typed map[kind]json.RawMessage
	if err := json.Unmarshal(b, &typed); err != nil {
		return err
	}
	if len(typed) != 1 {
		return invalid("Supplied AttributeValue must contain exactly one of the supported datatypes")
	}
	for v.kind = range typed { // there is one
	}
	return v.decode(typed[v.kind])
}

func (v *value) decode(b json.RawMessage) error {
	if of, isSet := v.kind.elements(); isSet {
		return v.decodeSet(of, b)
	}
	switch v.kind {
	case kindString:
		return json.Unmarshal(b, &v.text)
	case kindNumber, kindBinary:
		var text string
		if err := json.Unmarshal(b, &text); err != nil {
			return err
		}
		var err error
		v.text, err = canonical(v.kind, text)
		return err
	case kindBool, kindNull:
		var is bool
		if err := json.Unmarshal(b, &is); err != nil {
			return err
		}
		if v.kind == kindNull && !is {
			return invalid("One or more parameter values were invalid: Null attribute value types must have the value of true")
		}
		v.text = strconv.FormatBool(is)
		return nil
	case kindList:
		return json.Unmarshal(b, &v.list)
	case kindMap:
		return json.Unmarshal(b, &v.fields)
	}
	return invalid("Supplied AttributeValue has an unknown datatype: %s", v.kind)
}

func (v *value) decodeSet(of kind, b json.RawMessage) error {
	var texts []string
	if err := json.Unmarshal(b, &texts); err != nil {
		return err
	}
	if len(texts) == 0 {
		return invalid("One or more parameter values were invalid: An attribute value of type %s may not be empty", v.kind)
	}
	for _, text := range texts {
		text, err := canonical(of, text)
		if err != nil {
			return err
		}
		e := value{kind: of, text: text}
		if v.has(e) {
			return invalid("One or more parameter values were invalid: Input collection contains duplicates")
		}
		v.list = append(v.list, e)
	}
	return nil
}

// canonical converts a value's JSON text to a form in which equal values have equal
// texts.
func canonical(k kind, text string) (string, error) {
	switch k {
	case kindNumber:
		return parseNumber(text)
	case kindBinary:
		b, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return "", &apiError{kind: serialization, message: err.Error()}
		}
		return string(b), nil
	}
	return text, nil
}

// MarshalJSON implements json.Marshaler.
func (v value) MarshalJSON() ([]byte, error) {
	var content any
	switch v.kind {
	case kindString, kindNumber, kindBinary:
		content = v.json()
	case kindBool, kindNull:
		content = v.text == "true"
	case kindList:
		content = append([]value{}, v.list...) // never null
	case kindMap:
		content = v.fields
	default:
		texts := make([]string, len(v.list))
		for i, e := range v.list {
			texts[i] = e.json()
		}
		content = texts
	}
	return json.Marshal(map[kind]any{v.kind: content})
}

func (v value) json() string {
	if v.kind == kindBinary {
		return base64.StdEncoding.EncodeToString([]byte(v.text))
	}
	return v.text
}

// has reports whether a list or set has an element.
func (v value) has(e value) bool {
	return slices.ContainsFunc(v.list, func(other value) bool { return equal(e, other) })
}

func equal(a, b value) bool {
	if a.kind != b.kind || a.text != b.text || len(a.list) != len(b.list) {
		return false
	}
	if _, isSet := a.kind.elements(); isSet {
		return !slices.ContainsFunc(a.list, func(e value) bool { return !b.has(e) })
	}
	return slices.EqualFunc(a.list, b.list, equal) && maps.EqualFunc(a.fields, b.fields, equal)
}

// ordered reports whether values of the kind can be compared for order.
func (k kind) ordered() bool { return k == kindString || k == kindNumber || k == kindBinary }

// compare compares two values of the same ordered kind.
func compare(a, b value) int {
	if a.kind == kindNumber {
		return compareNumbers(a.text, b.text)
	}
	return strings.Compare(a.text, b.text)
}

// size returns how many bytes v counts toward the item size limit.
func (v value) size() int {
	switch v.kind {
	case kindString, kindBinary:
		return len(v.text)
	case kindNumber:
		return sizeOfNumber(v.text)
	case kindBool, kindNull:
		return 1
	}
	n := 0
	if _, isSet := v.kind.elements(); !isSet {
		n = 3 + len(v.list) + len(v.fields)
	}
	for _, e := range v.list {
		n += e.size()
	}
	return n + sizeOf(v.fields)
}

func sizeOf(i item) int {
	n := 0
	for name, v := range i {
		n += len(name) + v.size()
	}
	return n
}

// depth returns the nesting depth of lists and maps in v.
func (v value) depth() int {
	deepest := 0
	for _, e := range v.list {
		deepest = max(deepest, e.depth())
	}
	for _, e := range v.fields {
		deepest = max(deepest, e.depth())
	}
	if v.kind == kindList || v.kind == kindMap {
		return deepest + 1
	}
	return 0
}
