package promises

import (
	"cmp"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// resource is the state of one lock's resource as its accesses are replayed.
type resource struct {
	// value is the last value written (event valueAt), or the first one read.
	touched bool
	value   int64
	valueAt int
	// newest is the newest grant whose access was accepted, newestExclusive the newest
	// exclusive one.
	newest, newestExclusive     *index.Grant
	newestAt, newestExclusiveAt int
}

func (x *checker) fencedEffect(p *history.Params) verdict.Property {
	if !p.Promises.Tokens {
		return notApplicable("not promised: grants carry no tokens")
	}
	return x.protectedEffect(true, p.Promises.Tokens)
}

func (x *checker) unfencedEffect(p *history.Params) verdict.Property {
	return x.protectedEffect(false, p.Promises.Tokens)
}

// protectedEffect replays the accesses of one kind of resource.
//
//   - An access is stale if an access of a newer grant was accepted before it, unless both
//     are readers. A grant is newer if it has a greater token or, without tokens, came
//     later.
//   - A write of v means that its writer had read v-1. If the last value written is a
//     different one, the writes in between are lost.
func (x *checker) protectedEffect(fenced, tokens bool) verdict.Property {
	resources := map[string]*resource{}
	accesses, rejected, lost, stale := 0, 0, 0, map[history.Op]int{}
	for i := range x.Events {
		e := &x.Events[i]
		if e.Op != history.OpRead && e.Op != history.OpWrite || e.Fenced != fenced {
			continue
		}
		accesses++
		if e.Phase == history.Fail {
			rejected++
			continue
		}
		g := x.ByGrant[e.Grant]
		r := cmp.Or(resources[e.Lock], new(resource))
		resources[e.Lock] = r
		if x.checkOrder(r, g, i, tokens) {
			stale[e.Op]++
		}
		switch {
		case e.Op == history.OpRead && r.touched && e.Value != r.value:
			return verdict.Property{Verdict: verdict.Unknown, At: e.At, Events: []int{i}, Detail: fmt.Sprintf(
				"the resource is inconsistent: c%d read %d from the resource of %s at %s, but the last value written was %d",
				g.Client, e.Value, e.Lock, index.Text(e.Time()), r.value)}
		case e.Op == history.OpWrite && r.touched && e.Value-1 != r.value:
			lost++
			x.violate(e.Lock, e.Time(), 0, []int{r.valueAt, i}, "c%d wrote %d to the resource of %s at %s, replacing %d: the updates in between are lost",
				g.Client, e.Value, e.Lock, index.Text(e.Time()), r.value)
		}
		if e.Op == history.OpWrite || !r.touched {
			r.touched, r.value, r.valueAt = true, e.Value, i
		}
	}
	summary := fmt.Sprintf("%d accesses, %d rejected", accesses, rejected)
	switch {
	case accesses == 0:
		return notApplicable("no access was recorded")
	case len(x.violations) == 0:
		return x.result(first, "no stale access and no lost update in %s", summary)
	}
	p := x.violations[0]
	p.Count, p.Detail = len(x.violations), fmt.Sprintf("%s, %s, %s in %s; first: %s", humanize.Counted(lost, "lost update"),
		humanize.Counted(stale[history.OpWrite], "stale write"), humanize.Counted(stale[history.OpRead], "stale read"), summary, p.Detail)
	return p
}

// checkOrder applies the access with event i to r, and reports whether it is stale.
func (x *checker) checkOrder(r *resource, g *index.Grant, i int, tokens bool) (stale bool) {
	e, rival, rivalAt := &x.Events[i], r.newest, r.newestAt
	if g.Mode == history.Shared {
		rival, rivalAt = r.newestExclusive, r.newestExclusiveAt
	}
	if rival != nil && rival != g {
		x.tally.Count(index.NotExempt)
		stale = newerThan(rival, g, tokens)
	}
	if stale {
		x.violate(e.Lock, e.Time(), 0, []int{rivalAt, i}, "c%d's %v with grant %d of %s was accepted at %s, after c%d's access with grant %d at %s",
			g.Client, e.Op, g.ID, e.Lock, index.Text(e.Time()), rival.Client, rival.ID, index.Text(x.Events[rivalAt].Time()))
	}
	if r.newest == nil || !newerThan(r.newest, g, tokens) {
		r.newest, r.newestAt = g, i
	}
	if g.Mode == history.Exclusive && (r.newestExclusive == nil || !newerThan(r.newestExclusive, g, tokens)) {
		r.newestExclusive, r.newestExclusiveAt = g, i
	}
	return stale
}

func newerThan(g, other *index.Grant, tokens bool) bool {
	if tokens && g.Token != 0 && other.Token != 0 {
		return g.Token > other.Token
	}
	return g.ID > other.ID
}
