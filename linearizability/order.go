package linearizability

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
)

// ordering looks for an order of a part's answers, one hold after the other. It keeps
// every partial order (a sketch) that can still be completed. Of two sketches that placed
// the same holds, one that is at least as good in every respect makes the other
// redundant. So few are left, and their number does not grow with the history.
//
// The choices are: how long a hold lasts, if answers name its client; which
// indeterminate acquires took the lock, and before which hold; and, where tokens do not
// decide it, which hold is next. Everything else happens as early as possible, because
// coming later never helps.
//
// Sketches and steps are limited. Finding an order is a proof. Finding none is not,
// because the search relies on the derived intervals of holds: porcupine decides then.
type ordering struct {
	part *lockPart
	// named are the answers that name a client, by client, with lo and hi rising;
	// indeterminate are its indeterminate acquires, by takeHi.
	named         [][]naming
	indeterminate [][]int32
	slots         map[int32]int32 // of clients that are named
	// For the holds from a position on: firstTake is the earliest takeHi, firstWrite that
	// of writers, nextCall the earliest takeLo.
	firstTake, firstWrite, nextCall []int64

	front, next []sketch
	steps, most int
	conflict    conflict
	blamed      int // how many holds had been placed when the conflict was found
}

// The limits of an ordering: sketches kept at a time, and steps for each piece, with
// more for each of its holds.
const (
	maxSketches   = 512
	orderSteps    = 1 << 21
	stepsEachHold = 64
)

// order returns where an order could not be completed, or noConflict if one was found,
// and the number of steps it took.
func (part *lockPart) order() (conflict, int) {
	o := ordering{part: part, blamed: -1, most: orderSteps + stepsEachHold*len(part.holds)}
	o.prepare()
	o.front = append(o.front, sketch{tokens: part.before, byLast: -1, byAll: -1, byWriters: -1,
		told: make([]int32, len(o.named))})
	for placed := range part.holds {
		o.insertIndeterminate(placed)
		o.next = o.next[:0]
		for k := range o.front {
			o.placeNext(&o.front[k], placed)
		}
		o.front, o.next = o.next, o.front
		if len(o.front) == 0 || o.steps > o.most {
			return o.failed(placed), o.steps
		}
	}
	o.insertIndeterminate(len(part.holds))
	for k := range o.front {
		slot := o.unexplained(&o.front[k])
		if slot < 0 {
			return conflict{}, o.steps
		}
		o.blame(len(part.holds), o.namingConflict(&o.front[k], slot))
	}
	return o.failed(len(part.holds)), o.steps
}

// failed returns the conflict found last, or one at the place where the search gave up.
func (o *ordering) failed(placed int) conflict {
	if o.blamed < 0 {
		return conflict{why: takenTooEarly, at: min(placed, len(o.part.holds)-1), blocker: -1}
	}
	return o.conflict
}

// blame keeps the conflict of the sketch that got furthest, and of several the first.
func (o *ordering) blame(placed int, found conflict) {
	if placed > o.blamed {
		o.blamed, o.conflict = placed, found
	}
}

func (o *ordering) prepare() {
	part := o.part
	o.slots = map[int32]int32{}
	for i := range part.named {
		n := part.named[i]
		n.at = int32(i) // here its position in the part
		slot, ok := o.slots[n.client]
		if !ok {
			slot = int32(len(o.named))
			o.slots[n.client] = slot
			o.named, o.indeterminate = append(o.named, nil), append(o.indeterminate, nil)
		}
		o.named[slot] = append(o.named[slot], n)
	}
	for slot, list := range o.named {
		slices.SortStableFunc(list, func(a, b naming) int { return cmp.Or(cmp.Compare(a.lo, b.lo), cmp.Compare(b.hi, a.hi)) })
		o.named[slot] = narrowest(list)
	}
	for i := range part.indeterminate {
		if slot, ok := o.slots[part.indeterminate[i].client]; ok {
			o.indeterminate[slot] = append(o.indeterminate[slot], int32(i))
		}
	}
	for _, list := range o.indeterminate {
		slices.SortStableFunc(list, func(a, b int32) int { return cmp.Compare(part.indeterminate[a].takeHi, part.indeterminate[b].takeHi) })
	}
	n := len(part.holds)
	all := slices.Repeat([]int64{never}, 3*(n+1))
	o.firstTake, o.firstWrite, o.nextCall = all[:n+1], all[n+1:2*(n+1)], all[2*(n+1):]
	for i := n - 1; i >= 0; i-- {
		s := &part.holds[i]
		o.firstTake[i], o.firstWrite[i] = min(o.firstTake[i+1], s.takeHi), o.firstWrite[i+1]
		if s.mode == history.Exclusive {
			o.firstWrite[i] = min(o.firstWrite[i], s.takeHi)
		}
		o.nextCall[i] = min(o.nextCall[i+1], s.takeLo)
	}
}

