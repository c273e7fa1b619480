package bench

import (
	"math/rand/v2"
	"slices"
	"time"
)

// competitor is a client that competes for some of the locks.
type competitor struct {
	client int
	locks  []int
	random *rand.Rand
}

// competitors are a client each. Where locks are handed around side by side they are
// one for each client and lock.
func (t *contest) competitors() []*competitor {
	var all []*competitor
	every := make([]int, len(t.names))
	for i := range every {
		every[i] = i
	}
	groups := [][]int{every}
	if t.loop == turnsLoop {
		groups = slices.Collect(slices.Chunk(every, 1))
	}
	for client := range t.clients {
		for i, locks := range groups {
			all = append(all, &competitor{client, locks, rand.New(rand.NewPCG(uint64(client), uint64(i)<<32|rand.Uint64()>>32))})
		}
	}
	return all
}

// about draws from half of d to one and a half of it.
func (p *competitor) about(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return d/2 + time.Duration(p.random.Int64N(int64(d)+1))
}

// hold draws how long a lock is held. Where clients poll that is spread over
// the time between two looks, or every release would come at the same moment
// of a waiting client's sleep.
func (t *contest) hold(p *competitor) time.Duration {
	d := p.about(t.c.Hold)
	if t.loop == turnsLoop && t.poll > 0 {
		d += time.Duration(p.random.Int64N(int64(t.poll)))
	}
	return d
}

// overlapPatience is how many times the length of a round a first hand-off is
// waited for where two held the lock at once: there may never be one.
const overlapPatience = 10

// over reports whether a round ends: at its time or, if hand-offs are wanted, with
// the last of them. One at least is then waited for, up to t.patience.
func (t *contest) over(begun, until time.Time) bool {
	now := time.Now()
	if t.wanted == 0 {
		return !now.Before(until)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.round.handOffs.TotalCount()
	return n >= t.wanted || n > 0 && now.After(until) || now.After(until.Add(t.patience)) ||
		t.overlaps > 0 && now.Sub(begun) > overlapPatience*until.Sub(begun)
}
