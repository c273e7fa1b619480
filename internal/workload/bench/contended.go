package bench

// This file measures the two situations, or cases, of the benchmark Acquire in which clients
// compete for a lock. In the case HandOff, clients pass a lock around. In the case Burst, they all
// ask for a free lock at once.
//
// The methods here belong to the type acquirer (acquire.go). Its field idleCycle is the time of one
// acquire and release without faults, currentCycle is that time under the current background
// faults, and "limit" is how long to wait for one call. A parameter of the type window (tally.go)
// says when to stop taking samples.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
)

// maxQueues is the greatest number of locks that the HandOff case passes around at the same time.
// Using several locks saves time if waiters poll, because each hand-off then takes up to a poll
// interval.
const maxQueues = 8

// handOffs measures the case HandOff with n clients. It adds samples to t until w says to stop.
// The span that it returns leaves out the time in which the queues form and dissolve, because that
// would cost more for each grant the fewer samples there are.
func (a *acquirer) handOffs(n int, w window, t *tally) span {
	// Limit the number of locks, so that the waiters' polls keep the server busy for at most about
	// half of the time. One lock gets about n polls in each a.PollEvery. Assume that a poll takes
	// half of a.idleCycle, so that the polls of one lock take n*a.idleCycle/2. Then
	// a.PollEvery/(n*a.idleCycle) locks fill half of a.PollEvery.
	queues := min(max(int(a.PollEvery/(time.Duration(n)*a.idleCycle)), 1), maxQueues)
	grants := make([][]time.Duration, queues)
	a.runConcurrently(queues, func(i int) {
		lock := a.NewLock()
		grants[i] = a.passAround(n, lock, w, t)
		t.checkExclusion(a.session, lock)
	})
	return spanBetween(slices.Concat(grants...))
}

// passAround passes one lock among n clients, and adds the time of each hand-off to t. A client
// that has released the lock asks for it again only after another client has been granted it.
// Otherwise, a lock that does not queue its waiters would go straight back to the same client.
// passAround returns the times at which the lock changed hands while w was open.
func (a *acquirer) passAround(n int, lock string, w window, t *tally) (grants []time.Duration) {
	// queue[i] is the current acquisition of client i.
	queue := make([]*executor.Acquisition, n)
	for i := range queue {
		queue[i] = a.Acquire(i, lock)
	}
	defer a.runConcurrently(n, func(i int) { _ = queue[i].Release(a.limit) })

	// nextHolder waits until a client is granted the lock, and returns that client's index, or -1 if
	// no grant comes in time. It ignores previous, which is the index of the previous holder, or -1.
	nextHolder := func(previous int) (i int) {
		a.Until(a.limit, func() bool {
			i = slices.IndexFunc(queue, func(q *executor.Acquisition) bool {
				return q.Granted() && (previous < 0 || q != queue[previous])
			})
			return i >= 0
		})
		if i < 0 && a.Err() == nil {
			t.addStuck(a.limit)
		}
		return i
	}

	// Wait for the first holder, and give the other clients time to begin waiting.
	holder := nextHolder(-1)
	a.Sleep(min(a.PollEvery+time.Duration(n)*a.currentCycle, a.TTL/2))
	for holder >= 0 && a.open(w, t) {
		// Hold the lock for twice the time of an acquire and release, which should be enough for the
		// previous holder to begin waiting again. Then hold it for a further random time, so that a
		// release is equally likely at any point between two polls of a waiter.
		a.Sleep(2*a.currentCycle + a.Random(a.PollEvery))
		old := queue[holder]
		released := a.Go(func() { _ = old.Release(a.limit) })
		successor := nextHolder(holder)
		released()
		queue[holder] = a.Acquire(holder, lock)
		holder = successor
		if holder < 0 {
			break
		}
		if a.open(w, t) {
			grants = append(grants, queue[holder].Times().Granted)
		}
		// Take a sample only if the new holder's grant came after the old holder began to release. An
		// earlier grant is not a hand-off. Either the old lease had already ended, or there were two
		// holders, which the check of the history will report.
		if from, to := old.Times(), queue[holder].Times(); from.Releasing != 0 && to.Granted >= from.Releasing {
			t.add(to.Granted - from.Releasing)
			t.update(func() { t.piped = t.piped || to.Piped })
		}
	}
	return grants
}

// burstHold is how long each client of a burst holds the lock. It is more than 0 so that, if the
// lock admits two holders at once, their holds overlap in the history.
const burstHold = time.Millisecond

// bursts measures the case Burst with n clients. In a burst, all n clients ask for one free lock at
// the same moment. Bursts are repeated until w says to stop, or until a client has waited for the
// lock in vain. The span that it returns has all bursts.
func (a *acquirer) bursts(n int, w window, t *tally) span {
	lock := a.NewLock()
	// Use the lock once, so that the first burst does not include the cost of creating it.
	_, _ = a.cycle(0, lock, a.limit)
	endSpan := a.beginSpan(t)
	for a.open(w, t) && t.stuck == 0 {
		a.runConcurrently(n, func(client int) {
			q := a.Acquire(client, lock)
			if q.Wait(a.limit) {
				a.Sleep(burstHold)
			}
			a.addAcquire(q.Times(), t)
			_ = q.Release(a.limit)
		})
		// Let the last requests finish, so that the next burst finds the lock idle.
		a.Sleep(2 * a.currentCycle)
	}
	t.checkExclusion(a.session, lock)
	return endSpan()
}
