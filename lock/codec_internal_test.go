package lock

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func drawEntries(t *rapid.T, limit int, mode Mode) (entries []entry) {
	for _, id := range rapid.SliceOfNDistinct(rapid.StringN(1, -1, 20), 0, limit, rapid.ID[string]).Draw(t, "ids") {
		entries = append(entries, entry{
			id: id, owner: rapid.String().Draw(t, "owner"), mode: mode, seq: rapid.Uint64().Draw(t, "beat"),
			ttl:           fromMillis(rapid.Int64Range(1, maxTTL.Milliseconds()).Draw(t, "ttl ms")),
			renewedMillis: rapid.Int64().Draw(t, "renewed ms"),
			expiresMillis: rapid.Int64Range(0, maxExpiresMillis).Draw(t, "expires ms"),
			unknown:       drawUnknown(t),
		})
	}
	return entries
}

func drawUnknown(t *rapid.T) unknownFields {
	return rapid.SampledFrom([]unknownFields{nil, {"x": []byte(`18446744073709551616`), "y": []byte(`{"id":[null]}`)}}).Draw(t, "unknown")
}

func drawTurn(t *rapid.T) time.Duration {
	return fromMillis(rapid.Int64Range(0, time.Hour.Milliseconds()).Draw(t, "turn ms"))
}

