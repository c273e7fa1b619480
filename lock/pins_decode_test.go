package lock

import (
	"math"
	"reflect"
	"testing"
	"time"
)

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
		t.Errorf("the fast decoder takes %q; the slow one: %v", value, err)
	} else if !reflect.DeepEqual(fast, slow) {
		t.Errorf("%q is %+v to the fast decoder and %+v to the slow one", value, fast, slow)
	}
}

func written() [][]byte {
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

func TestTheFastDecoderTakesWhatIsWritten(t *testing.T) {
	for _, value := range written() {
		if _, ok := decodeFast(value); !ok {
			t.Errorf("it does not take %s", value)
		}
		wantSameDecision(t, value)
	}
}

// Every record with one byte changed, removed or inserted, and every prefix.
func TestTheFastDecoderTakesNothingThatTheSlowOneDoesNot(t *testing.T) {
	with := []byte{0x00, 0x1f, 0x20, 0x7e, 0x7f, 0x80, 0xff, '"', '\\', '0', '1', '9', ':', '/', '-', '.', ',', '}', '{', ']', 'e', 'x'}
	for _, value := range written() {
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

func TestNumbersAtTheirEdges(t *testing.T) {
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
			t.Errorf("%s: the fast decoder takes it: %v", value, ok)
		}
		wantSameDecision(t, value)
	}
	free := []byte(`{"v":1,"token":01}`)
	if _, ok := decodeFast(free); ok {
		t.Errorf("the fast decoder takes %s", free)
	}
}

func TestAReaderThatFailedStaysFailed(t *testing.T) {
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
				t.Errorf("a %s makes good for a %s that failed", next, name)
			}
		}
		if r.at = 0; r.optional(`{`) {
			t.Errorf("after a %s that failed there is still something optional", name)
		}
	}
}

func TestTheFastDecoderMissesWhatIsLeftOut(t *testing.T) {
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