// narrowest removes each interval that contains another one: whatever explains the
// inner one explains both. The remaining ones rise in lo and in hi.
func narrowest(list []naming) []naming {
	kept := list[:0]
	for _, n := range list {
		for len(kept) > 0 && kept[len(kept)-1].hi >= n.hi {
			kept = kept[:len(kept)-1]
		}
		kept = append(kept, n)
	}
	return kept
}

// placeNext extends s by one more hold, in every way that may lead to an order. If the
// tokens allow only one order, that is the next hold.
func (o *ordering) placeNext(s *sketch, placed int) {
	holds := o.part.holds
	if o.part.ordered {
		o.place(s, s.first, placed)
		return
	}
	// A hold placed before the first one must be able to precede its answer.
	by := holds[s.first].takeHi
	for i := s.first; int(i) < len(holds) && o.nextCall[i] <= by; i++ {
		if holds[i].takeLo <= by && !slices.Contains(s.ahead, i) {
			o.place(s, i, placed)
		}
	}
}

// place puts hold i next, as early as possible, and if it has ties also as late as
// possible.
func (o *ordering) place(s *sketch, i int32, placed int) {
	h := &o.part.holds[i]
	free, by := s.freeFor(h.mode)
	take := max(h.takeLo, free)
	if take > h.takeHi {
		o.steps++
		o.blame(placed, conflict{why: takenTooEarly, at: int(i), blocker: int(by)})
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

// placeAt puts hold i next, taking the lock at the given time. It ends as early as
// possible and, in further sketches, late enough to explain more answers.
func (o *ordering) placeAt(s *sketch, i int32, placed int, h *hold, take int64) {
	o.steps++
	t := s.tokens
	if o.part.tokens {
		var ok bool
		if t, ok = s.tokens.next(h.token, h.mode, h.again); !ok {
			o.blame(placed, conflict{why: tokenNotAbove, at: int(i), blocker: int(s.byLast)})
			return
		}
	}
	end := h.leave(take)
	if end > h.endHi {
		o.blame(placed, conflict{why: endedTooEarly, at: int(i), blocker: -1})
		return
	}
	n := *s
	n.tokens = t
	n.placed(i, len(o.part.holds))
	n.last, n.byLast = take, i
	if slot := o.tooLate(&n); slot >= 0 {
		o.blame(placed, o.namingConflict(&n, slot))
		return
	}
	n.used = o.stillOf(n.used, take)
	slot, isNamed := o.slots[h.client]
	if !isNamed {
		n.ended(h.mode, end)
		o.keep(&o.next, n)
		return
	}
	o.explain(n, slot, h, take, end, o.latestEnd(&n, h.mode), &o.next)
}

// leave returns the earliest end of a hold that took the lock at the given time.
func (h *hold) leave(take int64) int64 {
	end := max(take, h.endLo)
	if end > h.gapLo && end < h.gapHi {
		return h.gapHi
	}
	return end
}

// explain keeps n with a hold of slot's client that ends at end, and with each later
// end, up to most, that explains more answers. The candidates begin after the answers
// already explained, and end no earlier than take.
func (o *ordering) explain(n sketch, slot int32, h *hold, take, end, most int64, to *[]sketch) {
	list := o.named[slot]
	before := n.told[slot]
	told := before
	for int(told) < len(list) && list[told].lo <= end {
		told++
	}
	for {
		// An indeterminate acquire that explains nothing need not have taken the lock.
		if h.grant >= 0 || told > before {
			v := n
			if told > before {
				v.told = slices.Clone(n.told)
				v.told[slot] = told
			}
			v.ended(h.mode, end)
			o.keep(to, v)
		}
		if int(told) >= len(list) || o.steps > o.most {
			return
		}
		o.steps++
		later := *h
		later.endLo = max(h.endLo, list[told].lo)
		if end = later.leave(take); end > min(h.endHi, most) {
			return
		}
		for int(told) < len(list) && list[told].lo <= end {
			told++
		}
	}
}

// latestEnd returns the time by which a hold of this mode that was just placed must have
// ended so that the remaining holds can follow.
func (o *ordering) latestEnd(s *sketch, mode history.Mode) int64 {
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
			return o.part.holds[i].takeHi // answers are in order where ahead is in use
		}
	}
	return never
}

