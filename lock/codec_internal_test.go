package lock

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func drawState(t *rapid.T) state {
	s := state{token: rapid.Uint64Range(1, 1<<63).Draw(t, "token")}
	modes := rapid.SampledFrom([]Mode{Exclusive, Shared})
	for _, id := range rapid.SliceOfNDistinct(rapid.StringN(1, -1, 20), 0, 6, rapid.ID[string]).Draw(t, "ids") {
		s.entries = append(s.entries, entry{
			id: id, owner: rapid.String().Draw(t, "owner"), mode: modes.Draw(t, "mode"), seq: rapid.Uint64().Draw(t, "beat"),
			ttl:           time.Duration(rapid.Int64Range(1, maxTTL.Milliseconds()).Draw(t, "ttl ms")) * time.Millisecond,
			expiresMillis: rapid.Int64Range(0, maxExpiresMillis).Draw(t, "expires ms"),
		})
	}
	r := rulesFor(&Config{})
	s.held = rapid.IntRange(0, r.advance(s, 0).held).Draw(t, "held")
	if data := rapid.SliceOf(rapid.Byte()).Draw(t, "data"); len(data) > 0 {
		s.data = data
	}
	if attributes := rapid.MapOf(rapid.String(), rapid.String()).Draw(t, "attributes"); len(attributes) > 0 {
		s.attributes = attributes
	}
	return s
}

func exclusive(token uint64, e entry) state {
	e.mode = Exclusive
	return state{token: token, entries: []entry{e}, held: 1}
}

func TestEncodeRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawState(t)
		text := s.encode()
		got, err := decodeState(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if !reflect.DeepEqual(got, s) {
			t.Fatalf("%s reads as %+v, want %+v", text, got, s)
		}
	})
}

var goldenRecords = []struct {
	s    state
	text string
}{
	{state{}, `{"v":1,"token":0}`},
	{state{token: 12}, `{"v":1,"token":12}`},
	{
		exclusive(7, entry{id: "f00-1", owner: "worker-3", ttl: 10 * time.Second, seq: 4}),
		`{"v":1,"token":7,"mode":"exclusive","holders":[{"id":"f00-1","owner":"worker-3","ttl_ms":10000,"beat":4}]}`,
	},
	{
		state{
			token: 9, held: 2, entries: []entry{
				{id: "a", owner: "Zoë", mode: Shared, ttl: time.Second, expiresMillis: 1700000000000},
				{id: "b", owner: `"quoted"`, mode: Shared, ttl: time.Minute, seq: 1 << 63},
				{id: "c", owner: "c", mode: Exclusive, ttl: 3 * time.Millisecond, seq: 2, delay: time.Millisecond, credit: 7},
				{id: "d", owner: "d", mode: Shared, ttl: time.Second},
			},
			content: content{[]byte("at step 5"), map[string]string{"zone": "b", "build": "1.2"}},
		},
		`{"v":1,"token":9,"mode":"shared","holders":[{"id":"a","owner":"Zoë","ttl_ms":1000,"beat":0,"expires_ms":1700000000000},` +
			`{"id":"b","owner":"\"quoted\"","ttl_ms":60000,"beat":9223372036854775808}],` +
			`"queue":[{"id":"c","owner":"c","ttl_ms":3,"beat":2,"delay_ms":1,"credit":7},{"id":"d","owner":"d","ttl_ms":1000,"beat":0,"mode":"shared"}],` +
			`"data":"YXQgc3RlcCA1","attributes":{"build":"1.2","zone":"b"}}`,
	},
}

func TestEncodeGolden(t *testing.T) {
	for _, g := range goldenRecords {
		if got := string(g.s.encode()); got != g.text {
			t.Errorf("got  %s\nwant %s", got, g.text)
		}
		if got, err := decodeState([]byte(g.text)); err != nil || !reflect.DeepEqual(got, g.s) {
			t.Errorf("%s reads as %+v, %v", g.text, got, err)
		}
	}
}

