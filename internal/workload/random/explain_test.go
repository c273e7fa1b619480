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
