package leader

import (
	"testing"
	"unicode"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
)

// Each character is one instant: a and b are units of work of two replicas, A and B units of another kind, and ! a fault.
// At - the replica that worked last deletes the lock, and at ? the second one is refused.
func TestTakesTurns(t *testing.T) {
	for work, want := range map[string]bool{
		"a.a.a.a.a.a":          false,
		"a.a.a.b.b.b":          false,
		"a.a.a.b.a.b.b.a":      true,
		"a.a.ababab":           false,
		"abababab":             false,
		"a.a.aba.b.b.b.a.a":    false,
		"a.a.a!b.a.b.b.a":      false,
		"aA..aAbBaAbB":         true,
		"a...Aa.b.AaB":         false,
		"a-..a-b-a-b-":         true,
		"aA..aA?bBaA":          false,
		"abc.............c!ab": false, // three jobs start together, and the last one ends first
	} {
		var h history.Events
		var requests []wire.Request
		for i, c := range work {
			e := history.Event{At: int64(100 * i), Op: history.OpWork, Client: int(unicode.ToLower(c) - 'a'), Detail: "begins"}
			switch {
			case c == '.':
				continue
			case c == '-':
				requests = append(requests, wire.Request{Client: h[len(h)-1].Client, Deletes: new(wire.Deletion), Reply: "1", Delivered: e.Time(), Answered: e.Time()})
				continue
			case c == '?':
				requests = append(requests, wire.Request{Client: 1, Reply: "error 55P03", Delivered: e.Time(), Answered: e.Time()})
				continue
			case c == '!':
				e.Op = history.OpFault
			case unicode.IsUpper(c):
				e.Detail = "ends"
			}
			h = append(h, e)
		}
		if got := takesTurns(h, requests); got != want {
			t.Errorf("%s: got %v", work, got)
		}
	}
}

func TestFillsIn(t *testing.T) {
	p := history.Params{TTL: 2, Profile: &history.Profile{Work: history.Work{Every: 200}}}
	for work, want := range map[string]bool{"a.a.b.a.a": true, "a.a.b.b.b.a": false, "a.a.b.aba": false, "a.a...a": false, "b.b.a.b.b": false} {
		var h history.Events
		for i, c := range work {
			if c != '.' {
				h = append(h, history.Event{At: int64(100 * i), Op: history.OpWork, Client: int(c - 'a')})
			}
		}
		if got := fillsIn(p, h); got != want {
			t.Errorf("%s: got %v", work, got)
		}
	}
}
