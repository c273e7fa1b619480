package promises

// This file checks the properties protected-effect-fenced and protected-effect-unfenced, which show
// whether a lock protects the resource that its holders use. In a run, that resource is a counter,
// which a holder reads and then writes back increased by 1. A fenced resource compares fencing
// tokens and rejects the accesses of former holders. An unfenced resource accepts every access.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A resource is the state of the counter that one lock protects, while protectedEffect replays the
// accesses to it.
type resource struct {
	// touched reports whether the resource has accepted any access. The next two fields are set only
	// if it has.
	touched bool
	// value is the last value that was written or, before any write, the first that was read.
	value int64
	// valueAt is the event of the access that set value.
	valueAt int
	// newest is the newest grant (see newerThan) whose holder made an accepted access, or nil.
	newest *index.Grant
	// newestAt is the event of that holder's last accepted access.
	newestAt int
	// newestExclusive is like newest, but considers only exclusive grants.
	newestExclusive *index.Grant
	// newestExclusiveAt is like newestAt, for newestExclusive.
	newestExclusiveAt int
}

// fencedEffect checks the accesses to the resources that compare fencing tokens.
func (x *checker) fencedEffect(p *history.Params) verdict.Property {
	if !p.Promises.Tokens {
		return notApplicable("not promised: grants carry no tokens")
	}
	return x.protectedEffect(true, p.Promises.Tokens)
}

// unfencedEffect checks the accesses to the resources that ignore tokens. Its result never affects
// the overall verdict, because even a correct lock can fail this check. For example, c0 is paused
// just before it writes. Its lease expires, and c1 takes the lock and writes. When c0 runs again,
// nothing stops its write.
func (x *checker) unfencedEffect(p *history.Params) verdict.Property {
	return x.protectedEffect(false, p.Promises.Tokens)
}

// protectedEffect replays the accesses to either the fenced or the unfenced resources. The
// parameter "tokens" says whether the lock promises fencing tokens. There are two kinds of
// violation:
//
//   - An access is stale if the resource accepted it after another access that was made with a
//     newer grant. It is not stale if both grants are shared.
//   - A lost update is a write that is not based on the current value. A client that writes v has
//     read v-1, so if the counter is no longer v-1, the writes in between are lost.
func (x *checker) protectedEffect(fenced, tokens bool) verdict.Property {
	resources := map[string]*resource{} // by the name of the lock
	accesses := 0
	rejected := 0
	lost := 0
	stale := map[history.Op]int{} // the numbers of stale reads and of stale writes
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
			// The read did not return the counter's current value. So the resource or the recording is
			// broken, and the history says nothing about the lock.
			return verdict.Property{Verdict: verdict.Unknown, At: e.At, Events: []int{i}, Detail: fmt.Sprintf(
				"the resource is inconsistent: c%d read %d from the resource of %s at %s, but the last value written was %d",
				g.Client, e.Value, e.Lock, index.Text(e.Time()), r.value)}
		case e.Op == history.OpWrite && r.touched && e.Value-1 != r.value:
			lost++
			x.violate(e.Lock, e.Time(), 0, []int{r.valueAt, i},
				"c%d wrote %d to the resource of %s at %s, replacing %d: the updates in between are lost",
				g.Client, e.Value, e.Lock, index.Text(e.Time()), r.value)
		}
		if e.Op == history.OpWrite || !r.touched {
			r.touched = true
			r.value = e.Value
			r.valueAt = i
		}
	}
	if fenced { // the other result is informational, and so needs no excuse
		x.violations = slices.DeleteFunc(x.violations, x.excuse)
	}
	summary := fmt.Sprintf("%d accesses, %d rejected", accesses, rejected)
	switch {
	case accesses == 0:
		return notApplicable("no access was recorded")
	case len(x.violations) == 0:
		return x.result(first, "no stale access and no lost update in %s", summary)
	}
	p := x.violations[0]
	p.Count = len(x.violations)
	p.Detail = fmt.Sprintf("%s, %s, %s in %s; first: %s",
		humanize.Counted(lost, "lost update"),
		humanize.Counted(stale[history.OpWrite], "stale write"), humanize.Counted(stale[history.OpRead], "stale read"),
		summary, p.Detail)
	return p
}

// checkOrder checks event i, in which r accepted an access by the holder of g. If the access is
// stale, checkOrder records a violation and returns true. It also updates the newest grants of r.
func (x *checker) checkOrder(r *resource, g *index.Grant, i int, tokens bool) (stale bool) {
	e := &x.Events[i]
	// rival is the newest grant that has accessed the resource and cannot share the lock with g.
	rival, rivalAt := r.newest, r.newestAt
	if g.Mode == history.Shared {
		rival, rivalAt = r.newestExclusive, r.newestExclusiveAt
	}
	if rival != nil && rival != g {
		x.tally.Count(index.NotExempt)
		stale = newerThan(rival, g, tokens)
	}
	if stale {
		x.violate(e.Lock, e.Time(), 0, []int{rivalAt, i},
			"c%d's %v with grant %d of %s was accepted at %s, after c%d's access with grant %d at %s",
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

// newerThan reports whether g is a later grant than the other grant. It compares their tokens if
// the lock promises tokens and both grants have one. Otherwise it compares their IDs, which number
// the grants in the order in which they were made.
func newerThan(g, other *index.Grant, tokens bool) bool {
	if tokens && g.Token != 0 && other.Token != 0 {
		return g.Token > other.Token
	}
	return g.ID > other.ID
}
