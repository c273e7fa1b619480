package linearizability

import (
	"cmp"
	"slices"
	"sort"

	"github.com/lockproof/lockproof/history"
)

// conflict is where and why a linearization could not be completed. It proves nothing: it tells
// porcupine where to search, and is used to explain a violation.
type conflict struct {
	kind        conflictKind
	at          int // position in holds
	blocker     int // position in holds of the blocking hold, or -1
	observation int // position in observed
}

type conflictKind uint8

const (
	noConflict conflictKind = iota
	// takenTooEarly means that the lock was granted before the blocker could have ended.
	takenTooEarly
	// tokenNotGreater means that the grant's token is not greater than the previous one.
	tokenNotGreater
	// endedTooEarly means that the lock reported the grant as ended before it could have ended,
	// or as held after it must have ended.
	endedTooEarly
	// wrongHolder means that a response reports a holder that cannot have held the lock.
	wrongHolder
)

// greedyOrder tries to schedule the holds in their given order and to explain each observation.
// It assumes that no indeterminate acquire took effect. A result of noConflict proves that the
// subhistory is linearizable.
func (l *linearizer) greedyOrder(sub *subhistory) conflict {
	if found := sub.schedule(); found.kind != noConflict {
		return found
	}
	if len(sub.observed) == 0 {
		return conflict{}
	}
	l.byClient(sub)
	moved := false
	for i := range sub.observed {
		switch l.place(sub, &sub.observed[i]) {
		case unexplained:
			return conflict{kind: wrongHolder, at: sub.lastTakenBy(sub.observed[i].hi), blocker: -1, observation: i}
		case explainedIfNarrowed:
			moved = true
		}
	}
	if !moved {
		return conflict{}
	}
	return sub.schedule()
}

// schedule assigns each hold the earliest times that its position allows: after the previous
// holds have taken the lock, and after those that exclude it have ended. For a fixed order, the
// earliest times are optimal.
func (sub *subhistory) schedule() conflict {
	var lastTake, freeOfAll, freeOfWriters int64
	byAll, byWriters, byTake := -1, -1, -1
	before := sub.before
	for i := range sub.holds {
		s := &sub.holds[i]
		free, blocker := freeOfWriters, byWriters
		if s.mode == history.Exclusive {
			free, blocker = freeOfAll, byAll
		}
		if lastTake > free {
			free, blocker = lastTake, byTake
		}
		s.take = max(s.takeLo, free)
		if s.take > s.takeHi {
			return conflict{kind: takenTooEarly, at: i, blocker: blocker}
		}
		if sub.tokens {
			var ok bool
			if before, ok = before.next(s.client, s.token, s.mode, s.reacquired); !ok {
				return conflict{kind: tokenNotGreater, at: i, blocker: i - 1}
			}
		}
		s.end = max(s.take, s.endLo)
		if s.end > s.gapLo && s.end < s.gapHi {
			s.end = s.gapHi
		}
		if s.end > s.endHi {
			return conflict{kind: endedTooEarly, at: i, blocker: -1}
		}
		lastTake, byTake = s.take, i
		if s.end > freeOfAll || byAll < 0 {
			freeOfAll, byAll = s.end, i
		}
		if s.mode == history.Exclusive && (s.end > freeOfWriters || byWriters < 0) {
			freeOfWriters, byWriters = s.end, i
		}
	}
	return conflict{}
}

// byClient lists the holds of each client in order. The lists share one array.
func (l *linearizer) byClient(sub *subhistory) {
	clients := int32(0)
	for i := range sub.holds {
		clients = max(clients, sub.holds[i].client+1)
	}
	l.starts = append(l.starts[:0], make([]int32, clients+1)...)
	for i := range sub.holds {
		l.starts[sub.holds[i].client+1]++
	}
	for c := range clients {
		l.starts[c+1] += l.starts[c]
	}
	l.next = append(l.next[:0], l.starts[:clients]...)
	if cap(l.ofClient) < len(sub.holds) {
		l.ofClient = make([]int32, len(sub.holds))
	}
	l.ofClient = l.ofClient[:len(sub.holds)]
	for i := range sub.holds {
		c := sub.holds[i].client
		l.ofClient[l.next[c]] = int32(i)
		l.next[c]++
	}
}