func TestDecodeRejectsForeignRecords(t *testing.T) {
	held := func(id string, ms int) string {
		return fmt.Sprintf(`{"id":%q,"owner":"o","ttl_ms":%d,"beat":0}`, id, ms)
	}
	for _, c := range []struct{ text, want string }{
		{``, `not JSON`},
		{`hello`, `not JSON`},
		{`{"v":1,"token":1`, `not JSON`},
		{`null`, `it has no "v"`},
		{`{}`, `it has no "v"`},
		{`{"owner":"somebody"}`, `it has no "v"`},
		{`{"v":2,"token":1,"epoch":3}`, `it has format version 2`},
		{`{"v":0,"token":1}`, `it has format version 0`},
		{`{"v":1,"token":1,"epoch":3}`, `unknown field "epoch"`},
		{`{"v":1,"token":1} {"v":1,"token":2}`, `not JSON`},
		{`{"v":1,"token":-1}`, `-1`},
		{`{"v":1,"token":1,"mode":"exclusive"}`, `mode "exclusive" without holders`},
		{`{"v":1,"token":1,"mode":"shared","holders":[]}`, `mode "shared" without holders`},
		{`{"v":1,"token":1,"holders":[` + held("a", 1) + `]}`, `mode "" is neither`},
		{`{"v":1,"token":1,"mode":"update","holders":[` + held("a", 1) + `]}`, `mode "update" is neither "exclusive" nor "shared"`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("a", 1) + `,` + held("b", 1) + `]}`, `2 holders of an exclusive lock`},
		{`{"v":1,"token":1,"mode":"shared","holders":[` + held("a", 1) + `,` + held("a", 1) + `]}`, `id "a" twice`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("", 1) + `]}`, `an entry without an id`},
		{`{"v":1,"token":0,"mode":"exclusive","holders":[` + held("a", 1) + `]}`, `held with token 0`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("a", 0) + `]}`, `ttl_ms 0 is not between 1 and`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("a", 1<<40) + `]}`, `ttl_ms 1099511627776 is not between 1 and`},
		{`{"v":1,"token":1,"queue":[` + held("a", -5) + `]}`, `ttl_ms -5 is not between 1 and`},
		{`{"v":1,"token":1,"queue":[` + held("", 5) + `]}`, `an entry without an id`},
		{`{"v":1,"token":1,"queue":[{"id":"a","owner":"","ttl_ms":1,"beat":0,"mode":"update"}]}`, `mode "update" is neither`},
		{`{"v":1,"token":1,"queue":[{"id":"a","owner":"","ttl_ms":1,"beat":0,"expires_ms":-1}]}`, `expires_ms -1 is out of range`},
		{`{"v":1,"token":1,"mode":"shared","holders":[` + held("a", 1) + `],"queue":[` + held("a", 1) + `]}`, `id "a" twice`},
		{`{"v":1,"token":1,"queue":[{"id":"a","owner":"","ttl_ms":1,"beat":0,"delay_ms":1}]}`, `delay_ms 1 is not a part of`},
		{`{"v":1,"token":}`, `not JSON`},
		{`{"v":1,"token":1,"data":"***"}`, `base64`},
	} {
		_, err := decodeState([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\n\tgot  %v\n\twant ... %s ...", c.text, err, c.want)
		}
	}
}

func TestDecodeNumberBounds(t *testing.T) {
	record := func(token, ttl, seq string) []byte {
		return []byte(`{"v":1,"token":` + token + `,"mode":"exclusive","holders":[{"id":"a","owner":"b","ttl_ms":` + ttl + `,"beat":` + seq + `}]}`)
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
		{"18446744073709551615", "9", "18446744073709551615", true},
		{"18446744073709551616", "9", "1", false},
		{"1", "9", "99999999999999999999999", false},
		{"", "9", "1", false},
		{"1", "", "1", false},
	} {
		value := record(c.token, c.ttl, c.beat)
		if _, err := decodeState(value); (err == nil) != c.ok {
			t.Errorf("%s: error %v", value, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, g := range goldenRecords {
		f.Add([]byte(g.text))
	}
	for _, text := range []string{
		``, `null`, `{"v":2}`, `{"v":1,"token":01}`, `{"v":1,"token":18446744073709551616}`,
		`{"v":1,"token":1,"mode":"exclusive","holders":[{"id":"\u0061","owner":"","ttl_ms":1,"beat":0}]}`,
		`{"v":1,"token":0,"mode":"exclusive","holders":[{"id":"a","owner":"","ttl_ms":1,"beat":0}]}`,
		`{"v":1,"token":1,"mode":"exclusive","holders":[{"id":"a","owner":"","ttl_ms":1,"beat":0}]} `,
		`{"v":1,"token":1,"attributes":{},"queue":[],"holders":null,"data":""}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		s, err := decodeState(value)
		if err != nil {
			return
		}
		if len(s.attributes) == 0 {
			s.attributes = nil // not written
		}
		again, err := decodeState(s.encode())
		if err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%+v reads as %+v, %v", s, again, err)
		}
	})
}
