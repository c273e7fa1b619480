package linearizability

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
)

// orderSearch is a breadth-first search for a linearization, one hold at a time. Its frontier
// holds every prefix that can still be completed. Of two prefixes with the same holds, one that
// is at least as good in every respect dominates the other, which is dropped. The frontier
// therefore stays small and does not grow with the history.
//
// The search chooses how long a hold lasts, if its client is observed; which indeterminate
// acquires took effect, and before which hold; and which hold is next, if tokens do not decide
// that. Everything else happens as early as possible, since a later time never helps.
//
// Frontier size and steps are bounded. Finding a linearization is a proof. Finding none is not,
// because the search relies on the derived intervals of holds, so porcupine decides then.
type orderSearch struct {
	part *subhistory
	// Per slot, observed lists a client's observations, ascending in lo and hi, and indeterminate
	// its indeterminate acquires by takeHi.
	observed      [][]observation
	indeterminate [][]int32
	slots         map[int32]int32 // the slot of each observed client
	// Suffix minimums over the holds: firstTake of takeHi, firstWrite of the takeHi of writers,
	// and nextCall of takeLo.
	firstTake, firstWrite, nextCall []int64

	frontier, next  []prefix
	steps, maxSteps int
	conflict        conflict
	conflictDepth   int // how many holds had been placed when the conflict was found
}

// The limits of an orderSearch: the frontier size, and the steps per segment plus those per hold.
const (
	maxFrontier  = 512
	orderSteps   = 1 << 21
	stepsPerHold = 64
)

// order searches for a linearization. It returns noConflict or where the search failed, and the
// number of steps taken.
func (sub *subhistory) order() (conflict, int) {
	o := orderSearch{part: sub, conflictDepth: -1, maxSteps: orderSteps + stepsPerHold*len(sub.holds)}
	o.prepare()
	o.frontier = append(o.frontier, prefix{tokens: sub.before, byLast: -1, byAll: -1, byWriters: -1,
		explained: make([]int32, len(o.observed))})
	for placed := range sub.holds {
		o.insertIndeterminate(placed)
		o.next = o.next[:0]
		for k := range o.frontier {
			o.placeNext(&o.frontier[k], placed)
		}
		o.frontier, o.next = o.next, o.frontier
		if len(o.frontier) == 0 || o.steps > o.maxSteps {
			return o.failure(placed), o.steps
		}
	}
	o.insertIndeterminate(len(sub.holds))
	for k := range o.frontier {
		slot := o.unexplainedSlot(&o.frontier[k])
		if slot < 0 {
			return conflict{}, o.steps
		}
		o.recordConflict(len(sub.holds), o.observationConflict(&o.frontier[k], slot))
	}
	return o.failure(len(sub.holds)), o.steps
}

// failure returns the recorded conflict, or else one at the position where the search gave up.
func (o *orderSearch) failure(placed int) conflict {
	if o.conflictDepth < 0 {
		return conflict{kind: takenTooEarly, at: min(placed, len(o.part.holds)-1), blocker: -1}
	}
	return o.conflict
}

// recordConflict keeps the first conflict of the longest prefix.
func (o *orderSearch) recordConflict(placed int, found conflict) {
	if placed > o.conflictDepth {
		o.conflictDepth, o.conflict = placed, found
	}
}

func (o *orderSearch) prepare() {
	sub := o.part
	o.slots = map[int32]int32{}
	for i := range sub.observed {
		n := sub.observed[i]
		n.attempt = int32(i) // reused for its position in the subhistory
		slot, ok := o.slots[n.client]
		if !ok {
			slot = int32(len(o.observed))
			o.slots[n.client] = slot
			o.observed, o.indeterminate = append(o.observed, nil), append(o.indeterminate, nil)
		}
		o.observed[slot] = append(o.observed[slot], n)
	}
	for slot, list := range o.observed {
		slices.SortStableFunc(list, func(a, b observation) int { return cmp.Or(cmp.Compare(a.lo, b.lo), cmp.Compare(b.hi, a.hi)) })
		o.observed[slot] = narrowest(list)
	}
	for i := range sub.indeterminate {
		if slot, ok := o.slots[sub.indeterminate[i].client]; ok {
			o.indeterminate[slot] = append(o.indeterminate[slot], int32(i))
		}
	}
	for _, list := range o.indeterminate {
		slices.SortStableFunc(list, func(a, b int32) int { return cmp.Compare(sub.indeterminate[a].takeHi, sub.indeterminate[b].takeHi) })
	}
	n := len(sub.holds)
	all := slices.Repeat([]int64{never}, 3*(n+1))
	o.firstTake, o.firstWrite, o.nextCall = all[:n+1], all[n+1:2*(n+1)], all[2*(n+1):]
	for i := n - 1; i >= 0; i-- {
		s := &sub.holds[i]
		o.firstTake[i], o.firstWrite[i] = min(o.firstTake[i+1], s.takeHi), o.firstWrite[i+1]
		if s.mode == history.Exclusive {
			o.firstWrite[i] = min(o.firstWrite[i], s.takeHi)
		}
		o.nextCall[i] = min(o.nextCall[i+1], s.takeLo)
	}
}

