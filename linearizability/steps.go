package linearizability

import (
	"cmp"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/lockproof/lockproof/history"
)

// selection is a subset of a subhistory that porcupine searches.
//
// Any subset of the grants can prove a violation: removing a grant keeps a linearization valid,
// since the lock is merely free for longer. An observation is included only together with every
// grant that may explain it.
type selection struct {
	holds         []int // positions, ascending
	indeterminate []int
	observed      []int
}

// selectAll selects the whole subhistory.
func (sub *subhistory) selectAll() selection {
	count := func(n int) []int {
		all := make([]int, n)
		for i := range all {
			all[i] = i
		}
		return all
	}
	return selection{holds: count(len(sub.holds)), indeterminate: count(len(sub.indeterminate)), observed: count(len(sub.observed))}
}

// selectAround selects holds[lo:hi] and the blocker, the observations that only they can explain,
// and the indeterminate acquires that those observations may refer to.
func (sub *subhistory) selectAround(lo, hi int, found conflict) selection {
	var c selection
	in := make([]bool, len(sub.holds))
	for i := range sub.holds {
		if in[i] = i >= lo && i < hi || i == found.blocker; in[i] {
			c.holds = append(c.holds, i)
		}
	}
	from, to := never, unset
	for _, i := range c.holds {
		from, to = min(from, sub.holds[i].takeLo), max(to, sub.holds[i].takeHi)
	}
	candidates := map[int32][]int{}
	for i := range sub.holds {
		client := sub.holds[i].client
		candidates[client] = append(candidates[client], i)
	}
	clients := map[int32]bool{}
	for i := range sub.observed {
		n := &sub.observed[i]
		targeted := found.kind == wrongHolder && i == found.observation
		if !targeted && (n.hi < from || n.lo > to) {
			continue
		}
		explained := !slices.ContainsFunc(candidates[n.client], func(k int) bool {
			s := &sub.holds[k]
			return !in[k] && s.takeLo <= n.hi && s.latestEnd() >= n.lo
		})
		if explained {
			c.observed = append(c.observed, i)
			clients[n.client] = true
		}
	}
	for i := range sub.indeterminate {
		if clients[sub.indeterminate[i].client] {
			c.indeterminate = append(c.indeterminate, i)
		}
	}
	return c
}

// latestEnd is an upper bound on the end, even if a later operation on the grant
// contradicts its release.
func (h *hold) latestEnd() int64 { return max(h.endHi, h.endLo) }

// steps converts a selection to operations of the model. It uses the recorded times, not the
// derived intervals of holds, so that porcupine's result does not depend on that derivation.
func (x *index) steps(sub *subhistory, lock int32, c selection, p *history.Params) []step {
	steps := make([]step, 0, 3*len(c.holds)+2*len(c.indeterminate)+len(c.observed))
	for _, i := range c.holds {
		steps = x.grantSteps(steps, &x.grants[sub.holds[i].grant], holderID(i), p)
	}
	for _, i := range c.indeterminate {
		m := &sub.indeterminate[i]
		id := holderID(len(sub.holds) + i)
		event := x.locks[lock].attempts[m.attempt].callEvent
		steps = append(steps, step{kind: stepMaybeTake, mode: m.mode, client: m.client, holder: id, call: m.takeLo, ret: m.takeHi, event: event})
		if m.endLo < never {
			steps = append(steps, step{kind: stepEnd, mode: m.mode, client: m.client, holder: id, call: m.endLo, ret: never, event: -1})
		}
	}
	for _, i := range c.observed {
		n := &sub.observed[i]
		t := &x.locks[lock].attempts[n.attempt]
		steps = append(steps, step{kind: stepObserved, client: n.client, call: n.lo, ret: n.hi, event: t.retEvent})
	}
	return boundEnds(steps)
}

