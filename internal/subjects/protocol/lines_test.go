package protocol

import (
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
)

func TestLineReader(t *testing.T) {
	long := strings.Repeat("x", MaxLine-1)
	l := NewLineReader(strings.NewReader("a\n\n" + long + "\ncut off"))
	for _, want := range []string{"a", "", long} {
		if got, err := l.Next(); err != nil || string(got) != want {
			t.Fatalf("%.20q, %v, want %.20q", got, err, want)
		}
	}
	if got, err := l.Next(); !errors.Is(err, io.EOF) {
		t.Errorf("%q, %v: want io.EOF for an unterminated line", got, err)
	}
	if _, err := NewLineReader(strings.NewReader(long + "x\n")).Next(); !errors.Is(err, ErrLineTooLong) {
		t.Error(err)
	}
}

// Every accepted response survives a round trip.
func FuzzDecodeAnswer(f *testing.F) {
	for _, text := range []string{
		`{"type":"ok","id":2,"token":33,"at_ns":812000100,"valid_ns":990000000}`, `{"type":"ok","id":1,"protocol":1,"promises":{"tokens":true},"can":["close"]}`,
		`{"type":"held","id":2,"holder":"c1","free_in_ns":5}`, `{"type":"lost","lease":2,"since_ns":4}`, `{"type":"renewed","lease":2,"message":"x"}`,
		`{"type":"lost","lease":2,"id":2}`, `{"type":"ok"}`, `{"type":"ok","id":1} {}`, `null`, `[]`, `{"type":"ok","id":1,"valid_ns":null}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		a, err := DecodeResponse(line)
		if err != nil {
			return
		}
		text, err := Encode(a)
		if err != nil {
			t.Fatal(err)
		}
		again, err := DecodeResponse(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		a.Promises, again.Promises = nil, nil // whose spaces and escapes may differ
		if !reflect.DeepEqual(a, again) {
			t.Errorf("%+v, then %+v", a, again)
		}
	})
}