// narrowest removes each interval that contains another, since whatever explains the inner one
// explains both. The rest ascend in lo and hi.
func narrowest(list []observation) []observation {
	kept := list[:0]
	for _, n := range list {
		for len(kept) > 0 && kept[len(kept)-1].hi >= n.hi {
			kept = kept[:len(kept)-1]
		}
		kept = append(kept, n)
	}
	return kept
}

// placeNext extends s by one hold in every way that may lead to a linearization. If the tokens
// fix the order, only the next hold is tried.
func (o *orderSearch) placeNext(s *prefix, placed int) {
	holds := o.part.holds
	if o.part.ordered {
		o.place(s, s.first, placed)
		return
	}
	// A hold placed before the first unplaced one must be invoked before that one returns.
	by := holds[s.first].takeHi
	for i := s.first; int(i) < len(holds) && o.nextCall[i] <= by; i++ {
		if holds[i].takeLo <= by && !slices.Contains(s.ahead, i) {
			o.place(s, i, placed)
		}
	}
}

// place puts hold i next, as early as possible, and if it has ties also as late as
// possible.
func (o *orderSearch) place(s *prefix, i int32, placed int) {
	h := &o.part.holds[i]
	free, by := s.freeFor(h.mode)
	take := max(h.takeLo, free)
	if take > h.takeHi {
		o.steps++
		o.recordConflict(placed, conflict{kind: takenTooEarly, at: int(i), blocker: int(by)})
		return
	}
	o.placeAt(s, i, placed, h, take)
	if o.part.ties == nil {
		return
	}
	for _, end := range o.part.ties[h.grant] {
		tied := *h
		tied.endLo, tied.endHi = end.lo, end.hi
		o.placeAt(s, i, placed, &tied, h.takeHi)
	}
}

// placeAt appends hold i, taking the lock at the given time. It ends as early as possible and, in
// additional prefixes, late enough to explain more observations.
func (o *orderSearch) placeAt(s *prefix, i int32, placed int, h *hold, take int64) {
	o.steps++
	t := s.tokens
	if o.part.tokens {
		var ok bool
		if t, ok = s.tokens.next(h.token, h.mode, h.reacquired); !ok {
			o.recordConflict(placed, conflict{kind: tokenNotGreater, at: int(i), blocker: int(s.byLast)})
			return
		}
	}
	end := h.earliestEnd(take)
	if end > h.endHi {
		o.recordConflict(placed, conflict{kind: endedTooEarly, at: int(i), blocker: -1})
		return
	}
	n := *s
	n.tokens = t
	n.markPlaced(i, len(o.part.holds))
	n.last, n.byLast = take, i
	if slot := o.missedSlot(&n); slot >= 0 {
		o.recordConflict(placed, o.observationConflict(&n, slot))
		return
	}
	n.used = o.dropExpired(n.used, take)
	slot, isObserved := o.slots[h.client]
	if !isObserved {
		n.setEnd(h.mode, end)
		o.keep(&o.next, n)
		return
	}
	o.explain(n, slot, h, take, end, o.latestEnd(&n, h.mode), &o.next)
}

// earliestEnd returns the earliest end of a hold that took the lock at the given time.
func (h *hold) earliestEnd(take int64) int64 {
	end := max(take, h.endLo)
	if end > h.gapLo && end < h.gapHi {
		return h.gapHi
	}
	return end
}

// explain adds n to a frontier with h ending at end, and again for each later end, up to limit,
// that explains more observations of the slot's client. The candidates follow the observations
// already explained, and end no earlier than take.
func (o *orderSearch) explain(n prefix, slot int32, h *hold, take, end, limit int64, to *[]prefix) {
	list := o.observed[slot]
	before := n.explained[slot]
	explained := before
	for int(explained) < len(list) && list[explained].lo <= end {
		explained++
	}
	for {
		// An indeterminate acquire that explains nothing need not have taken the lock.
		if h.grant >= 0 || explained > before {
			v := n
			if explained > before {
				v.explained = slices.Clone(n.explained)
				v.explained[slot] = explained
			}
			v.setEnd(h.mode, end)
			o.keep(to, v)
		}
		if int(explained) >= len(list) || o.steps > o.maxSteps {
			return
		}
		o.steps++
		later := *h
		later.endLo = max(h.endLo, list[explained].lo)
		if end = later.earliestEnd(take); end > min(h.endHi, limit) {
			return
		}
		for int(explained) < len(list) && list[explained].lo <= end {
			explained++
		}
	}
}

