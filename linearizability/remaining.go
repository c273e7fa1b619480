package linearizability

import (
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// standings tracks when each lease was last extended, and so how long it can still be
// valid.
type standings struct {
	x      *index
	p      *history.Params
	leases []standing // nil where leases need not be exact
}

// standing is the latest time at which the last request that extended a lease was sent. If
// renewing is set, another one may be being sent now.
type standing struct {
	to       int64
	renewing bool
}

func (x *index) standings(p *history.Params) *standings {
	s := &standings{x: x, p: p}
	if p.Promises.Exact && p.TTL > 0 {
		s.leases = make([]standing, len(x.grants))
		for i := range x.grants {
			s.leases[i] = standing{to: x.grants[i].ok}
		}
	}
	return s
}

func (s *standings) follow(e *history.Event) {
	if s.leases == nil || e.Op != history.OpRenew {
		return
	}
	at, _ := s.x.byGrant.get(e.Grant)
	l := &s.leases[at]
	if l.renewing = e.Phase == history.Invoke; !l.renewing {
		l.to = e.At
	}
}

// judge compares the remaining validity reported by event i, which was asked for at since,
// with the time of the last extension. The holder's clock may be wrong by the drift.
func (s *standings) judge(i int, at int32, since int64) Property {
	e := &s.x.h[i]
	if s.leases == nil || e.Value <= 1 {
		return Property{} // the end of validity is judged separately
	}
	l, g := &s.leases[at], &s.x.grants[at]
	ttl := int64(s.p.TTL)
	margin := 3*int64(s.p.MaxDrift()) + int64(s.p.NoticeSlack)
	most := ttl + margin
	if !l.renewing {
		most -= since - l.to
	}
	if e.Value <= most {
		return Property{}
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is valid for %s, which should be at most %s: it was last extended no later than %s",
		g.client, e.Lock, g.id, humanize.Time(e.At), humanize.Time(e.Value), humanize.Time(most), humanize.Time(l.to))
	return Property{Verdict: Violation, Detail: detail, Lock: e.Lock, At: e.At, Size: e.Value - most,
		Events: rising([]int{int(g.okAt), i})}
}
