package linearizability

import (
	"cmp"
	"slices"
)

// pruneUnderWay removes the answers that name a client whose own acquire was under way
// at the time. Such an acquire may have taken the lock without knowing it, because the
// reply was lost, and have gone on trying after that lease expired. So its own outcome
// says nothing about what it held in between. If it never got an answer, it is an
// indeterminate acquire.
//
//	c1  |--acquire-----(taken, reply lost)-----(expired)------ok--|
//	c2                     |-acquire: fail, c1 has it-|
func (part *lockPart) pruneUnderWay(x *index, l *lockIndex) {
	if len(part.named) == 0 {
		return
	}
	type acquire struct {
		client    int32
		call, ret int64
	}
	all := make([]acquire, 0, len(l.grants)+len(l.tries))
	for _, at := range l.grants {
		g := &x.grants[at]
		all = append(all, acquire{g.client, g.invoke, g.ok})
	}
	for i := range l.tries {
		t := &l.tries[i]
		if t.inspect {
			continue
		}
		all = append(all, acquire{t.client, t.call, t.answered})
	}
	slices.SortFunc(all, func(a, b acquire) int { return cmp.Compare(b.ret, a.ret) })
	slices.SortFunc(part.named, func(a, b naming) int { return cmp.Compare(b.lo, a.lo) })
	// asked is, for each client, the first invoke of its acquires that end at lo or
	// later: if that is no later than hi, one of them was under way.
	asked := map[int32]int64{}
	k := 0
	kept := part.named[:0]
	for _, n := range part.named {
		for ; k < len(all) && all[k].ret >= n.lo; k++ {
			if call, ok := asked[all[k].client]; !ok || all[k].call < call {
				asked[all[k].client] = all[k].call
			}
		}
		if call, ok := asked[n.client]; !ok || call > n.hi {
			kept = append(kept, n)
		}
	}
	x.tally[exemptMayBeHeld] += len(part.named) - len(kept)
	part.named = kept
	slices.SortFunc(part.named, func(a, b naming) int { return cmp.Compare(a.at, b.at) })
}

// pruneExplained removes the answers that every order explains, because a grant of the
// named client has taken the lock by then in each order and cannot have ended before.
func (part *lockPart) pruneExplained() {
	if len(part.named) == 0 {
		return
	}
	taken := make([]int32, len(part.holds))
	for i := range taken {
		taken[i] = int32(i)
	}
	slices.SortFunc(taken, func(a, b int32) int { return cmp.Compare(part.holds[a].takeHi, part.holds[b].takeHi) })
	slices.SortFunc(part.named, func(a, b naming) int { return cmp.Compare(a.hi, b.hi) })
	lasts := map[int32]int64{} // for each client, the earliest end of its grants taken by hi
	k := 0
	kept := part.named[:0]
	for _, n := range part.named {
		for ; k < len(taken) && part.holds[taken[k]].takeHi <= n.hi; k++ {
			s := &part.holds[taken[k]]
			if end, ok := lasts[s.client]; !ok || end < s.endLo {
				lasts[s.client] = s.endLo
			}
		}
		if end, ok := lasts[n.client]; !ok || end < n.lo {
			kept = append(kept, n)
		}
	}
	part.named = kept
	slices.SortFunc(part.named, func(a, b naming) int { return cmp.Compare(a.at, b.at) })
}

// pruneIndeterminate removes the indeterminate acquires that explain no answer. One that
// took the lock only excludes other grants, unless an answer names its client, and it
// need not have taken the lock after the last such answer.
func (part *lockPart) pruneIndeterminate() {
	if len(part.indeterminate) == 0 {
		return
	}
	part.lastNamed = part.lastNamed[:0]
	for i := range part.named {
		n := &part.named[i]
		for len(part.lastNamed) <= int(n.client) {
			part.lastNamed = append(part.lastNamed, unset)
		}
		part.lastNamed[n.client] = max(part.lastNamed[n.client], n.hi)
	}
	part.indeterminate = slices.DeleteFunc(part.indeterminate, func(m hold) bool {
		return int(m.client) >= len(part.lastNamed) || part.lastNamed[m.client] < m.takeLo
	})
	for i := range part.indeterminate {
		m := &part.indeterminate[i]
		m.takeHi = min(m.takeHi, part.lastNamed[m.client])
	}
}
