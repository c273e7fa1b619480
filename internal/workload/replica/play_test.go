package replica

import (
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
)

// The process runs from 100 to 200, and its lease is 60.
func TestMarkTimeouts(t *testing.T) {
	for name, c := range map[string]struct {
		request wire.Request
		want    bool
	}{
		"a prompt reply":         {wire.Request{Sent: 110, Answered: 140}, false},
		"a slow reply":           {wire.Request{Sent: 110, Answered: 141}, true},
		"no reply":               {wire.Request{Sent: 110}, true},
		"a reply after the exit": {wire.Request{Sent: 190, Answered: 201}, true},
		"a goodbye":              {wire.Request{Sent: 190, Background: true}, false},
		"an earlier process":     {wire.Request{Sent: 90}, false},
		"another replica":        {wire.Request{Client: 1, Sent: 110}, false},
	} {
		h := history.Events{{At: 100, Op: history.OpStart}, {At: 200, Op: history.OpExit, Phase: history.Fail}}
		if markTimeouts(h, []wire.Request{c.request}, 60); h[1].TimedOut != c.want {
			t.Errorf("%s: got %t", name, h[1].TimedOut)
		}
	}
}