// latestEnd returns the time by which a hold of this mode that was just placed must have
// ended so that the remaining holds can follow.
func (o *orderSearch) latestEnd(s *prefix, mode history.Mode) int64 {
	by := o.firstWrite
	if mode == history.Exclusive {
		by = o.firstTake
	}
	if len(s.ahead) == 0 {
		return by[s.first]
	}
	// Some holds after the first are already placed: their times are no bound.
	for i := s.first; int(i) < len(o.part.holds); i++ {
		if !slices.Contains(s.ahead, i) && (mode == history.Exclusive || o.part.holds[i].mode == history.Exclusive) {
			return o.part.holds[i].takeHi // holds are in order of return if ahead is in use
		}
	}
	return never
}

// insertIndeterminate adds the prefixes in which one or more indeterminate acquires come next.
func (o *orderSearch) insertIndeterminate(placed int) {
	if len(o.part.indeterminate) == 0 {
		return
	}
	for k := 0; k < len(o.frontier); k++ {
		s := o.frontier[k]
		for slot, list := range o.observed {
			if explained := s.explained[slot]; int(explained) < len(list) {
				o.insertForSlot(&s, int32(slot), list[explained].hi)
			}
		}
		if o.steps > o.maxSteps {
			return
		}
	}
}

// insertForSlot adds the prefixes in which an indeterminate acquire of one client comes next and
// explains at least its next observation, which ends at by. Of several that could take the lock
// now, it is enough to try the one with the earliest deadline.
func (o *orderSearch) insertForSlot(s *prefix, slot int32, by int64) {
	var urgent [2]bool // by mode
	for _, at := range o.indeterminate[slot] {
		m := &o.part.indeterminate[at]
		free, _ := s.freeFor(m.mode)
		take := max(m.takeLo, free)
		if urgent[m.mode] && m.takeLo <= free || take > min(m.takeHi, by, o.firstTake[s.first]) {
			continue
		}
		if _, used := slices.BinarySearch(s.used, at); used {
			continue
		}
		urgent[m.mode] = urgent[m.mode] || m.takeLo <= free
		o.steps++
		n := *s
		if o.part.tokens {
			var ok bool
			if n.tokens, ok = s.tokens.next(0, m.mode, false); !ok || !o.tokenFits(&n) {
				continue
			}
		}
		n.last = take
		if o.missedSlot(&n) >= 0 {
			continue
		}
		n.used = o.dropExpired(s.used, take)
		k, _ := slices.BinarySearch(n.used, at)
		n.used = slices.Insert(slices.Clone(n.used), k, at)
		o.explain(n, slot, m, take, take, o.latestEnd(&n, m.mode), &o.frontier)
	}
}

// tokenFits reports whether the next hold's token is still possible.
func (o *orderSearch) tokenFits(s *prefix) bool {
	if !o.part.ordered || int(s.first) >= len(o.part.holds) {
		return true
	}
	h := &o.part.holds[s.first]
	_, ok := s.tokens.next(h.token, h.mode, h.reacquired)
	return ok
}

// dropExpired removes the indeterminate acquires that can no longer take effect.
func (o *orderSearch) dropExpired(used []int32, now int64) []int32 {
	gone := func(at int32) bool { return o.part.indeterminate[at].takeHi < now }
	if !slices.ContainsFunc(used, gone) {
		return used
	}
	return slices.DeleteFunc(slices.Clone(used), gone)
}

// missedSlot returns a slot with an observation that can no longer be explained, because the last
// hold took the lock after it, or -1.
func (o *orderSearch) missedSlot(s *prefix) int32 {
	for slot, list := range o.observed {
		if explained := s.explained[slot]; int(explained) < len(list) && list[explained].hi < s.last {
			return int32(slot)
		}
	}
	return -1
}

func (o *orderSearch) unexplainedSlot(s *prefix) int32 {
	for slot, list := range o.observed {
		if int(s.explained[slot]) < len(list) {
			return int32(slot)
		}
	}
	return -1
}

func (o *orderSearch) observationConflict(s *prefix, slot int32) conflict {
	at := max(0, min(int(s.first), len(o.part.holds))-1)
	return conflict{kind: wrongHolder, at: at, blocker: -1, observation: int(o.observed[slot][s.explained[slot]].attempt)}
}
