package promises

// This file checks the properties protected-effect-fenced and protected-effect-unfenced, which show
// whether a lock protects the resource that its holders use. In a run, that resource is a counter,
// which a holder reads and then writes back increased by 1. A fenced resource compares fencing
// tokens and rejects the accesses of former holders. An unfenced resource accepts every access.

import (
	"cmp"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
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
func fencedEffect(p *timeline.Pass) {
	protectedEffect(p, true)
	for i := range p.Symptoms {
		excuse(p, &p.Symptoms[i], p.Symptoms[i].At)
	}
}

// unfencedEffect checks the accesses to the resources that ignore tokens. Its result never affects
// the overall verdict, because even a correct lock can fail this check. For example, c0 is paused
// just before it writes. Its lease expires, and c1 takes the lock and writes. When c0 runs again,
// nothing stops its write.
func unfencedEffect(p *timeline.Pass) {
	protectedEffect(p, false)
	if n := len(p.Symptoms); n > 0 {
		p.Result = p.Symptoms[0].Result()
		p.Result.Count = n
		p.Symptoms = nil
	}
}

// protectedEffect replays the accesses to either the fenced or the unfenced resources.
// There are two kinds of violation:
//
//   - An access is stale if the resource accepted it after another access that was made with a
//     newer grant. It is not stale if both grants are shared.
//   - A lost update is a write that is not based on the current value. A client that writes v has
//     read v-1, so if the counter is no longer v-1, the writes in between are lost.
func protectedEffect(p *timeline.Pass, fenced bool) {
	resources := map[string]*resource{} // by the name of the lock
	accesses := 0
	rejected := 0
	lost := 0
	stale := map[history.Op]int{} // the numbers of stale reads and of stale writes
	for i := range p.Index.Events {
		e := &p.Index.Events[i]
		if e.Op != history.OpRead && e.Op != history.OpWrite || e.Fenced != fenced {
			continue
		}
		accesses++
		if e.Phase == history.Fail {
			rejected++
			continue
		}
		g := p.Index.ByGrant[e.Grant]
		r := cmp.Or(resources[e.Lock], new(resource))
		resources[e.Lock] = r
		if checkOrder(p, r, g, i) {
			stale[e.Op]++
		}
		switch {
		case e.Op == history.OpRead && r.touched && e.Value != r.value:
			// The read did not return the counter's current value. So the resource or the recording is
			// broken, and the history says nothing about the lock.
			p.Symptoms = []verdict.Symptom{{Undecided: true, Lock: e.Lock, Client: e.Client, At: e.Time(), Events: []int{i}, Detail: fmt.Sprintf(
				"the resource is inconsistent: c%d read %d from the resource of %s at %s, but the last value written was %d",
				g.Client, e.Value, e.Lock, index.Text(e.Time()), r.value)}}
			return
		case e.Op == history.OpWrite && r.touched && e.Value-1 != r.value:
			lost++
			p.Violate(e.Lock, e.Time(), 0, []int{r.valueAt, i},
				"c%d wrote %d to the resource of %s at %s, replacing %d: the updates in between are lost",
				g.Client, e.Value, e.Lock, index.Text(e.Time()), r.value)
		}
		if e.Op == history.OpWrite || !r.touched {
			r.touched = true
			r.value = e.Value
			r.valueAt = i
		}
	}
	summary := fmt.Sprintf("%d accesses, %d rejected", accesses, rejected)
	p.Held("no stale access and no lost update in %s", summary)
	if accesses == 0 {
		p.Skip("no access was recorded")
	}
	for i, s := range p.Symptoms {
		p.Symptoms[i].Detail = fmt.Sprintf("%s, %s, %s in %s: %s", humanize.Counted(lost, "lost update"),
			humanize.Counted(stale[history.OpWrite], "stale write"), humanize.Counted(stale[history.OpRead], "stale read"), summary, s.Detail)
	}
}

// checkOrder checks event i, in which r accepted an access by the holder of g. If the access is
// stale, checkOrder records a violation and returns true. It also updates the newest grants of r.
func checkOrder(p *timeline.Pass, r *resource, g *index.Grant, i int) (stale bool) {
	tokens := p.Promises.Tokens
	e := &p.Index.Events[i]
	// rival is the newest grant that has accessed the resource and cannot share the lock with g.
	rival, rivalAt := r.newest, r.newestAt
	if g.Mode == history.Shared {
		rival, rivalAt = r.newestExclusive, r.newestExclusiveAt
	}
	if rival != nil && rival != g {
		p.Tally.Count(index.NotExempt)
		stale = newerThan(rival, g, tokens)
	}
	if stale {
		p.Violate(e.Lock, e.Time(), 0, []int{rivalAt, i},
			"c%d's %v with grant %d of %s was accepted at %s, after c%d's access with grant %d at %s",
			g.Client, e.Op, g.ID, e.Lock, index.Text(e.Time()), rival.Client, rival.ID, index.Text(p.Index.Events[rivalAt].Time()))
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
