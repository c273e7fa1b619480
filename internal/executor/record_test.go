package executor

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/wire"
)

// Clients go on while a run is recorded. A history with an event after its end could not be read back.
func TestRequestsAddNoEventAfterTheEnd(t *testing.T) {
	const end = 5 * time.Second
	d := &Driver{scenario: scenario.Scenario{Backend: "memory", RequestTimeout: scenario.Duration(time.Second)}}
	r := &Result{Params: history.Params{End: end}, Requests: []wire.Request{
		{Sent: time.Second, Delivered: time.Second, Answered: end + time.Millisecond},
		{Sent: end + time.Millisecond},
	}}
	d.completeProbe(r, nil, false)
	if h := r.History; len(h) != 3 || h[2].Op != history.OpStall || h[2].Time() != end {
		t.Errorf("got %+v, want the first request, and a stall until %s", h, end)
	}
}

func TestIsKeyOf(t *testing.T) {
	for key, want := range map[string]bool{
		"lock-1":                           true,
		"prefix/lock-1":                    true,
		"lockproof-readers/lock-1/7f":      true,
		"lockproof-queue/p%2Flock-1/01-7f": true,
		"lock-10":                          false,
		"lockproof-readers/lock-10/7f":     false,
	} {
		if got := isKeyOf(key, "lock-1"); got != want {
			t.Errorf("%s: got %v", key, got)
		}
	}
}
