package linearizability

import (
	"context"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// effects summarizes the accesses to the resources of all locks.
type effects struct {
	accesses, rejected               int
	staleReads, staleWrites          int
	lost                             int
	inconsistent                     bool // the resource did not return the last value written
	first, firstCause                int  // events of the first violation
	inconsistentAt                   int
	detail, inconsistentDetail, lock string
}

// resource is the state of one lock's resource as its accesses are replayed.
type resource struct {
	// value is the last value written (event valueAt), or the first one read.
	touched bool
	value   int64
	valueAt int
	// newest is the newest grant whose access was accepted, newestExclusive the newest
	// exclusive one.
	newest, newestExclusive     *grant
	newestAt, newestExclusiveAt int
}

func (c *Checker) fencedEffect(_ context.Context, p *history.Params) verdict.Property {
	if !p.Promises.Tokens {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: grants carry no tokens"}
	}
	return c.protectedEffect(true, p.Promises.Tokens)
}

func (c *Checker) unfencedEffect(_ context.Context, p *history.Params) verdict.Property {
	return c.protectedEffect(false, p.Promises.Tokens)
}

func (c *Checker) protectedEffect(fenced, tokens bool) verdict.Property {
	f := c.index.effects(fenced, tokens)
	if f.accesses == 0 {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no access was recorded"}
	}
	bad := f.staleReads + f.staleWrites + f.lost
	summary := fmt.Sprintf("%d accesses, %d rejected", f.accesses, f.rejected)
	switch {
	case f.inconsistent:
		return verdict.Property{Verdict: verdict.Unknown, Detail: "the resource is inconsistent: " + f.inconsistentDetail,
			At: c.index.h[f.inconsistentAt].At, Events: []int{f.inconsistentAt}}
	case bad > 0:
		detail := fmt.Sprintf("%s, %s, %s in %s; first: %s", humanize.Counted(f.lost, "lost update"),
			humanize.Counted(f.staleWrites, "stale write"), humanize.Counted(f.staleReads, "stale read"), summary, f.detail)
		return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: f.lock, At: c.index.h[f.first].At, Count: bad,
			Events: sortedUnique([]int{f.firstCause, f.first})}
	}
	return verdict.Property{Verdict: verdict.OK, Detail: "no stale access and no lost update in " + summary}
}

// effects replays the accesses of one kind of resource.
//
//   - An access is stale if an access of a newer grant was accepted before it, unless both
//     are readers. A grant is newer if it has a greater token or, without tokens, came
//     later.
//   - A write of v means that its writer had read v-1. If the last value written is a
//     different one, the writes in between are lost.
func (x *index) effects(fenced, tokens bool) effects {
	f := effects{first: -1}
	resources := make([]resource, len(x.locks))
	for i := range x.h {
		e := &x.h[i]
		if e.Op != history.OpRead && e.Op != history.OpWrite || e.Fenced != fenced {
			continue
		}
		f.accesses++
		if e.Phase == history.Fail {
			f.rejected++
			continue
		}
		at, _ := x.byGrant.get(e.Grant)
		g := &x.grants[at]
		x.access(&f, &resources[g.lock], g, i, e, tokens)
	}
	return f
}

func (x *index) access(f *effects, r *resource, g *grant, i int, e *history.Event, tokens bool) {
	rival, rivalAt := r.newest, r.newestAt
	if g.mode == history.Shared {
		rival, rivalAt = r.newestExclusive, r.newestExclusiveAt
	}
	if rival != nil && rival != g {
		x.tally.count(notExempt)
	}
	stale := rival != nil && rival.newerThan(g, tokens)
	if stale {
		f.recordFirst(x, i, rivalAt, "c%d's %v with grant %d of %s was accepted at %s, after c%d's access with grant %d at %s",
			g.client, e.Op, g.id, e.Lock, humanize.Time(e.At), rival.client, rival.id, humanize.Time(x.h[rivalAt].At))
	}
	switch {
	case e.Op == history.OpRead && stale:
		f.staleReads++
	case e.Op == history.OpWrite && stale:
		f.staleWrites++
	}
	switch {
	case e.Op == history.OpRead && r.touched && e.Value != r.value:
		if !f.inconsistent {
			f.inconsistent, f.inconsistentAt = true, i
			f.inconsistentDetail = fmt.Sprintf("c%d read %d from the resource of %s at %s, but the last value written was %d",
				g.client, e.Value, e.Lock, humanize.Time(e.At), r.value)
		}
	case e.Op == history.OpWrite && r.touched && e.Value-1 != r.value:
		f.lost++
		f.recordFirst(x, i, r.valueAt, "c%d wrote %d to the resource of %s at %s, replacing %d: the updates in between are lost",
			g.client, e.Value, e.Lock, humanize.Time(e.At), r.value)
	}
	if e.Op == history.OpWrite || !r.touched {
		r.touched, r.value, r.valueAt = true, e.Value, i
	}
	if r.newest == nil || !r.newest.newerThan(g, tokens) {
		r.newest, r.newestAt = g, i
	}
	if g.mode == history.Exclusive && (r.newestExclusive == nil || !r.newestExclusive.newerThan(g, tokens)) {
		r.newestExclusive, r.newestExclusiveAt = g, i
	}
}

// recordFirst records the first violation.
func (f *effects) recordFirst(x *index, i, cause int, format string, args ...any) {
	if f.first >= 0 {
		return
	}
	f.first, f.firstCause, f.lock = i, cause, x.h[i].Lock
	f.detail = fmt.Sprintf(format, args...)
}

func (g *grant) newerThan(other *grant, tokens bool) bool {
	if tokens && g.token != 0 && other.token != 0 {
		return g.token > other.token
	}
	return g.id > other.id
}
