package oracle

import (
	"reflect"
	"strings"
	"testing"
)

// everything returns guarantees in which no field is zero.
func everything() (g Guarantees) {
	for _, f := range reflect.ValueOf(&g).Elem().Fields() {
		if f.Kind() == reflect.Bool {
			f.SetBool(true)
		} else {
			f.SetInt(7)
		}
	}
	return g
}

func TestDecodeReadsEncode(t *testing.T) {
	for _, want := range []Guarantees{{}, {HandOff: 1500e6}, everything()} {
		if got, err := Decode(want.Encode()); got != want || err != nil {
			t.Errorf("%s became %+v, error %v", want.Encode(), got, err)
		}
	}
}

func TestDecodeRejects(t *testing.T) {
	for text, want := range map[string]string{
		`[]`:                    "cannot unmarshal",
		`{"magic":true}`:        `unknown guarantee "magic"`,
		`{"call_limit":"-1s"}`:  "invalid call_limit",
		`{"call_limit":1}`:      "invalid call_limit",
		`{"wait_grants":-1}`:    "invalid wait_grants",
		`{"strict_order":true}`: "needs fair_after",
		`{"max_outage":"1s"}`:   "need max_round_trip",
	} {
		if _, err := Decode([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %s", text, err, want)
		}
	}
}

func TestCommon(t *testing.T) {
	all := everything()
	exceptions := Guarantees{Reserves: true, RevivesReaders: true, RevivesWriters: true}
	longer, weakest := all, all
	longer.CallLimit, longer.MaxOutage, weakest.CallLimit = 9, 9, 9
	for _, c := range []struct{ other, want Guarantees }{{all, all}, {Guarantees{}, exceptions}, {longer, weakest}} {
		if got, reversed := all.Common(c.other), c.other.Common(all); got != c.want || reversed != c.want {
			t.Errorf("with %+v:\n got %+v\n and %+v\nwant %+v", c.other, got, reversed, c.want)
		}
	}
}
