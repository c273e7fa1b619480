package textfile

import (
	"bytes"
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"math"
	"math/big"
	"reflect"
	"strconv"
	"strings"
)

var (
	someFields = json.JoinOptions(
		json.WithUnmarshalers(json.UnmarshalFromFunc(unmarshalValue)),
		// Stored files may have names in any case, and free text in any encoding.
		json.MatchCaseInsensitiveNames(true),
		jsonv1.MatchCaseSensitiveDelimiter(true),
		jsontext.AllowInvalidUTF8(true),
	)
	allFields = json.JoinOptions(someFields, json.RejectUnknownMembers(true))
	// plainFields accepts a part of what allFields does, with the same result unless the text has a null.
	plainFields = json.JoinOptions(json.RejectUnknownMembers(true), jsonv1.FormatDurationAsNano(true))
)

// Unmarshal decodes one JSON value. A field that is null counts as left out, unless it has the tag
// null:"refused". An integer may be written as 1200.0 or 1.2e3. Unknown and repeated names are errors.
// An error in text is an [*Error].
func Unmarshal(text []byte, into any) error {
	// Looking at each value takes most of the time, and nearly all lines of a history need none of it.
	if !bytes.Contains(text, []byte("null")) && json.Unmarshal(text, into, plainFields) == nil {
		return nil
	}
	if err := json.Unmarshal(text, into, allFields); err != nil {
		return explain(text, err)
	}
	return explain(text, checkNulls(text, reflect.TypeOf(into)))
}

// Peek is like [Unmarshal], but ignores unknown names. Use it to read a file's version first, so that a
// file of another version is not blamed for its fields.
func Peek(text []byte, into any) error {
	return explain(text, json.Unmarshal(text, into, someFields))
}

// unmarshalValue decodes nulls and integers, and leaves all other values to package json.
func unmarshalValue(dec *jsontext.Decoder, into any) error {
	switch dec.PeekKind() {
	case jsontext.KindNull:
		// Anywhere but in a field, null would silently become a zero.
		if parent, _ := dec.StackIndex(dec.StackDepth()); parent != jsontext.KindBeginObject {
			return errNull
		}
		return dec.SkipValue()
	case jsontext.KindNumber:
		_, isText := into.(encoding.TextUnmarshaler)
		if v := reflect.ValueOf(into).Elem(); !isText && (v.CanInt() || v.CanUint()) {
			number, err := dec.ReadValue()
			if err != nil {
				return err
			}
			return setInteger(v, string(number))
		}
	}
	return errors.ErrUnsupported
}

// setInteger sets v, which is of an integer type, to a JSON number.
func setInteger(v reflect.Value, number string) error {
	digits, err := wholeDigits(number)
	if err != nil {
		return err
	}
	if v.CanInt() {
		if n, err := strconv.ParseInt(digits, 10, v.Type().Bits()); err == nil {
			v.SetInt(n)
			return nil
		}
	} else if n, err := strconv.ParseUint(digits, 10, v.Type().Bits()); err == nil {
		v.SetUint(n)
		return nil
	}
	return errors.New(shorten(number) + " is out of range")
}

// wholeDigits returns a JSON number without its fraction and exponent, if that changes nothing.
func wholeDigits(number string) (string, error) {
	whole, fraction, _ := strings.Cut(number, ".")
	hasExponent := strings.ContainsAny(number, "eE")
	if !hasExponent && strings.Trim(fraction, "0") == "" {
		return whole, nil
	}
	// From 2^53 on, a float stands for several integers, so two tokens or seeds could be confused.
	if f, _ := strconv.ParseFloat(number, 64); hasExponent && math.Abs(f) >= 1<<53 {
		return "", errors.New(shorten(number) + " may have been rounded; write all its digits")
	}
	if exact, ok := new(big.Rat).SetString(number); ok && exact.IsInt() {
		return exact.RatString(), nil
	}
	return "", errors.New(shorten(number) + " is not a whole number")
}

// shorten returns enough of a number to recognize it in a message.
func shorten(number string) string {
	const longest = 32
	if len(number) > longest {
		return number[:longest] + "..."
	}
	return number
}