func (l *linearizer) holdsOf(client int32) []int32 {
	if int(client) >= len(l.starts)-1 {
		return nil
	}
	return l.ofClient[l.starts[client]:l.starts[client+1]]
}

type placement uint8

const (
	unexplained placement = iota
	// explainedAsIs means that a hold overlaps the observation wherever it is scheduled.
	explainedAsIs
	// explainedIfNarrowed means that a hold was narrowed to overlap it, so the holds must be
	// scheduled again.
	explainedIfNarrowed
)

// place finds a hold of the observed client that explains n. It prefers one that overlaps n
// wherever it is scheduled. Otherwise it narrows the latest one that may overlap, so that it is
// taken by hi and ends no earlier than lo.
func (l *linearizer) place(sub *subhistory, n *observation) placement {
	const lookBack = 16
	own := l.holdsOf(n.client)
	k := sort.Search(len(own), func(i int) bool { return sub.holds[own[i]].take > n.hi })
	candidate := int32(-1)
	for i := k - 1; i >= 0 && i >= k-lookBack; i-- {
		s := &sub.holds[own[i]]
		if s.takeHi <= n.hi && s.endLo >= n.lo {
			return explainedAsIs
		}
		if candidate < 0 && s.take <= n.hi && s.endHi >= n.lo && sub.mayLast(own[i], n.lo) {
			candidate = own[i]
		}
	}
	if candidate < 0 {
		return unexplained
	}
	s := &sub.holds[candidate]
	s.takeHi = min(s.takeHi, n.hi)
	s.endLo = max(s.endLo, n.lo)
	return explainedIfNarrowed
}

// mayLast reports whether a hold can last until the given time, that is, no conflicting hold was
// definitely taken earlier. It looks ahead a bounded number of holds.
func (sub *subhistory) mayLast(at int32, until int64) bool {
	const limit = 256
	s := &sub.holds[at]
	for k := at + 1; int(k) < len(sub.holds) && k <= at+limit && sub.holds[k].take <= until; k++ {
		if next := &sub.holds[k]; next.takeHi < until && (s.mode == history.Exclusive || next.mode == history.Exclusive) {
			return false
		}
	}
	return true
}

// lastTakenBy returns the last hold, in order, that was taken by the given time.
func (sub *subhistory) lastTakenBy(at int64) int {
	k := sort.Search(len(sub.holds), func(i int) bool { return sub.holds[i].take > at })
	return max(k-1, 0)
}

// insertSteps limits the holds and observations visited while inserting indeterminate acquires
// into one segment.
const insertSteps = 1 << 22

// orderWithIndeterminate is greedyOrder for indeterminate acquires that may have taken effect. It
// explains each observation that no grant explains by inserting such an acquire, and reports whether
// it found a linearization. It fails if one choice depends on another; orderSearch then tries all
// combinations.
func (l *linearizer) orderWithIndeterminate(sub *subhistory) bool {
	for choice := range 8 {
		if l.insertAll(sub, insertion{late: choice&1 != 0, first: choice&2 != 0, readers: choice&4 != 0}) {
			return true
		}
	}
	return false
}

// insertion says where an indeterminate acquire is inserted. The zero value chooses the earliest time
// at which it delays no other hold, if there is one.
type insertion struct {
	late  bool // it takes the lock only when it is observed, so it follows those observed earlier
	first bool // it precedes every hold that can be delayed, such as the grant of a long wait
	// readers prefers the client's shared acquires, which need no token of their own.
	readers bool
}

// insertAll is one try of orderWithIndeterminate.
func (l *linearizer) insertAll(sub *subhistory, how insertion) bool {
	trial := *sub
	trial.holds, trial.indeterminate = slices.Clone(sub.holds), slices.Clone(sub.indeterminate)
	if how.readers {
		slices.SortStableFunc(trial.indeterminate, func(a, b hold) int { return cmp.Compare(b.mode, a.mode) })
	}
	for steps := 0; steps <= insertSteps; steps += len(trial.holds) + len(trial.observed) {
		switch found := l.greedyOrder(&trial); {
		case found.kind == noConflict:
			return true
		case found.kind != wrongHolder || !trial.insertFor(&trial.observed[found.observation], how):
			return false
		}
	}
	return false
}