func drawState(t *rapid.T) state {
	s := state{
		token: rapid.Uint64Range(1, 1<<63).Draw(t, "token"), served: rapid.Uint64().Draw(t, "served"),
		successor: successor{rapid.String().Draw(t, "successor"), drawTurn(t)}, unknown: drawUnknown(t),
	}
	s.holders = drawEntries(t, 1, Exclusive)
	if len(s.holders) == 0 {
		s.holders = drawEntries(t, 6, Shared)
	}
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
	return state{token: token, holders: []entry{e}}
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
	{state{}, `{"v":2,"token":0}`},
	{state{token: 12}, `{"v":2,"token":12}`},
	{
		exclusive(7, entry{id: "f00-1", owner: "worker-3", ttl: 10 * time.Second, seq: 4}),
		`{"v":2,"token":7,"mode":"exclusive","holders":[{"id":"f00-1","owner":"worker-3","ttl_ms":10000,"beat":4}]}`,
	},
	{
		state{
			token: 9, served: 41, successor: successor{"c", time.Second}, holders: []entry{
				{id: "a", owner: "Zoë", mode: Shared, ttl: time.Second, renewedMillis: 1699999999000, expiresMillis: 1700000000000},
				{id: "b", owner: `"quoted"`, mode: Shared, ttl: time.Minute, seq: 1 << 63},
			},
			content: content{[]byte("at step 5"), map[string]string{"zone": "b", "build": "1.2"}},
		},
		`{"v":2,"token":9,"mode":"shared","holders":[{"id":"a","owner":"Zoë","ttl_ms":1000,"beat":0,"renewed_ms":1699999999000,"expires_ms":1700000000000},` +
			`{"id":"b","owner":"\"quoted\"","ttl_ms":60000,"beat":9223372036854775808}],` +
			`"served":41,"successor":"c","successor_ms":1000,` +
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
		{``, `unexpected end`},
		{`hello`, `invalid character`},
		{`{"v":2,"token":1`, `unexpected end`},
		{`null`, `it has no "v"`},
		{`{}`, `it has no "v"`},
		{`{"owner":"somebody"}`, `it has no "v"`},
		{`{"v":3,"token":1,"epoch":3}`, `it has format version 3`},
		{`{"v":0,"token":1}`, `it has no "v"`},
		{`{"v":1,"token":1,"queue":[]}`, `it has format version 1`},
		{`{"v":3,"token":"a string now"}`, `it has format version 3`},
		{`{"v":2,"token":1} {"v":2,"token":2}`, `invalid character`},
		{`{"v":2,"token":-1}`, `-1`},
		{`{"v":2,"token":1,"mode":"exclusive"}`, `mode "exclusive" without holders`},
		{`{"v":2,"token":1,"mode":"shared","holders":[]}`, `mode "shared" without holders`},
		{`{"v":2,"token":1,"holders":[` + held("a", 1) + `]}`, `mode "" is neither`},
		{`{"v":2,"token":1,"mode":"update","holders":[` + held("a", 1) + `]}`, `mode "update" is neither "exclusive" nor "shared"`},
		{`{"v":2,"token":1,"mode":"exclusive","holders":[` + held("a", 1) + `,` + held("b", 1) + `]}`, `2 holders of an exclusive lock`},
		{`{"v":2,"token":1,"mode":"shared","holders":[` + held("a", 1) + `,` + held("a", 1) + `]}`, `id "a" twice`},
		{`{"v":2,"token":1,"mode":"exclusive","holders":[` + held("", 1) + `]}`, `an entry without an id`},
		{`{"v":2,"token":0,"mode":"exclusive","holders":[` + held("a", 1) + `]}`, `held with token 0`},
		{`{"v":2,"token":1,"mode":"exclusive","holders":[` + held("a", 0) + `]}`, `ttl_ms 0 is not between 1 and`},
		{`{"v":2,"token":1,"mode":"exclusive","holders":[` + held("a", 1<<40) + `]}`, `ttl_ms 1099511627776 is not between 1 and`},
		{`{"v":2,"token":1,"mode":"shared","holders":[` + held("a", -5) + `]}`, `ttl_ms -5 is not between 1 and`},
		{`{"v":2,"token":1,"mode":"shared","holders":[{"id":"a","ttl_ms":1,"expires_ms":-1}]}`, `expires_ms -1 is out of range`},
		{`{"v":2,"token":}`, `invalid character`},
		{`{"v":2,"token":1,"data":"***"}`, `base64`},
	} {
		_, err := decodeState([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\n\tgot  %v\n\twant ... %s ...", c.text, err, c.want)
		}
	}
}

func TestDecodeNumberBounds(t *testing.T) {
	record := func(token, ttl, seq string) []byte {
		return []byte(`{"v":2,"token":` + token + `,"mode":"exclusive","holders":[{"id":"a","owner":"b","ttl_ms":` + ttl + `,"beat":` + seq + `}]}`)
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
		``, `null`, `{"v":3}`, `{"v":2,"token":01}`, `{"v":2,"token":18446744073709551616}`,
		`{"v":2,"token":1,"mode":"exclusive","holders":[{"id":"\u0061","owner":"","ttl_ms":1,"beat":0}]}`,
		`{"v":2,"token":0,"mode":"exclusive","holders":[{"id":"a","owner":"","ttl_ms":1,"beat":0}]}`,
		`{"v":2,"token":1,"mode":"exclusive","holders":[{"id":"a","owner":"","ttl_ms":1,"beat":0}]} `,
		`{"v":2,"token":1,"attributes":{},"queue":[],"holders":null,"data":""}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		s, err := decodeState(value)
		if err != nil {
			return
		}
		again, err := decodeState(s.encode())
		if err != nil || !bytes.Equal(again.encode(), s.encode()) {
			t.Fatalf("%+v reads as %+v, %v", s, again, err)
		}
	})
}

func TestEncodeQueueRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		q := queue{inbox: Revision(rapid.String().Draw(t, "inbox")), unknown: drawUnknown(t)}
		for _, e := range append(drawEntries(t, 3, Exclusive), drawEntries(t, 3, Shared)...) {
			e.ttl = min(e.ttl, maxWaiterTTL)
			q.tickets = append(q.tickets, ticket{entry: e, number: rapid.Uint64Max(1<<63-1).Draw(t, "number"), notice: drawTurn(t), take: drawTurn(t)})
		}
		got, err := decodeQueue(q.encode())
		if again, _ := decodeQueue(got.encode(), got.tickets...); !reflect.DeepEqual(again, got) {
			t.Fatalf("with its tickets known, %s reads as %+v", q.encode(), again)
		}
		for i := range got.tickets {
			got.tickets[i].stored = nil
		}
		if err != nil || !reflect.DeepEqual(got, q) {
			t.Fatalf("%s reads as %+v, %v; want %+v", q.encode(), got, err, q)
		}
	})
}

const goldenQueue = `{"v":2,"tickets":[{"id":"f00-3","owner":"worker-2","ttl_ms":10000,"beat":1,` +
	`"number":42,"mode":"exclusive","notice_ms":1000,"take_ms":16}],"inbox":"7"}`

func TestEncodeQueueGolden(t *testing.T) {
	e := entry{id: "f00-3", owner: "worker-2", mode: Exclusive, ttl: 10 * time.Second, seq: 1}
	q := queue{tickets: []ticket{{entry: e, number: 42, notice: time.Second, take: 15*time.Millisecond + 1}}, inbox: "7"}
	if got := string(q.encode()); got != goldenQueue {
		t.Errorf("got  %s\nwant %s", got, goldenQueue)
	}
}

func TestDecodeQueueSkipsWhatIsDamaged(t *testing.T) {
	const good = `{"id":"A","ttl_ms":1,"number":1,"mode":"exclusive"}`
	among := func(bad string) string { return `{"v":2,"tickets":[` + bad + `,` + good + `]}` }
	for text, want := range map[string]string{
		``: "", `hello`: "", `null`: "", `{"v":2,"tickets":7}`: "", `{"v":2,"tickets":[` + good: "",
		among(`7`):                            "A1",
		among(`null`):                         "A1",
		among(`{"ttl_ms":1,"mode":"shared"}`): "A1",
		among(`{"id":"b","ttl_ms":0,"mode":"shared"}`):             "A1",
		among(`{"id":"b","ttl_ms":1,"mode":"update"}`):             "A1",
		among(`{"id":"b","ttl_ms":1,"mode":"shared","number":-1}`): "A1",
	} {
		if q, err := decodeQueue([]byte(text)); err != nil || formatTickets(q.tickets) != want {
			t.Errorf("%s reads as %q, %v; want %q", text, formatTickets(q.tickets), err, want)
		}
	}
}

func TestDecodeQueueRefusesOtherVersion(t *testing.T) {
	for _, text := range []string{`{"v":3,"tickets":[]}`, `{"tickets":"a string now","v":3}`} {
		if _, err := decodeQueue([]byte(text)); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "format version 3") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzDecodeQueue(f *testing.F) {
	for _, text := range []string{goldenQueue, ``, `null`, `{"v":3}`, `{"v":2,"tickets":[7,{}],"x":[1, 2]}`} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		q, err := decodeQueue(value)
		if err != nil {
			return
		}
		again, err := decodeQueue(q.encode())
		if err != nil || !bytes.Equal(again.encode(), q.encode()) {
			t.Fatalf("%s reads as %s, %v", q.encode(), again.encode(), err)
		}
	})
}
