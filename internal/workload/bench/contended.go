package bench

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
)

// maxQueues is how many locks are passed around side by side, which saves time where waiters poll.
const maxQueues = 8

// handOffs measures the case HandOff with n clients.
func (a *acquirer) handOffs(n int, w window, t *tally) {
	// Use no more locks than keep the server idle half of the time, if all clients poll.
	queues := min(max(int(a.PollEvery/(time.Duration(n)*a.idleCycle)), 1), maxQueues)
	a.each(queues, func(int) {
		lock := a.NewLock()
		a.passAround(n, lock, w, t)
		t.check(a.session, lock)
	})
}

// passAround passes one lock among n clients. A client that has released it asks again only after another was
// granted it, since otherwise a lock without a queue would go straight back to it.
func (a *acquirer) passAround(n int, lock string, w window, t *tally) {
	queue := make([]*executor.Acquisition, n)
	for i := range queue {
		queue[i] = a.Acquire(i, lock)
	}
	defer a.each(n, func(i int) { _ = queue[i].Release(a.limit) })
	// next waits for a grant to a client other than the given one, and returns that client or -1.
	next := func(not int) (i int) {
		a.Until(a.limit, func() bool {
			i = slices.IndexFunc(queue, func(q *executor.Acquisition) bool { return q.Granted() && (not < 0 || q != queue[not]) })
			return i >= 0
		})
		if i < 0 && a.Err() == nil {
			t.addStuck(a.limit)
		}
		return i
	}
	holder := next(-1)
	a.Sleep(min(a.PollEvery+time.Duration(n)*a.currentCycle, a.TTL/2)) // until all have arrived
	for holder >= 0 && a.open(w, t) {
		// Hold until the last holder waits again, and then to a random phase of the waiters' polls.
		a.Sleep(2*a.currentCycle + a.Random(a.PollEvery))
		old := queue[holder]
		released := a.Go(func() { _ = old.Release(a.limit) })
		successor := next(holder)
		released()
		queue[holder] = a.Acquire(holder, lock)
		holder = successor
		if holder < 0 {
			return
		}
		// A grant before the release is no hand-off: the lease had ended, or the checker will report it.
		if from, to := old.Times(), queue[holder].Times(); from.Releasing != 0 && to.Granted >= from.Releasing {
			t.add(to.Granted - from.Releasing)
			t.update(func() { t.piped = t.piped || to.Piped })
		}
	}
}

// burstHold is how long each client of a burst holds the lock. It is not 0, so that two holders would overlap.
const burstHold = time.Millisecond

// bursts measures the case Burst with n clients.
func (a *acquirer) bursts(n int, w window, t *tally) {
	lock := a.NewLock()
	_, _ = a.cycle(0, lock, a.limit)
	for a.open(w, t) && t.stuck == 0 {
		a.each(n, func(client int) {
			q := a.Acquire(client, lock)
			if q.Wait(a.limit) {
				a.Sleep(burstHold)
			}
			a.addAcquire(q.Times(), t)
			_ = q.Release(a.limit)
		})
		a.Sleep(2 * a.currentCycle) // until the lock is idle
	}
	t.check(a.session, lock)
}
