package lock

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func drawRecord(t *rapid.T) record {
	r := record{
		Version: formatVersion, Beat: rapid.Uint64().Draw(t, "beat"), Token: rapid.Uint64Range(1, 1<<63-1).Draw(t, "token"),
		Evicted: rapid.String().Draw(t, "evicted"), ReadToken: rapid.Uint64().Draw(t, "read token"),
		Readers:    rapid.SliceOf(rapid.StringN(1, -1, 20)).Draw(t, "readers"),
		Data:       rapid.SliceOf(rapid.Byte()).Draw(t, "data"),
		Attributes: rapid.MapOf(rapid.String(), rapid.String()).Draw(t, "attributes"),
	}
	if rapid.Bool().Draw(t, "held") {
		r.Holder = &holder{
			ID: rapid.StringN(1, -1, 20).Draw(t, "id"), Owner: rapid.String().Draw(t, "owner"),
			TTLMillis:     rapid.Int64Range(1, maxTTL.Milliseconds()).Draw(t, "ttl ms"),
			RenewedMillis: rapid.Int64().Draw(t, "renewed ms"), ExpiresMillis: rapid.Int64Min(0).Draw(t, "expires ms"),
		}
	}
	if rapid.Bool().Draw(t, "has unknown fields") {
		r.unknown = map[string]json.RawMessage{"x": []byte(`18446744073709551616`), "y": []byte(`{"id":[null]}`)}
	}
	return r
}

// describe returns a text that is the same for two records if they mean the same.
func describe(r record) string {
	h := r.Holder
	r.Holder = nil
	return fmt.Sprintf("%+v %+v", r, h)
}

func TestEncodeRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := drawRecord(t)
		if got, err := decodeRecord(r.encode()); err != nil || describe(got) != describe(r) {
			t.Fatalf("%s reads as %s, %v; want %s", r.encode(), describe(got), err, describe(r))
		}
	})
}

var goldenRecords = []struct {
	r    record
	text string
}{
	{record{Version: 3}, `{"v":3,"beat":0,"token":0}`},
	{
		record{Version: 3, Beat: 4, Token: 7, Holder: &holder{ID: "f00", Owner: "worker-3", TTLMillis: 10_000}},
		`{"v":3,"beat":4,"token":7,"holder":{"id":"f00","owner":"worker-3","ttl_ms":10000}}`,
	},
	{
		record{
			Version: 3, Beat: 1 << 63, Token: 9, Evicted: "e", Readers: []string{"r1", "r2"}, ReadToken: 8,
			Holder: &holder{ID: "a", Owner: `"Zoë"`, TTLMillis: 1000, RenewedMillis: 1699999999000, ExpiresMillis: 1700000000000},
			Data:   []byte("at step 5"), Attributes: map[string]string{"zone": "b", "build": "1.2"},
		},
		`{"v":3,"beat":9223372036854775808,"token":9,` +
			`"holder":{"id":"a","owner":"\"Zoë\"","ttl_ms":1000,"renewed_ms":1699999999000,"expires_ms":1700000000000},` +
			`"evicted":"e","readers":["r1","r2"],"read_token":8,"data":"YXQgc3RlcCA1","attributes":{"build":"1.2","zone":"b"}}`,
	},
}

// A client's next lease begins with the record of its last release, and counts editions from 0 again.
func TestCloneDropsFieldsOfOneWrite(t *testing.T) {
	if r := (record{padding: 1, edition: 1}).clone(); r.padding != 0 || r.edition != 0 {
		t.Errorf("the clone has padding %d and edition %d", r.padding, r.edition)
	}
}

func TestEncodeGolden(t *testing.T) {
	for _, g := range goldenRecords {
		if got := string(g.r.encode()); got != g.text {
			t.Errorf("got  %s\nwant %s", got, g.text)
		}
		if got, err := decodeRecord([]byte(g.text)); err != nil || describe(got) != describe(g.r) {
			t.Errorf("%s reads as %s, %v", g.text, describe(got), err)
		}
	}
}

