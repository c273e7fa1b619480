package executor

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
)

func TestLeaseFrom(t *testing.T) {
	const s = time.Second
	answered := func(op string, at time.Duration) *wire.Request {
		return &wire.Request{Op: op, Sent: at, Delivered: at, Answered: at + time.Millisecond}
	}
	unanswered := func(op string, at time.Duration) *wire.Request { return &wire.Request{Op: op, Sent: at, Delivered: at} }
	p := &history.Params{TTL: 10 * s, RequestTimeout: s, Paused: []history.Interval{{From: 3 * s, To: 8 * s}}}
	for name, c := range map[string]struct {
		requests []*wire.Request
		want     time.Duration
	}{
		"no requests":         {nil, 0},
		"refused before":      {[]*wire.Request{answered("Put", 20*s), answered("Put", 29*s)}, 29 * s},
		"lost reads":          {[]*wire.Request{unanswered("Get", 25*s), answered("Put", 29*s)}, 29 * s},
		"lost reply":          {[]*wire.Request{unanswered("Put", 22*s), answered("Put", 24*s), answered("Get", 29*s)}, 22 * s},
		"lost reply long ago": {[]*wire.Request{unanswered("Put", 12*s), answered("Get", 14*s), answered("Put", 29*s)}, 29 * s},
		"paused in between":   {[]*wire.Request{answered("Put", 3*s), answered("Put", 8*s)}, 3 * s},
	} {
		if got := leaseFrom(p, c.requests, 30*s); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
