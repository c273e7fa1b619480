package promises

// This file checks two promises about the end of a lease: end-is-final and renewal-off.

import (
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// endIsFinal checks that a lease that has ended for its holder, by an expiry or a loss signal,
// never becomes valid again. Every hold of a grant after the first is a violation.
func endIsFinal(p *timeline.Pass) {
	for _, g := range p.Index.Grants {
		if min(g.Expire, g.Lost) != index.Never {
			p.Tally.Count(index.NotExempt)
		}
		for i, h := range g.Holds[1:] {
			ended := g.Holds[i]
			how := "by its own clock"
			if ended.EndOp == history.OpLost {
				how = "with a loss signal"
			}
			p.Violate(h.Lock, h.From, h.From-ended.To, []int{g.Acquire.Ended, ended.Ended, h.Began},
				"c%d's lease of %s (grant %d) ended at %s %s, but became valid again at %s",
				h.Client, h.Lock, g.ID, index.Text(ended.To), how, index.Text(h.From))
		}
	}
	p.Held("no lease became valid again after its end")
}

// renewalOff checks that the lock does not renew a lease that was acquired with automatic renewal
// turned off. Otherwise a client that counts on such a lease to expire would wait forever. The
// holder may still renew the lease by calls of its own.
func renewalOff(p *timeline.Pass) {
	checked := 0
	for _, g := range p.Index.Grants {
		if !g.AutoRenew {
			checked++
		}
	}
	if checked == 0 || checked == len(p.Index.Grants) {
		// The check needs grants with and without AutoRenew. If no grant has AutoRenew, the history
		// may come from a recorder that does not set that field at all. Every automatic renewal would
		// then look like a violation.
		p.Tally[index.ExemptNotMeasured] = checked
		p.Skip("needs leases both with and without automatic renewal")
		return
	}
	if !slices.ContainsFunc(p.Index.Events, func(e history.Event) bool { return e.Op == history.OpRenew }) {
		p.Skip("cannot be checked: the lock reports no renewals")
		return
	}
	p.Tally[index.NotExempt] = checked
	for i := range p.Index.Events {
		e := &p.Index.Events[i]
		if e.Op != history.OpRenew || !e.Background {
			continue
		}
		if g := p.Index.ByGrant[e.Grant]; !g.AutoRenew {
			p.Violate(e.Lock, e.Time(), 0, []int{g.Acquire.Ended, i},
				"c%d acquired %s without renewal (grant %d), but the lock renewed it at %s",
				g.Client, e.Lock, g.ID, index.Text(e.Time()))
		}
	}
	p.Held("%s without renewal, none renewed by the lock", humanize.Counted(checked, "lease"))
}