func TestDecodeRejectsForeignRecords(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{``, `unexpected end`},
		{`hello`, `invalid character`},
		{`{"v":3,"token":1`, `unexpected end`},
		{`null`, `it has no "v"`},
		{`{"owner":"somebody"}`, `it has no "v"`},
		{`{"v":0,"token":1}`, `it has no "v"`},
		{`{"v":2,"token":1,"holders":[]}`, `it has format version 2`},
		{`{"v":4,"token":"a string now"}`, `it has format version 4`},
		{`{"v":3,"token":1} {"v":3,"token":2}`, `invalid character`},
		{`{"v":3,"token":-1}`, `-1`},
		{`{"v":3,"token":1,"holder":{"ttl_ms":1}}`, `no id`},
		{`{"v":3,"token":0,"holder":{"id":"a","ttl_ms":1}}`, `no token`},
		{`{"v":3,"token":1,"holder":{"id":"a","ttl_ms":0}}`, `ttl_ms 0 is not between 1 and`},
		{`{"v":3,"token":1,"holder":{"id":"a","ttl_ms":-5}}`, `ttl_ms -5 is not between 1 and`},
		{`{"v":3,"token":1,"holder":{"id":"a","ttl_ms":1,"expires_ms":-1}}`, `expires_ms -1 is negative`},
		{`{"v":3,"token":1,"readers":"a"}`, `readers`},
		{`{"v":3,"token":1,"data":"***"}`, `base64`},
	} {
		_, err := decodeRecord([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\n\tgot  %v\n\twant ... %s ...", c.text, err, c.want)
		}
	}
}

func TestDecodeNumberBounds(t *testing.T) {
	record := func(token, ttl, seq string) []byte {
		return []byte(`{"v":3,"token":` + token + `,"holder":{"id":"a","owner":"b","ttl_ms":` + ttl + `},"beat":` + seq + `}`)
	}
	for _, c := range []struct {
		token, ttl, beat string
		ok               bool
	}{
		{"1", "1", "0", true},
		{"0", "1", "0", false},
		{"01", "1", "0", false},
		{"1", "0", "0", false},
		{"1", "31622400000", "0", true}, // maxTTL
		{"1", "31622400001", "0", false},
		{"9223372036854775807", "9", "18446744073709551615", true},
		{"9223372036854775808", "9", "1", false}, // there must be a next token
		{"18446744073709551616", "9", "1", false},
		{"1", "9", "99999999999999999999999", false},
		{"", "9", "1", false},
		{"1", "", "1", false},
	} {
		value := record(c.token, c.ttl, c.beat)
		if _, err := decodeRecord(value); (err == nil) != c.ok {
			t.Errorf("%s: error %v", value, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, g := range goldenRecords {
		f.Add([]byte(g.text))
	}
	for _, text := range []string{
		``, `null`, `{"v":4}`, `{"v":3,"token":01}`, `{"v":3,"token":18446744073709551616}`,
		`{"v":3,"token":1,"holder":{"id":"\u0061","owner":"","ttl_ms":1}} `,
		`{"v":3,"token":1,"attributes":{},"later":[1, 2],"holder":null,"data":""}`,
		`{"v":3,"token":1,"Holder":{"id":"a","ttl_ms":1}}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		r, err := decodeRecord(value)
		if err != nil {
			return
		}
		again, err := decodeRecord(r.encode())
		if err != nil || !bytes.Equal(again.encode(), r.encode()) {
			t.Fatalf("%s reads as %s, %v", r.encode(), again.encode(), err)
		}
		if freed, err := decodeRecord(r.withoutHolder().encode()); err != nil || freed.Holder != nil {
			t.Fatalf("without its holder, %s is %s: %v", value, r.withoutHolder().encode(), err)
		}
	})
}
