package lock

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func drawHolders(t *rapid.T, label string, ids *rapid.Generator[string], least, most int) []holder {
	distinct := rapid.SliceOfNDistinct(ids, least, most, rapid.ID[string]).Draw(t, label)
	var out []holder
	for _, id := range distinct {
		out = append(out, holder{
			id: id, owner: rapid.String().Draw(t, "owner"), seq: rapid.Uint64().Draw(t, "beat"), session: rapid.SampledFrom([]string{"", "s", "é"}).Draw(t, "session"),
			ttl: time.Duration(rapid.Int64Range(1, maxTTL.Milliseconds()).Draw(t, "ttl ms")) * time.Millisecond,
		})
	}
	return out
}

func drawState(t *rapid.T) *state {
	s := &state{token: rapid.Uint64Range(1, 1<<63).Draw(t, "token")}
	ids := rapid.StringN(1, -1, 20)
	switch s.mode = rapid.SampledFrom([]Mode{"", Exclusive, Shared}).Draw(t, "mode"); s.mode {
	case Exclusive:
		s.holders = drawHolders(t, "holder", ids, 1, 1)
	case Shared:
		s.holders = drawHolders(t, "holders", ids, 1, 4)
	}
	if rapid.Bool().Draw(t, "more") {
		for _, h := range drawHolders(t, "queue", ids, 0, 3) {
			s.queue = append(s.queue, waiter{h, rapid.SampledFrom([]Mode{Exclusive, Shared}).Draw(t, "wanted"), rapid.Uint64().Draw(t, "ticket")})
		}
		if data := rapid.SliceOf(rapid.Byte()).Draw(t, "data"); len(data) > 0 {
			s.data = data
		}
		if attributes := rapid.MapOf(rapid.String(), rapid.String()).Draw(t, "attributes"); len(attributes) > 0 {
			s.attributes = attributes
		}
	}
	return s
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
	s    *state
	text string
}{
	{&state{}, `{"v":1,"token":0}`},
	{&state{token: 12}, `{"v":1,"token":12}`},
	{
		exclusive(7, holder{id: "f00-1", owner: "worker-3", ttl: 10 * time.Second, seq: 4}),
		`{"v":1,"token":7,"mode":"exclusive","holders":[{"id":"f00-1","owner":"worker-3","ttl_ms":10000,"beat":4}]}`,
	},
	{
		&state{
			token: 9, mode: Shared, holders: []holder{{id: "a", owner: "Zoë", ttl: time.Second, session: "s"}, {id: "b", owner: `"quoted"`, ttl: time.Minute, seq: 1 << 63}},
			queue: []waiter{{holder{id: "c", owner: "<c>", ttl: time.Millisecond, seq: 2}, Exclusive, 8}, {holder{id: "d", owner: "d", ttl: time.Second}, Shared, 9}},
			data:  []byte("at step 5"), attributes: map[string]string{"zone": "b", "build": "1.2"},
		},
		`{"v":1,"token":9,"mode":"shared","holders":[{"id":"a","owner":"Zoë","ttl_ms":1000,"beat":0,"session":"s"},` +
			`{"id":"b","owner":"\"quoted\"","ttl_ms":60000,"beat":9223372036854775808}],` +
			`"queue":[{"id":"c","owner":"<c>","ttl_ms":1,"beat":2,"ticket":8},{"id":"d","owner":"d","ttl_ms":1000,"beat":0,"ticket":9,"mode":"shared"}],` +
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

func TestEncodeStringMatchesJSON(t *testing.T) {
	for b := range 256 {
		text := "x" + string(rune(b)) + "y" + string([]byte{byte(b)})
		var got, want string
		if err := json.Unmarshal(appendString(nil, text), &got); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		quoted, _ := json.Marshal(text)
		if err := json.Unmarshal(quoted, &want); err != nil || got != want {
			t.Errorf("%q is read back as %q, want %q", text, got, want)
		}
	}
}

func TestDecodeFastHandlesPlainRecords(t *testing.T) {
	for i, g := range goldenRecords {
		if _, ok := decodeFast([]byte(g.text)); ok != (i < 3) {
			t.Errorf("read fast: %t: %s", ok, g.text)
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
		{`{"v":1,"token":1} {"v":1,"token":2}`, `after top-level value`},
		{`{"v":1,"token":-1}`, `-1`},
		{`{"v":1,"token":1,"mode":"exclusive"}`, `mode "exclusive" without holders`},
		{`{"v":1,"token":1,"mode":"shared","holders":[]}`, `mode "shared" without holders`},
		{`{"v":1,"token":1,"holders":[` + held("a", 1) + `]}`, `mode "" is neither`},
		{`{"v":1,"token":1,"mode":"update","holders":[` + held("a", 1) + `]}`, `mode "update" is neither "exclusive" nor "shared"`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("a", 1) + `,` + held("b", 1) + `]}`, `2 holders of an exclusive lock`},
		{`{"v":1,"token":1,"mode":"shared","holders":[` + held("a", 1) + `,` + held("a", 1) + `]}`, `holder "a" twice`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("", 1) + `]}`, `a holder without an id`},
		{`{"v":1,"token":0,"mode":"exclusive","holders":[` + held("a", 1) + `]}`, `held with token 0`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("a", 0) + `]}`, `holders: ttl_ms 0 is not between 1 and`},
		{`{"v":1,"token":1,"mode":"exclusive","holders":[` + held("a", 1<<40) + `]}`, `holders: ttl_ms 1099511627776 is not between 1 and`},
		{`{"v":1,"token":1,"queue":[` + held("a", -5) + `]}`, `queue: ttl_ms -5 is not between 1 and`},
		{`{"v":1,"token":1,"queue":[` + held("", 5) + `]}`, `a waiter without an id`},
		{`{"v":1,"token":1,"queue":[{"id":"a","owner":"","ttl_ms":1,"beat":0,"mode":"update"}]}`, `a waiter for mode "update"`},
		{`{"v":1,"token":1,"data":"***"}`, `base64`},
	} {
		_, err := decodeState([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\n\tgot  %v\n\twant ... %s ...", c.text, err, c.want)
		}
	}
}

func encodedRecords() [][]byte {
	return [][]byte{
		(&state{}).encode(),
		(&state{token: 7}).encode(),
		(&state{token: math.MaxUint64}).encode(),
		exclusive(1, holder{id: "a-1", owner: "", ttl: time.Millisecond}).encode(),
		exclusive(90, holder{id: " !#[]~", owner: "w 17~", ttl: maxTTL, seq: 109}).encode(),
		(&state{token: 4, data: []byte("at 5")}).encode(),
		(&state{
			token: 8, mode: Shared, holders: []holder{{id: "a", ttl: time.Second, session: "s"}, {id: "b", ttl: time.Second, seq: 2}},
			queue: []waiter{{holder{id: "c", ttl: time.Second}, Exclusive, 17}, {holder{id: "d", ttl: time.Minute, seq: 1}, Shared, 18}},
		}).encode(),
	}
}

// wantSameDecision checks that whatever the fast decoder accepts, the slow one
// decodes to the same state.
func wantSameDecision(t *testing.T, value []byte) {
	t.Helper()
	fast, ok := decodeFast(value)
	if !ok {
		return
	}
	slow, err := decodeSlow(value)
	if err != nil {
		t.Errorf("the fast decoder accepts %q; the slow one: %v", value, err)
	} else if !reflect.DeepEqual(fast, slow) {
		t.Errorf("%q is %+v to the fast decoder and %+v to the slow one", value, fast, slow)
	}
}

func TestDecodeFastAcceptsEncodedRecords(t *testing.T) {
	for _, value := range encodedRecords() {
		if _, ok := decodeFast(value); !ok {
			t.Errorf("it rejects %s", value)
		}
		wantSameDecision(t, value)
	}
}

// Every record with one byte changed, removed or inserted, and every prefix.
func TestDecodeFastAgreesWithDecodeSlow(t *testing.T) {
	with := []byte{0x00, 0x1f, 0x20, 0x7e, 0x7f, 0x80, 0xff, '"', '\\', '0', '1', '9', ':', '/', '-', '.', ',', '}', '{', ']', 'e', 'x'}
	for _, value := range encodedRecords() {
		for i := range value {
			wantSameDecision(t, value[:i])
			wantSameDecision(t, append(append([]byte{}, value[:i]...), value[i+1:]...))
			for _, b := range with {
				changed := append([]byte{}, value...)
				changed[i] = b
				wantSameDecision(t, changed)
				wantSameDecision(t, append(append(append([]byte{}, value[:i]...), b), value[i:]...))
			}
		}
		for _, b := range with {
			wantSameDecision(t, append(append([]byte{}, value...), b))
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
		if _, ok := decodeFast(value); ok != c.ok {
			t.Errorf("%s: the fast decoder accepts it: %v", value, ok)
		}
		wantSameDecision(t, value)
	}
	free := []byte(`{"v":1,"token":01}`)
	if _, ok := decodeFast(free); ok {
		t.Errorf("the fast decoder accepts %s", free)
	}
}

func TestDecodeFastFailureIsSticky(t *testing.T) {
	steps := map[string]func(*reader){
		"literal": func(r *reader) { r.literal(`{`) },
		"uint":    func(r *reader) { r.uint() },
		"string":  func(r *reader) { r.string() },
	}
	for name, fail := range steps {
		r := &reader{text: `[`}
		fail(r)
		if !r.failed {
			t.Errorf("%s did not fail", name)
		}
		r.text = `{12"`
		for next, step := range steps {
			if step(r); !r.failed {
				t.Errorf("a %s clears the failure of a %s that failed", next, name)
			}
		}
		if r.at = 0; r.optional(`{`) {
			t.Errorf("after a %s that failed there is still something optional", name)
		}
	}
}

func TestDecodeRejectsMissingValues(t *testing.T) {
	for _, value := range []string{
		`{"v":1,"token":}`,
		`{"v":1,"token":,"mode":"exclusive","holders":[{"id":"a-1","owner":"a","ttl_ms":9000,"beat":0}]}`,
		`{"v":1,"token":7,"mode":"exclusive","holders":[{"id":,"owner":"a","ttl_ms":9000,"beat":0}]}`,
		`{"v":1,"token":7,"mode":"exclusive","holders":[{"id":"a-1","owner":,"ttl_ms":9000,"beat":0}]}`,
		`{"v":1,"token":7,"mode":"exclusive","holders":[{"id":"a-1","owner":"a","ttl_ms":,"beat":0}]}`,
		`{"v":1,"token":7,"mode":"exclusive","holders":[{"id":"a-1","owner":"a","ttl_ms":9000,"beat":}]}`,
	} {
		wantSameDecision(t, []byte(value))
		if _, err := decodeState([]byte(value)); err == nil {
			t.Errorf("%s is taken for a record", value)
		}
	}
}

func TestDecodeRejectsTrailingData(t *testing.T) {
	for _, text := range []string{
		`{"v":1,"token":1,"attributes":{}} {}`, `{"v":1,"token":1,"attributes":{}}x`, `{"v":1,"token":1,"attributes":{}}]`,
	} {
		if s, err := decodeState([]byte(text)); err == nil || s != nil {
			t.Errorf("%s: %+v, %v", text, s, err)
		}
	}
}

func TestDecodeBoundsTTL(t *testing.T) {
	for ttl, ok := range map[int64]bool{maxTTL.Milliseconds(): true, maxTTL.Milliseconds() + 1: false, 2 * maxTTL.Milliseconds(): false} {
		text := fmt.Sprintf(`{"v":1,"token":1,"mode":"shared","holders":[{"id":"a","owner":"","ttl_ms":%d,"beat":0}]}`, ttl)
		_, err := decodeState([]byte(text))
		if (err == nil) != ok {
			t.Errorf("%s: %v", text, err)
		}
		if err != nil && !strings.Contains(err.Error(), fmt.Sprintf("between 1 and %d", maxTTL.Milliseconds())) {
			t.Error(err)
		}
	}
}

func TestStateUpdatesOneHolder(t *testing.T) {
	s := &state{token: 3, mode: Shared, holders: []holder{
		{id: "a", owner: "a", ttl: time.Second, seq: 1}, {id: "b", owner: "b", ttl: time.Second, seq: 2}, {id: "c", owner: "c", ttl: time.Second, seq: 3},
	}}
	ids := func(s *state) string {
		text := ""
		for _, h := range s.holders {
			text += fmt.Sprint(h.id, h.seq)
		}
		return text
	}
	for id, want := range map[string]string{"a": "a9b2c3", "b": "a1b9c3", "c": "a1b2c9", "d": "a1b2c3"} {
		if got := ids(s.withSeq(id, 9)); got != want {
			t.Errorf("seq of %s: %s, want %s", id, got, want)
		}
	}
	for id, want := range map[string]string{"a": "b2c3", "b": "a1c3", "c": "a1b2", "d": "a1b2c3"} {
		if got := ids(s.without(id)); got != want {
			t.Errorf("without %s: %s, want %s", id, got, want)
		}
	}
	if got := ids(s); got != "a1b2c3" {
		t.Errorf("the state was changed: %s", got)
	}
}

func TestStateRejectsDuplicateHolder(t *testing.T) {
	s := &state{token: 1, mode: Shared, holders: []holder{{id: "a", ttl: 1}, {id: "b", ttl: 1}, {id: "c", ttl: 1}, {id: "b", ttl: 1}}}
	if err := s.validate(); err == nil || !strings.Contains(err.Error(), `holder "b" twice`) {
		t.Error(err)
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
		fast, ok := decodeFast(value)
		slow, err := decodeSlow(value)
		if ok && (err != nil || !reflect.DeepEqual(fast, slow)) {
			t.Fatalf("fast reads %+v, slow %+v, %v", fast, slow, err)
		}
		if err != nil {
			return
		}
		if len(slow.attributes) == 0 {
			slow.attributes = nil // not written
		}
		again, err := decodeState(slow.encode())
		if err != nil || !reflect.DeepEqual(again, slow) {
			t.Fatalf("%+v reads as %+v, %v", slow, again, err)
		}
	})
}