func (x *index) grantSteps(steps []step, g *grant, id holderID, p *history.Params) []step {
	base := step{mode: g.mode, client: g.client, holder: id, token: g.token}
	add := func(kind stepKind, call, ret int64, event int32) {
		s := base
		s.kind, s.call, s.ret, s.event = kind, call, ret, event
		steps = append(steps, s)
	}
	base.reacquired = g.reacquired
	add(stepTake, g.sent, g.ok, g.okEvent)
	if g.merged {
		add(stepEnd, max(g.sent, min(g.expiry, g.retaken, orNever(g.release))), never, -1)
		return steps
	}
	if g.renewedEvent >= 0 {
		add(stepHeld, g.extended, x.h[g.renewedEvent].At, g.renewedEvent)
	}
	if g.renewFail != unset {
		add(stepGone, g.renewFailCall, g.renewFail, g.renewFailEvent)
	}
	expiry := g.expiry
	switch g.releasePhase {
	case history.OK:
		switch g.proof(&p.Promises) {
		case history.ReleaseProvesHeld:
			add(stepRelease, g.release, g.released, g.releaseEvent)
			return steps
		case history.ReleaseProvesGone:
			add(stepEnd, min(expiry, g.release), g.released, g.releaseEvent)
			return steps
		}
		expiry = min(expiry, g.release)
	case history.Fail:
		if g.releaseFailedInStore(&p.Promises) {
			add(stepEnd, g.release, g.released, g.releaseEvent)
		} else {
			expiry = min(expiry, g.release)
		}
	case history.Info, history.Invoke:
		switch {
		case g.releaseUntil > 0:
			add(stepMaybeEnd, g.release, g.releaseUntil, g.releaseEvent)
		case g.releaseUntil == 0:
			expiry = min(expiry, g.release)
		}
	}
	if expiry < never {
		add(stepEnd, expiry, never, -1)
	}
	return steps
}

// boundEnds narrows the ends that may occur at any time, each of which doubles the search space.
// A grant has ended once a conflicting grant requested after it returns, or a response reports it
// gone. A later end has no effect and can be moved to that time. An end that cannot occur so
// early is dropped.
func boundEnds(steps []step) []step {
	var takes []int
	for i := range steps {
		if steps[i].kind == stepTake {
			takes = append(takes, i)
		}
	}
	slices.SortFunc(takes, func(a, b int) int { return cmp.Compare(steps[a].call, steps[b].call) })
	// firstRet[k] is the earliest return among takes[k:], for all and for writers.
	all, writers := make([]int64, len(takes)+1), make([]int64, len(takes)+1)
	all[len(takes)], writers[len(takes)] = never, never
	for k := len(takes) - 1; k >= 0; k-- {
		s := &steps[takes[k]]
		all[k], writers[k] = min(all[k+1], s.ret), writers[k+1]
		if s.mode == history.Exclusive {
			writers[k] = min(writers[k], s.ret)
		}
	}
	calls := make([]int64, len(takes))
	for k, i := range takes {
		calls[k] = steps[i].call
	}
	taken, gone := map[holderID]int64{}, map[holderID]int64{}
	for i := range steps {
		switch s := &steps[i]; s.kind {
		case stepTake, stepMaybeTake:
			taken[s.holder] = s.ret
		case stepGone:
			// A call invoked at the instant of the take may be linearized first, and then proves
			// nothing.
			if s.call > taken[s.holder] {
				gone[s.holder] = s.ret
			}
		}
	}
	kept := steps[:0]
	for _, s := range steps {
		if s.kind == stepEnd || s.kind == stepMaybeEnd {
			k := sort.Search(len(takes), func(k int) bool { return calls[k] > taken[s.holder] })
			if s.mode == history.Exclusive {
				s.ret = min(s.ret, all[k])
			} else {
				s.ret = min(s.ret, writers[k])
			}
			if at, ok := gone[s.holder]; ok {
				s.ret = min(s.ret, at)
			}
			if s.ret < s.call {
				continue
			}
		}
		kept = append(kept, s)
	}
	return kept
}

// operations converts steps for porcupine.
func operations(steps []step) []porcupine.Operation {
	ops := make([]porcupine.Operation, len(steps))
	for i := range steps {
		s := &steps[i]
		ops[i] = porcupine.Operation{ClientId: int(s.client), Input: s, Call: s.call, Return: s.ret}
	}
	return ops
}
