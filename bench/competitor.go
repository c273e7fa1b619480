package bench

import (
	"math/rand/v2"
	"slices"
	"time"
)

// contender is a goroutine of one client that competes for some of the locks.
type contender struct {
	client int
	locks  []int
	random *rand.Rand
}

// contenders returns one contender per client or, in a hand-off loop, one per client and
// lock.
func (t *contendedRun) contenders() []*contender {
	var all []*contender
	every := make([]int, len(t.names))
	for i := range every {
		every[i] = i
	}
	groups := [][]int{every}
	if t.loop == handOffLoop {
		groups = slices.Collect(slices.Chunk(every, 1))
	}
	for client := range t.clients {
		for i, locks := range groups {
			all = append(all, &contender{client, locks, rand.New(rand.NewPCG(uint64(client), uint64(i)<<32|rand.Uint64()>>32))})
		}
	}
	return all
}

// jitter returns a random duration between d/2 and 3d/2.
func (p *contender) jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return d/2 + time.Duration(p.random.Int64N(int64(d)+1))
}

// hold returns how long to hold a lock. If waiters poll, it adds a random part of the poll
// interval so that releases do not fall at a fixed phase of the poll.
func (t *contendedRun) hold(p *contender) time.Duration {
	d := p.jitter(t.c.Hold)
	if t.loop == handOffLoop && t.poll > 0 {
		d += time.Duration(p.random.Int64N(int64(t.poll)))
	}
	return d
}

// overlapRounds is how many round lengths to wait for the first hand-off after two clients
// held the lock at once. Such a lock may never hand off.
const overlapRounds = 10

// roundOver reports whether the round has ended. With wantHandOffs set, it ends early once
// there are enough, and runs up to handOffTimeout late to get at least one.
func (t *contendedRun) roundOver(start, until time.Time) bool {
	now := time.Now()
	if t.wantHandOffs == 0 {
		return !now.Before(until)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.round.handOffs.TotalCount()
	return n >= t.wantHandOffs || n > 0 && now.After(until) || now.After(until.Add(t.handOffTimeout)) ||
		t.overlaps > 0 && now.Sub(start) > overlapRounds*until.Sub(start)
}
