package bench

// This file chooses the locks of the case Reacquire. A client may trust what it remembers of a lock only for a short
// time, and a row takes several ttls to prepare and to measure. So each acquire takes the lock that was released last.

import (
	"slices"
	"sync"
	"time"
)

// turnsToCount returns the turns whose requests are counted, one after another.
func (a *acquirer) turnsToCount(r row, turns []turn) []turn {
	if r.Case != Reacquire {
		return turns[:countedTurns]
	}
	_, _ = a.cycle(turns[0].client, turns[0].lock, a.limit) // if it fails, the median hides one wrong count
	return slices.Repeat(turns[:1], countedTurns)
}

// A recentTurns has turns whose locks their clients have just released. A nil *recentTurns is always empty.
type recentTurns struct {
	mu    sync.Mutex
	turns []turn
}

// newRecentTurns returns nil unless r is of the case Reacquire. It then acquires and releases as many new locks as
// can be in use at once, if acquires start at the given interval.
func (a *acquirer) newRecentTurns(r row, turns []turn, interval time.Duration) *recentTurns {
	if r.Case != Reacquire {
		return nil
	}
	recent := new(recentTurns)
	a.runConcurrently(min(len(turns), 2+int(a.currentCycle/interval)), func(i int) {
		a.Sleep(time.Duration(i) * min(interval, a.currentCycle))
		x := turn{i % 2, a.NewLock()}
		if _, err := a.cycle(x.client, x.lock, a.limit); err == nil {
			recent.put(x)
		}
	})
	return recent
}

// put adds a turn whose lock has just been released.
func (r *recentTurns) put(x turn) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.turns = append(r.turns, x)
}

// takeOr removes and returns the latest turn. If all are in use, as during an outage, it returns spare, so that the
// schedule is kept.
func (r *recentTurns) takeOr(spare turn) turn {
	if r == nil {
		return spare
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.turns) == 0 {
		return spare
	}
	x := r.turns[len(r.turns)-1]
	r.turns = r.turns[:len(r.turns)-1]
	return x
}