// insertFor turns an indeterminate acquire of the observed client into a hold that explains n. It
// reports whether there is one.
func (sub *subhistory) insertFor(n *observation, how insertion) bool {
	for _, delay := range []bool{how.first, true} {
		for k := range sub.indeterminate {
			m := sub.indeterminate[k]
			if m.client != n.client {
				continue
			}
			m.takeHi, m.endLo = min(m.takeHi, n.hi), max(m.endLo, n.lo)
			if how.late {
				m.takeLo = max(m.takeLo, min(m.takeHi, n.lo))
			}
			if at := sub.insertionPoint(&m, delay, how.late); at >= 0 {
				sub.holds = slices.Insert(sub.holds, at, m)
				sub.indeterminate = slices.Delete(sub.indeterminate, k, k+1)
				return true
			}
		}
	}
	return false
}

// insertionPoint returns the first position in the scheduled holds at which m fits, or -1.
// Conflicting holds may be delayed, as far as their intervals allow, only if delay is set. With late, m
// does not go right before an indeterminate acquire that was observed earlier.
func (sub *subhistory) insertionPoint(m *hold, delay, late bool) int {
	excludes := func(s *hold) bool { return m.mode == history.Exclusive || s.mode == history.Exclusive }
	earliest, next := m.takeLo, -1 // next is the first hold from a position on that m excludes
	for at := 0; at <= len(sub.holds) && earliest <= m.takeHi; at++ {
		if next < at {
			for next = at; next < len(sub.holds) && !excludes(&sub.holds[next]); next++ {
			}
		}
		by := never
		if next < len(sub.holds) {
			by = sub.holds[next].take
			if delay {
				by = sub.holds[next].takeHi
			}
		}
		inOrder := at == len(sub.holds) || earliest <= sub.holds[at].take || delay && earliest <= sub.holds[at].takeHi
		if late && at < len(sub.holds) && sub.holds[at].grant < 0 && sub.holds[at].takeLo <= m.takeLo {
			inOrder = false
		}
		if m.earliestEnd(earliest) <= by && inOrder && sub.tokensAllow(m, at) {
			return at
		}
		if at < len(sub.holds) {
			s := &sub.holds[at]
			earliest = max(earliest, s.take)
			if excludes(s) {
				earliest = max(earliest, s.end)
			}
		}
	}
	return -1
}

