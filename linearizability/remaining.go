package linearizability

import (
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// validityTracker tracks the last extension of each lease, which bounds its remaining validity.
type validityTracker struct {
	x      *index
	p      *history.Params
	leases []extension // nil unless Promises.Exact applies
}

// extension is the latest possible send time of the last request that extended a lease. If
// renewing is set, another may be in flight.
type extension struct {
	to       int64
	renewing bool
}

func (x *index) newValidityTracker(p *history.Params) *validityTracker {
	s := &validityTracker{x: x, p: p}
	if p.Promises.Exact && p.TTL > 0 {
		s.leases = make([]extension, len(x.grants))
		for i := range x.grants {
			s.leases[i] = extension{to: x.grants[i].ok}
		}
	}
	return s
}

func (s *validityTracker) observe(e *history.Event) {
	if s.leases == nil || e.Op != history.OpRenew {
		return
	}
	at, _ := s.x.byGrant.get(e.Grant)
	l := &s.leases[at]
	if l.renewing = e.Phase == history.Invoke; !l.renewing {
		l.to = e.At
	}
}

// check compares the remaining validity reported by event i, a query begun at since, with the
// time of the last extension. It allows for clock drift.
func (s *validityTracker) check(i int, at int32, since int64) Property {
	e := &s.x.h[i]
	if s.leases == nil || e.Value <= 1 {
		return Property{} // expiry is checked separately
	}
	l, g := &s.leases[at], &s.x.grants[at]
	ttl := int64(s.p.TTL)
	margin := 3*int64(s.p.MaxDrift()) + int64(s.p.NoticeSlack)
	limit := ttl + margin
	if !l.renewing {
		limit -= since - l.to
	}
	if e.Value <= limit {
		return Property{}
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is valid for %s, which should be at most %s: it was last extended no later than %s",
		g.client, e.Lock, g.id, humanize.Time(e.At), humanize.Time(e.Value), humanize.Time(limit), humanize.Time(l.to))
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: e.At, Size: e.Value - limit,
		Events: sortedUnique([]int{int(g.okEvent), i})}
}
