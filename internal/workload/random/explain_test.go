package random

import (
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/wire"
)

func TestRequestsLeadingToViolation(t *testing.T) {
	var now time.Duration
	log := wire.NewLog(func() time.Duration { return now }, nil)
	late := log.Sent(wire.Request{Text: "DEL k hunter2", Reply: "hunter2"})
	for range 2 * maxLeadingRequests {
		now += time.Millisecond
		log.Sent(wire.Request{Text: "GET k"})
	}
	now = 27 * time.Second
	log.Delivered(late)
	log.Sent(wire.Request{Text: "PING", Background: true})
	now = 29 * time.Second
	log.Sent(wire.Request{Text: "after the violation"})

	redact := strings.NewReplacer("hunter2", "***").Replace
	r := overlapAt(28)
	r.Requests = log.Since(0)
	got := requestsLeadingTo(r, redact)
	if last := got[len(got)-1]; len(got) != maxLeadingRequests || last.Text != "DEL k ***" || last.Reply != "***" {
		t.Errorf("%d requests, the last is %+v", len(got), last)
	}
	if got := requestsLeadingTo(&executor.Result{Requests: log.Since(0)}, redact); got != nil {
		t.Errorf("%d requests without a violation", len(got))
	}
}

// The story of a wait that took too long goes on to its end. The requests of a client that polls
// meanwhile must not displace those that caused the wait.
func TestRequestsOfLongWait(t *testing.T) {
	var now time.Duration
	log := wire.NewLog(func() time.Duration { return now }, nil)
	log.Sent(wire.Request{Text: "cause"})
	now = 2 * time.Second
	for range 2 * maxLeadingRequests {
		log.Sent(wire.Request{Text: "poll"})
	}
	now = 9 * time.Second
	log.Sent(wire.Request{Text: "acquire"})
	now = 11 * time.Second
	log.Sent(wire.Request{Text: "after the wait"})

	r := overlapAt(1)
	r.Violated().Size = int64(9 * time.Second)
	r.Requests = log.Since(0)
	got := requestsLeadingTo(r, strings.Clone)
	if first, last := got[0].Text, got[len(got)-1].Text; len(got) != 1+maxLeadingRequests || first != "cause" || last != "acquire" {
		t.Errorf("%d requests, from %q to %q", len(got), first, last)
	}
}
