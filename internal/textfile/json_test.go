package textfile_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/textfile"
)

type sample struct {
	Small int8     `json:"small"`
	Large uint64   `json:"large"`
	Ratio float64  `json:"ratio"`
	Inner *sample  `json:"inner"`
	Names []string `json:"some_names"`
}

func TestUnmarshal(t *testing.T) {
	for text, want := range map[string]sample{
		`{"small":-12.000,"ratio":0.5}`:    {Small: -12, Ratio: 0.5},
		`{"small":1200E-2}`:                {Small: 12},
		`{"inner":{"large":1.2e+3}}`:       {Inner: &sample{Large: 1200}},
		`{"large":18446744073709551615.0}`: {Large: 1<<64 - 1},
		`{"large":9.007199254740991e15}`:   {Large: 1<<53 - 1},
		`{"inner":null,"some_names":null}`: {},
	} {
		var got sample
		if err := textfile.Unmarshal([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, error %v", text, got, err)
		}
	}
}

func TestUnmarshalErrors(t *testing.T) {
	for field, want := range map[string]string{
		`"small":128.0`:                  "small: 128.0 is out of range",
		`"large":-1`:                     "large: -1 is out of range",
		`"small":1.5`:                    "small: 1.5 is not a whole number",
		`"small":1.0000000000000000001`:  "is not a whole number",
		`"small":1e-999999999`:           "is not a whole number",
		`"large":9.007199254740992e15`:   "may have been rounded",
		`"large":1e999999999`:            "may have been rounded",
		`"small":"1"`:                    "small must be a number, not a string",
		`"inner":{"some_names":true}`:    "inner.some_names must be a list, not a boolean",
		`"some_names":["a",null]`:        "some_names.1 needs a value, and cannot be null",
		`"someNames":[]`:                 `unknown field "someNames"`,
		`"other":null`:                   `unknown field "other"`,
		`"small":null,"Small":1`:         `duplicate field "Small"`,
		`"ratio":NaN`:                    "not valid JSON: invalid character 'N'",
		`"some_names":["never ended":1]`: "not valid JSON",
	} {
		err := textfile.Unmarshal([]byte("{\n"+field+"\n}"), new(sample))
		if bad, ok := errors.AsType[*textfile.Error](err); !ok || bad.Line != 2 || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %#v, want %q on line 2", field, err, want)
		}
	}
}

func FuzzUnmarshal(f *testing.F) {
	f.Add([]byte("\uFEFF" + `{"small":1.2e1,"inner":{"some_names":["a"],"large":null}}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		text, err := textfile.Text(file)
		if err != nil {
			return
		}
		err = textfile.Unmarshal(text, new(sample))
		if _, ok := errors.AsType[*textfile.Error](err); err != nil && !ok {
			t.Errorf("the error is not explained: %v", err)
		}
	})
}
