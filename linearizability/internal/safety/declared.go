package safety

// This file says which overlaps an application's kind of lease excuses, if the user has declared one.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// declaredEnd returns the time from which the declared kind of lease excuses a replica's hold h, or Never.
// A renewed lease excuses nothing, because its holder can count the time since its last renewal.
func declaredEnd(p *timeline.Pass, h *index.Hold) time.Duration {
	// Whatever its lease, a service must check its lock now and then, and stop if another replica has it.
	ignores := func(o *index.Hold) bool {
		return o.Client != h.Client && p.Running(o.From, h.To, p.Pauses(h.Client)...) > lossNotice(p)
	}
	later := timeline.HoldsAfter(p.Holds[0], h.From)
	if slices.ContainsFunc(later[:len(later)-len(timeline.HoldsAfter(later, h.To))], ignores) {
		return index.Never
	}
	switch p.LeaseKind() {
	case history.Fixed:
		end := p.UnavoidableExpiry(h)
		// Unlike the holder of a library's lock, a replica may be busy for long between its grant and its
		// first work. The lease is no younger than the last request before that work.
		if q := p.LastPossibleRenewal(h.Client, h.From); q.Op == history.OpRequest && q.Time() >= h.Acquire.From {
			end = min(end, q.Time()+p.ShortestLease)
		}
		return end
	case history.Connection:
		return p.UnavoidableExpiry(h)
	}
	return index.Never
}
