package replica

import (
	"testing"
	"unicode"

	"github.com/lockproof/lockproof/history"
)

// Each character is one instant: a and b are units of work of two replicas, A and B units of another kind, and ! a fault.
func TestTakesTurns(t *testing.T) {
	for work, want := range map[string]bool{
		"a.a.a.a.a.a":       false,
		"a.a.a.b.b.b":       false,
		"a.a.a.b.a.b.b.a":   true,
		"a.a.ababab":        false,
		"abababab":          false,
		"a.a.aba.b.b.b.a.a": false,
		"a.a.a!b.a.b.b.a":   false,
		"aA..aAbBaAbB":      true,
		"a...Aa.b.AaB":      false,
	} {
		var h history.Events
		for i, c := range work {
			e := history.Event{At: int64(100 * i), Op: history.OpWork, Client: int(unicode.ToLower(c) - 'a'), Detail: "begins"}
			switch {
			case c == '.':
				continue
			case c == '!':
				e.Op = history.OpFault
			case unicode.IsUpper(c):
				e.Detail = "ends"
			}
			h = append(h, e)
		}
		if got := takesTurns(h); got != want {
			t.Errorf("%s: got %v", work, got)
		}
	}
}