// tokensAllow reports whether the tokens of the holds leave room for m at the given position.
func (sub *subhistory) tokensAllow(m *hold, at int) bool {
	before, ok := sub.before, true
	for i := 0; sub.tokens && ok && i < len(sub.holds); i++ {
		if i == at {
			before, ok = before.next(m.client, m.token, m.mode, m.reacquired)
		}
		if s := &sub.holds[i]; ok {
			before, ok = before.next(s.client, s.token, s.mode, s.reacquired)
		}
	}
	return ok
}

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
	sub *subhistory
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
	o := orderSearch{sub: sub, conflictDepth: -1, maxSteps: orderSteps + stepsPerHold*len(sub.holds)}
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
		return conflict{kind: takenTooEarly, at: min(placed, len(o.sub.holds)-1), blocker: -1}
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
	sub := o.sub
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
	holds := o.sub.holds
	if o.sub.ordered {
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
	h := &o.sub.holds[i]
	free, by := s.freeFor(h.mode)
	take := max(h.takeLo, free)
	if take > h.takeHi {
		o.steps++
		o.recordConflict(placed, conflict{kind: takenTooEarly, at: int(i), blocker: int(by)})
		return
	}
	o.placeAt(s, i, placed, h, take)
	if o.sub.ties == nil {
		return
	}
	for _, end := range o.sub.ties[h.grant] {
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
	if o.sub.tokens {
		var ok bool
		if t, ok = s.tokens.next(h.client, h.token, h.mode, h.reacquired); !ok {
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
	n.markPlaced(i, len(o.sub.holds))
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
		end = later.earliestEnd(take)
		if end > min(h.endHi, limit) {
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
	for i := s.first; int(i) < len(o.sub.holds); i++ {
		if !slices.Contains(s.ahead, i) && (mode == history.Exclusive || o.sub.holds[i].mode == history.Exclusive) {
			return o.sub.holds[i].takeHi // holds are in order of return if ahead is in use
		}
	}
	return never
}

// insertIndeterminate adds the prefixes in which one or more indeterminate acquires come next.
func (o *orderSearch) insertIndeterminate(placed int) {
	if len(o.sub.indeterminate) == 0 {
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
		m := &o.sub.indeterminate[at]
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
		if o.sub.tokens {
			var ok bool
			if n.tokens, ok = s.tokens.next(m.client, 0, m.mode, false); !ok || !o.tokenFits(&n) {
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
	if !o.sub.ordered || int(s.first) >= len(o.sub.holds) {
		return true
	}
	h := &o.sub.holds[s.first]
	_, ok := s.tokens.next(h.client, h.token, h.mode, h.reacquired)
	return ok
}

// dropExpired removes the indeterminate acquires that can no longer take effect.
func (o *orderSearch) dropExpired(used []int32, now int64) []int32 {
	gone := func(at int32) bool { return o.sub.indeterminate[at].takeHi < now }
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
	at := max(0, min(int(s.first), len(o.sub.holds))-1)
	return conflict{kind: wrongHolder, at: at, blocker: -1, observation: int(o.observed[slot][s.explained[slot]].attempt)}
}

// prefix summarizes a partial linearization: the state that the remaining holds depend on.
type prefix struct {
	last, freeOfAll, freeOfWriters int64
	byLast, byAll, byWriters       int32 // positions in holds, -1 for none
	tokens                         tokenState
	first                          int32   // the first hold that is not placed
	ahead                          []int32 // later holds that are placed, ascending
	explained                      []int32 // number of observations explained, by slot
	used                           []int32 // indeterminate acquires, ascending
}

// keep adds n to a frontier unless a prefix there dominates it. In the next frontier it also
// removes those that n dominates.
func (o *orderSearch) keep(frontier *[]prefix, n prefix) {
	o.steps += len(*frontier)
	for k := range *frontier {
		if o.dominates(&(*frontier)[k], &n) {
			return
		}
	}
	if frontier == &o.next {
		*frontier = slices.DeleteFunc(*frontier, func(s prefix) bool { return o.dominates(&n, &s) })
	}
	if len(*frontier) < maxFrontier {
		*frontier = append(*frontier, n)
	}
}

// dominates reports whether every completion of b also completes a.
func (o *orderSearch) dominates(a, b *prefix) bool {
	if a.last > b.last || a.freeOfAll > b.freeOfAll || a.freeOfWriters > b.freeOfWriters ||
		a.tokens.any > b.tokens.any || a.tokens.exclusive > b.tokens.exclusive ||
		a.tokens.exclusive == b.tokens.exclusive && a.tokens.writer != b.tokens.writer ||
		a.first != b.first || !slices.Equal(a.ahead, b.ahead) {
		return false
	}
	for slot := range a.explained {
		if a.explained[slot] < b.explained[slot] {
			return false
		}
	}
	for _, at := range a.used {
		if _, also := slices.BinarySearch(b.used, at); !also && o.sub.indeterminate[at].takeHi >= b.last {
			return false
		}
	}
	return true
}

// freeFor returns the time from which a hold of the given mode can take the lock, and the hold
// that blocks it until then.
func (s *prefix) freeFor(mode history.Mode) (int64, int32) {
	free, by := s.freeOfWriters, s.byWriters
	if mode == history.Exclusive {
		free, by = s.freeOfAll, s.byAll
	}
	if s.last > free {
		return s.last, s.byLast
	}
	return free, by
}

// markPlaced marks hold i as placed.
func (s *prefix) markPlaced(i int32, holds int) {
	if i != s.first {
		k, _ := slices.BinarySearch(s.ahead, i)
		s.ahead = slices.Insert(slices.Clone(s.ahead), k, i)
		return
	}
	s.first++
	for len(s.ahead) > 0 && s.ahead[0] == s.first {
		s.first++
		s.ahead = s.ahead[1:]
	}
	if int(s.first) == holds {
		s.ahead = nil
	}
}

// setEnd records when the last placed hold ends.
func (s *prefix) setEnd(mode history.Mode, end int64) {
	if end > s.freeOfAll || s.byAll < 0 {
		s.freeOfAll, s.byAll = max(s.freeOfAll, end), s.byLast
	}
	if mode == history.Exclusive && (end > s.freeOfWriters || s.byWriters < 0) {
		s.freeOfWriters, s.byWriters = max(s.freeOfWriters, end), s.byLast
	}
}
