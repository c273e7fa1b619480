package linearizability

import (
	"cmp"
	"slices"
)

// pruneInFlight removes the observations of a client whose own acquire was in flight at the time.
// That acquire may have taken the lock without knowing, because the response was lost, and kept
// retrying after the lease expired. Its final outcome therefore says nothing about what it held
// in between. If it never returned, it is an indeterminate acquire.
//
//	c1  |--acquire-----(taken, reply lost)-----(expired)------ok--|
//	c2                     |-acquire: fail, c1 has it-|
func (sub *subhistory) pruneInFlight(x *index, l *lockIndex) {
	if len(sub.observed) == 0 {
		return
	}
	type acquire struct {
		client    int32
		call, ret int64
	}
	all := make([]acquire, 0, len(l.grants)+len(l.attempts))
	for _, at := range l.grants {
		g := &x.grants[at]
		all = append(all, acquire{g.client, g.invoke, g.ok})
	}
	for i := range l.attempts {
		t := &l.attempts[i]
		if t.inspect {
			continue
		}
		all = append(all, acquire{t.client, t.call, t.finished})
	}
	slices.SortFunc(all, func(a, b acquire) int { return cmp.Compare(b.ret, a.ret) })
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(b.lo, a.lo) })
	// asked is, per client, the earliest invoke among its acquires that end at or after lo. If
	// that is at most hi, one of them was in flight.
	asked := map[int32]int64{}
	k := 0
	kept := sub.observed[:0]
	for _, n := range sub.observed {
		for ; k < len(all) && all[k].ret >= n.lo; k++ {
			if call, ok := asked[all[k].client]; !ok || all[k].call < call {
				asked[all[k].client] = all[k].call
			}
		}
		if call, ok := asked[n.client]; !ok || call > n.hi {
			kept = append(kept, n)
		}
	}
	x.tally[exemptMayBeHeld] += len(sub.observed) - len(kept)
	sub.observed = kept
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(a.attempt, b.attempt) })
}

// pruneExplained removes the observations that hold in every linearization, because a grant of
// the observed client has taken the lock by then and cannot have ended yet.
func (sub *subhistory) pruneExplained() {
	if len(sub.observed) == 0 {
		return
	}
	taken := make([]int32, len(sub.holds))
	for i := range taken {
		taken[i] = int32(i)
	}
	slices.SortFunc(taken, func(a, b int32) int { return cmp.Compare(sub.holds[a].takeHi, sub.holds[b].takeHi) })
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(a.hi, b.hi) })
	lasts := map[int32]int64{} // for each client, the earliest end of its grants taken by hi
	k := 0
	kept := sub.observed[:0]
	for _, n := range sub.observed {
		for ; k < len(taken) && sub.holds[taken[k]].takeHi <= n.hi; k++ {
			s := &sub.holds[taken[k]]
			if end, ok := lasts[s.client]; !ok || end < s.endLo {
				lasts[s.client] = s.endLo
			}
		}
		if end, ok := lasts[n.client]; !ok || end < n.lo {
			kept = append(kept, n)
		}
	}
	sub.observed = kept
	slices.SortFunc(sub.observed, func(a, b observation) int { return cmp.Compare(a.attempt, b.attempt) })
}

// pruneIndeterminate removes the indeterminate acquires that explain no observation. Unless its
// client is observed, one that took effect can only block other grants, and it need not take
// effect after the last such observation.
func (sub *subhistory) pruneIndeterminate() {
	if len(sub.indeterminate) == 0 {
		return
	}
	sub.lastObserved = sub.lastObserved[:0]
	for i := range sub.observed {
		n := &sub.observed[i]
		for len(sub.lastObserved) <= int(n.client) {
			sub.lastObserved = append(sub.lastObserved, unset)
		}
		sub.lastObserved[n.client] = max(sub.lastObserved[n.client], n.hi)
	}
	sub.indeterminate = slices.DeleteFunc(sub.indeterminate, func(m hold) bool {
		return int(m.client) >= len(sub.lastObserved) || sub.lastObserved[m.client] < m.takeLo
	})
	for i := range sub.indeterminate {
		m := &sub.indeterminate[i]
		m.takeHi = min(m.takeHi, sub.lastObserved[m.client])
	}
}
