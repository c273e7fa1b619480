package linearizability

import (
	"sort"

	"github.com/lockproof/lockproof/history"
)

// conflict is where and why an order could not be completed. It proves nothing: it
// tells porcupine where to look, and explains its answer.
type conflict struct {
	why     conflictKind
	at      int // position in holds
	blocker int // position in holds of the hold in the way, -1 if none
	naming  int // position in named
}

type conflictKind uint8

const (
	noConflict conflictKind = iota
	// takenTooEarly: the lock was granted before the blocker can have ended.
	takenTooEarly
	// tokenNotAbove: the grant's token is not greater than the previous one.
	tokenNotAbove
	// endedTooEarly: the lock answered that the grant was over before it can have
	// been, or that it was held when it can no longer have been.
	endedTooEarly
	// namedWrongly: an answer names a client that cannot have held the lock.
	namedWrongly
)

// greedyOrder tries to schedule part's holds in their given order, and to explain
// each answer that names a holder. It assumes that no indeterminate acquire took
// effect. If it returns noConflict, such an order exists, which is a proof.
func (l *linearizer) greedyOrder(part *lockPart) conflict {
	if found := part.schedule(); found.why != noConflict {
		return found
	}
	if len(part.named) == 0 {
		return conflict{}
	}
	l.byClient(part)
	moved := false
	for i := range part.named {
		switch l.place(part, &part.named[i]) {
		case nowhere:
			return conflict{why: namedWrongly, at: part.near(part.named[i].hi), blocker: -1, naming: i}
		case ifMoved:
			moved = true
		}
	}
	if !moved {
		return conflict{}
	}
	return part.schedule()
}

// schedule gives each hold the earliest times that its place in the order allows:
// after the previous holds have taken the lock, and after those that exclude it have
// ended. For a given order the earliest times are best: coming later never helps.
func (part *lockPart) schedule() conflict {
	var lastTake, freeOfAll, freeOfWriters int64
	byAll, byWriters, byTake := -1, -1, -1
	before := part.before
	for i := range part.holds {
		s := &part.holds[i]
		free, blocker := freeOfWriters, byWriters
		if s.mode == history.Exclusive {
			free, blocker = freeOfAll, byAll
		}
		if lastTake > free {
			free, blocker = lastTake, byTake
		}
		s.take = max(s.takeLo, free)
		if s.take > s.takeHi {
			return conflict{why: takenTooEarly, at: i, blocker: blocker}
		}
		if part.tokens {
			var ok bool
			if before, ok = before.next(s.token, s.mode, s.again); !ok {
				return conflict{why: tokenNotAbove, at: i, blocker: i - 1}
			}
		}
		s.end = max(s.take, s.endLo)
		if s.end > s.gapLo && s.end < s.gapHi {
			s.end = s.gapHi
		}
		if s.end > s.endHi {
			return conflict{why: endedTooEarly, at: i, blocker: -1}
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
func (l *linearizer) byClient(part *lockPart) {
	clients := int32(0)
	for i := range part.holds {
		clients = max(clients, part.holds[i].client+1)
	}
	l.starts = append(l.starts[:0], make([]int32, clients+1)...)
	for i := range part.holds {
		l.starts[part.holds[i].client+1]++
	}
	for c := range clients {
		l.starts[c+1] += l.starts[c]
	}
	l.next = append(l.next[:0], l.starts[:clients]...)
	if cap(l.ofClient) < len(part.holds) {
		l.ofClient = make([]int32, len(part.holds))
	}
	l.ofClient = l.ofClient[:len(part.holds)]
	for i := range part.holds {
		c := part.holds[i].client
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

type placing uint8

const (
	nowhere placing = iota
	// asItIs: a hold certainly overlaps the answer's interval.
	asItIs
	// ifMoved: a hold was narrowed so that it does; the order must be scheduled again.
	ifMoved
)

// place finds a hold of the named client that explains an answer. It prefers one that
// overlaps the answer wherever it is scheduled. Otherwise it takes the latest one that
// may overlap, and narrows it: taken by hi and ended no earlier than lo.
func (l *linearizer) place(part *lockPart, n *naming) placing {
	const lookBack = 16
	of := l.holdsOf(n.client)
	k := sort.Search(len(of), func(i int) bool { return part.holds[of[i]].take > n.hi })
	candidate := int32(-1)
	for i := k - 1; i >= 0 && i >= k-lookBack; i-- {
		s := &part.holds[of[i]]
		if s.takeHi <= n.hi && s.endLo >= n.lo {
			return asItIs
		}
		if candidate < 0 && s.take <= n.hi && s.endHi >= n.lo && part.mayLast(of[i], n.lo) {
			candidate = of[i]
		}
	}
	if candidate < 0 {
		return nowhere
	}
	s := &part.holds[candidate]
	s.takeHi = min(s.takeHi, n.hi)
	s.endLo = max(s.endLo, n.lo)
	return ifMoved
}

// mayLast reports whether a hold can last until the given time: no hold that it excludes was
// certainly taken before. It looks only at the next ones.
func (part *lockPart) mayLast(at int32, until int64) bool {
	const most = 256
	s := &part.holds[at]
	for k := at + 1; int(k) < len(part.holds) && k <= at+most && part.holds[k].take <= until; k++ {
		if next := &part.holds[k]; next.takeHi < until && (s.mode == history.Exclusive || next.mode == history.Exclusive) {
			return false
		}
	}
	return true
}

// near returns the last hold, in order, that was taken by the given time.
func (part *lockPart) near(at int64) int {
	k := sort.Search(len(part.holds), func(i int) bool { return part.holds[i].take > at })
	return max(k-1, 0)
}