// insertIndeterminate adds the sketches in which indeterminate acquires come next,
// including several in a row.
func (o *ordering) insertIndeterminate(placed int) {
	if len(o.part.indeterminate) == 0 {
		return
	}
	for k := 0; k < len(o.front); k++ {
		s := o.front[k]
		for slot, list := range o.named {
			if told := s.told[slot]; int(told) < len(list) {
				o.insertOf(&s, int32(slot), list[told].hi)
			}
		}
		if o.steps > o.most {
			return
		}
	}
}

// insertOf adds the sketches in which an indeterminate acquire of one client comes next
// and explains at least the client's next answer, which was given by the time by. Of
// several that could take the lock now, trying the most urgent one is enough.
func (o *ordering) insertOf(s *sketch, slot int32, by int64) {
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
			if n.tokens, ok = s.tokens.next(0, m.mode, false); !ok || !o.roomFor(&n) {
				continue
			}
		}
		n.last = take
		if o.tooLate(&n) >= 0 {
			continue
		}
		n.used = o.stillOf(s.used, take)
		k, _ := slices.BinarySearch(n.used, at)
		n.used = slices.Insert(slices.Clone(n.used), k, at)
		o.explain(n, slot, m, take, take, o.latestEnd(&n, m.mode), &o.front)
	}
}

// roomFor reports whether the next hold's token is still possible.
func (o *ordering) roomFor(s *sketch) bool {
	if !o.part.ordered || int(s.first) >= len(o.part.holds) {
		return true
	}
	h := &o.part.holds[s.first]
	_, ok := s.tokens.next(h.token, h.mode, h.again)
	return ok
}

// stillOf removes the indeterminate acquires that can no longer come.
func (o *ordering) stillOf(used []int32, now int64) []int32 {
	gone := func(at int32) bool { return o.part.indeterminate[at].takeHi < now }
	if !slices.ContainsFunc(used, gone) {
		return used
	}
	return slices.DeleteFunc(slices.Clone(used), gone)
}

// tooLate returns a slot with an answer that can no longer be explained because the last
// hold took the lock after it, or -1.
func (o *ordering) tooLate(s *sketch) int32 {
	for slot, list := range o.named {
		if told := s.told[slot]; int(told) < len(list) && list[told].hi < s.last {
			return int32(slot)
		}
	}
	return -1
}

func (o *ordering) unexplained(s *sketch) int32 {
	for slot, list := range o.named {
		if int(s.told[slot]) < len(list) {
			return int32(slot)
		}
	}
	return -1
}

func (o *ordering) namingConflict(s *sketch, slot int32) conflict {
	at := max(0, min(int(s.first), len(o.part.holds))-1)
	return conflict{why: namedWrongly, at: at, blocker: -1, naming: int(o.named[slot][s.told[slot]].at)}
}
