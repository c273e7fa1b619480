package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/historytest"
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
	if want := []history.Interval{{From: time.Second, To: end}}; len(r.History) != 1 || !slices.Equal(r.Params.Unanswered, want) {
		t.Errorf("got %+v and %+v, want the first request, unanswered until %s", r.History, r.Params.Unanswered, end)
	}
}

// The timeout is 100, and the release of c0 lasts from 200 to 300.
func TestUnansweredRequestsAreRecorded(t *testing.T) {
	for name, c := range map[string]struct {
		request wire.Request
		want    []history.Interval
	}{
		"answered in time":    {wire.Request{Sent: 210, Delivered: 211, Answered: 220}, nil},
		"slow":                {wire.Request{Sent: 10, Delivered: 11, Answered: 90}, []history.Interval{{From: 11, To: 90}}},
		"a watch":             {wire.Request{Sent: 10, Delivered: 11, Answered: 900, Class: fault.Waits}, nil},
		"open at the failure": {wire.Request{Sent: 280, Delivered: 281, Answered: 310}, []history.Interval{{From: 280, To: 300}}},
		"a handshake":         {wire.Request{Sent: 201, Delivered: 202, Background: true}, []history.Interval{{From: 201, To: 300}}},
		"of another client":   {wire.Request{Client: 1, Sent: 280, Delivered: 281, Answered: 310}, nil},
		"dropped by a fault":  {wire.Request{Sent: 210, Fault: fault.ResetRequest}, nil},
	} {
		d := &Driver{scenario: scenario.Scenario{Backend: "memory", RequestTimeout: 100}}
		r := &Result{Requests: []wire.Request{c.request}}
		r.Params, r.History = historytest.Parse("End=1000; acquire c0 1-2; release c0 200-300 info")
		d.completeProbe(r, nil, false)
		if !slices.Equal(r.Params.Unanswered, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, r.Params.Unanswered, c.want)
		}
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
