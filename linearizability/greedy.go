package linearizability

import (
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
			if before, ok = before.next(s.token, s.mode, s.reacquired); !ok {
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
	of := l.holdsOf(n.client)
	k := sort.Search(len(of), func(i int) bool { return sub.holds[of[i]].take > n.hi })
	candidate := int32(-1)
	for i := k - 1; i >= 0 && i >= k-lookBack; i-- {
		s := &sub.holds[of[i]]
		if s.takeHi <= n.hi && s.endLo >= n.lo {
			return explainedAsIs
		}
		if candidate < 0 && s.take <= n.hi && s.endHi >= n.lo && sub.mayLast(of[i], n.lo) {
			candidate = of[i]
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
