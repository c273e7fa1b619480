package lock

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"
)

// The queue decides who gets a released lock. The release hands the lock directly to
// a waiter that arrived recently; after a longer wait, or a crash, the first waiter
// takes it itself:
//
//	release ──► record held by b, queue [c d]          b arrived a moment ago
//
//	release ──► record free, queue [b c d]             b arrived long ago and may have died
//	b  sees it, turn 0: takes the lock at once, with one write
//	c  sees it, turn 1: yields for a moment, during which the record changes
//	d  sees it, turn 2: yields for longer
//
// A hand-off is an ordinary grant, whose lease counts from when the queue entry was
// written. Everything else is advisory: a contender takes the lock by
// compare-and-swap on a free record, so a wrong or lost queue can make the lock
// unfair, but not unsafe.
//
// A dead waiter delays those behind it by one such yield, and is dropped by the
// waiter that overtakes it. A queue forms only when a client waits long or is
// overtaken, or when the lock changes hands quickly.

// maxQueue bounds the size of the record. A waiter that finds the queue full waits in
// the overflow: it polls, and enqueues when there is room, ahead of all later
// arrivals. From queueHighWater on, a new arrival starts in the overflow too, or it
// would always overtake the pollers.
const (
	maxQueue       = 80
	queueHighWater = 68
)

// inOverflow reports whether the attempt must poll outside the queue. Hundreds of
// watchers would overload the store and race for each free slot.
func (a *attempt) inOverflow() bool {
	n := len(a.v.state.queue)
	return !a.o.try && !a.v.state.waits(a.entryID) && (n >= maxQueue || n >= queueHighWater && !a.overflowed)
}

// waiter is a queue entry. The queue is sorted by ticket, so a waiter that was
// dropped for being slow returns to its old position.
type waiter struct {
	holder
	mode   Mode
	ticket uint64
}

// ticketFor returns the ticket of a waiter that has waited since the lock had the
// given token, behind all others that have waited since then. After the next grant it
// uses the upper half of the token's tickets, because waiters of the lower half may
// have been dropped and may return.
func (s *state) ticketFor(token uint64) uint64 {
	const perToken = 10 // bits
	ticket := token << perToken
	if s.token > token {
		ticket += 1 << (perToken - 1)
	}
	for _, w := range s.queue {
		if w.ticket>>perToken == token {
			ticket = max(ticket, w.ticket+1)
		}
	}
	return ticket
}

// turns iterates over the queue with the number of turns before each waiter. Adjacent
// readers share a turn.
func (s *state) turns() iter.Seq2[int, waiter] {
	return func(yield func(int, waiter) bool) {
		turn, last := -1, Exclusive
		for _, w := range s.queue {
			if w.mode == Exclusive || last == Exclusive {
				turn++
			}
			last = w.mode
			if !yield(turn, w) {
				return
			}
		}
	}
}

// turnOf returns how many turns come before the given queue entry or, if it is not in
// the queue, before a new waiter in mode want.
func turnOf(s *state, entryID string, want Mode) int {
	next := 0
	for turn, w := range s.turns() {
		if w.id == entryID {
			return turn
		}
		if next = turn + 1; w.mode == Shared && want == Shared {
			next = turn
		}
	}
	return next
}

// waits reports whether the queue has an entry with the given id.
func (s *state) waits(id string) bool {
	return slices.ContainsFunc(s.queue, func(w waiter) bool { return w.id == id })
}

// withWaiter returns s with w in the queue. On a tie w goes first: it is returning to
// its position, and the other waiter drew the ticket in its absence.
func (s *state) withWaiter(w waiter) *state {
	next := *s
	next.queue = slices.Clone(s.queue)
	if i := slices.IndexFunc(s.queue, func(other waiter) bool { return other.id == w.id }); i >= 0 {
		next.queue[i] = w
		return &next
	}
	i := slices.IndexFunc(s.queue, func(other waiter) bool { return other.ticket >= w.ticket })
	if i < 0 {
		i = len(s.queue)
	}
	next.queue = slices.Insert(next.queue, i, w)
	return &next
}

// withoutWaiters returns s without the waiter with the given id and without those
// that missed their turn, which are those before the given one.
func (s *state) withoutWaiters(id string, turn int) *state {
	if len(s.queue) == 0 {
		return s
	}
	next := *s
	next.queue = nil
	for t, w := range s.turns() {
		if w.id != id && t >= turn {
			next.queue = append(next.queue, w)
		}
	}
	return &next
}

// turnDelay returns how long a contender leaves a free lock to the given number of
// turns ahead of it: TTL/7 each, or TTL/40 on a store that can watch. That is enough
// for a waiter to see the free lock and write. From the fifth turn on, the waiters
// have most likely died together, and each gets an eighth of that; but up to six
// turns count in full if no entry ahead has the same owner, which may well be alive.
// The TTLs are those in the record, so clients with different settings agree on the
// order.
func (c *Client) turnDelay(s *state, turns int) time.Duration {
	var d time.Duration
	last, full := -1, 0
	owners := make([]string, 0, 6) // on the stack: no more are counted in full
	for turn, w := range s.turns() {
		if turn == last {
			continue
		}
		if last = turn; turn >= turns {
			break
		}
		if full < 4 || full < 6 && !slices.Contains(owners, w.owner) {
			d, full, owners = d+w.ttl, full+1, append(owners, w.owner)
		} else {
			d += w.ttl / 8
		}
	}
	if c.watcher == nil {
		return d / 7
	}
	return d / 40
}

// pollEvery returns how often a waiter reads a record that it last saw as v. On a
// store that can watch, it polls only while the watch fails. Otherwise a waiter near
// its turn polls at least every TTL/10, regardless of PollEvery, or it could miss its
// TTL/7 turn (see turnDelay). The first waiters poll more often: at 1/16 of the time
// that the lock has been held, clamped to between 1/8 of that interval and all of it.
func (c *Client) pollEvery(v *view, turn int, now time.Duration) time.Duration {
	most := c.cfg.PollEvery
	if c.watcher != nil || turn > nearTurns {
		return most
	}
	most = min(most, c.cfg.TTL/10)
	if turn > 1 {
		return most
	}
	return min(max((now-v.since)/16, most/8), most)
}

// action is what an attempt does next, given the record it knows.
type action int

const (
	actionTake        action = iota // replace the record and become a holder
	actionWait                      // until the record changes, but no longer than until the given time
	actionEnqueue                   // write or renew our queue entry
	actionDrop                      // remove the dead waiter at the head of the queue
	actionReadSession               // read the session of a holder
)

// plan decides what an attempt does next, and until when it may wait before it
// decides again.
func (a *attempt) plan() (n action, until time.Duration) {
	c, s, want := a.c, a.v.state, a.o.mode
	drift := c.cfg.MaxClockDriftPPM
	turn := 0
	if !a.o.try || s.mode == Shared {
		turn = c.rules.turn(s, a.entryID, want)
	}
	if s.mode == Shared && turn > 0 {
		want = Exclusive // a writer waits ahead of us, so no new reader is admitted
	}
	if a.o.try {
		turn = 0 // a try does not wait for its turn
	}
	at, free := c.rules.availableAt(a.v, want, drift)
	if free && turn == 0 {
		return actionTake, 0
	}
	now := c.rt.Now()
	effective, session, due := a.withSessions(a.v, now)
	if !free && effective != a.v {
		at, _ = c.rules.availableAt(effective, want, drift)
		if session != "" && now >= due {
			a.sessionToRead = session
			return actionReadSession, 0
		}
	}
	if turn > 0 {
		at = a.turnAt(at, turn)
	}
	switch {
	case now >= at:
		return actionTake, 0
	case free: // a waiter ahead is about to take the lock; a queue write would conflict with that
		a.markWaiting(now)
		return actionWait, at
	}
	n, until = a.planQueue(now, at)
	if session != "" {
		until = min(until, due)
	}
	return n, until
}

// turnAt returns when an attempt with the given number of turns ahead may take a lock
// that becomes available at the given time.
func (a *attempt) turnAt(at time.Duration, turns int) time.Duration {
	c, s, v := a.c, a.v.state, a.v
	// If the first waiter left during its turn, the next one's turn began only then.
	movedUp := v.firstSince + c.turnDelay(s, min(turns, 3))
	if len(s.holders) > 0 {
		// The waiters ahead may have first seen the holders on arrival, and must
		// observe them for a whole lease. They arrived before this attempt began, and
		// before this client first saw them. Without the second bound, waits shorter
		// than a lease would never get past dead waiters.
		arrived := a.began
		if a.hasRead {
			arrived = min(arrived, v.aheadSince(a.entryID))
		}
		var slower time.Duration // their clocks may run slow, and ours fast
		for _, h := range s.holders {
			at = max(at, c.rules.takeoverAt(arrived, h.ttl, c.cfg.MaxClockDriftPPM))
			slower = max(slower, driftOver(h.ttl, 2*c.cfg.MaxClockDriftPPM))
		}
		return max(movedUp, max(at, v.since)+slower+c.turnDelay(s, turns))
	}
	// The first waiter may have conflicted with the latest change; leave it time to retry.
	return max(movedUp, v.since+c.turnDelay(s, turns), v.readAt+time.Duration(min(turns, 3))*s.queue[0].ttl/40)
}

// markWaiting records the time and the token at which the attempt first had to wait.
func (a *attempt) markWaiting(now time.Duration) {
	if !a.waited && a.hasRead {
		a.startWaiting(now)
	}
}

func (a *attempt) startWaiting(now time.Duration) {
	a.waited, a.waitedSince, a.waitToken = true, now, a.v.state.token
	a.c.setWaiting(a.name, now)
}

// planQueue decides whether an attempt that must wait until at changes the queue.
func (a *attempt) planQueue(now, at time.Duration) (n action, until time.Duration) {
	c, s := a.c, a.v.state
	switch {
	case s.mode == Shared && len(s.queue) > 0 && s.queue[0].id == a.entryID:
		// Readers may come and go forever. So that a dead writer does not block new
		// ones, the first waiter renews its entry as a holder renews its lease.
		due := renewAt(a.enqueuedAt, c.cfg.RenewEvery)
		if now >= due {
			return actionEnqueue, at
		}
		return actionWait, min(at, due)
	case s.mode == Shared && len(s.queue) > 0:
		gone := c.rules.takeoverAt(a.v.headSeenAt, s.queue[0].ttl, c.cfg.MaxClockDriftPPM)
		if now >= gone {
			return actionDrop, at
		}
		at = min(at, gone)
	}
	if a.o.try {
		return actionWait, at
	}
	a.markWaiting(now)
	if s.waits(a.entryID) || a.inOverflow() {
		return actionWait, at
	}
	// Enqueue if the lock was granted to another client during this wait, if more
	// readers could otherwise join, or after a delay. An attempt that gives up
	// earlier writes nothing; one that has already conflicted keeps trying.
	due := a.waitedSince + a.enqueueDelay(now)
	if s.mode == Shared || s.token > a.waitToken || now >= due || a.backoffs > 0 {
		return actionEnqueue, at
	}
	return actionWait, min(at, due)
}

// enqueueDelay returns how long the attempt waits before it enqueues: TTL/2, or less
// if there is already a queue. If the lock changes hands quickly it is a few round
// trips: the next release then hands the lock off, and the queue write replaces the
// write that would have taken it.
func (a *attempt) enqueueDelay(now time.Duration) time.Duration {
	v, ttl := a.v, a.c.cfg.TTL
	switch {
	case a.c.watcher != nil && v.hold.median > 0 && max(v.hold.median, now-v.since) < ttl/40:
		return 4 * a.roundTrip
	case len(v.state.queue) > 0:
		return ttl / 8
	}
	return ttl / 2
}

// enqueue writes or renews the attempt's queue entry.
func (a *attempt) enqueue(ctx context.Context) error {
	c := a.c
	inDoubt := a.queueWriteInDoubt && a.entryID != "" // otherwise the write in doubt removed another waiter
	if !inDoubt && !a.hasTicket {
		a.ticket = a.v.state.ticketFor(a.waitToken)
	}
	if !inDoubt && !a.enqueued { // a stale watch does not prove that the old entry is gone
		a.entryID = c.newID(a.serial)
	}
	sentAt := c.rt.Now()
	w := waiter{holder{id: a.entryID, owner: c.cfg.Owner, ttl: c.cfg.recordTTL(), seq: a.recordSend(sentAt)}, a.o.mode, a.ticket}
	from := min(a.waitToken, a.v.state.token)
	if from < a.waitToken { // the record was deleted and tokens restarted; or the write will conflict
		w.ticket = a.v.state.ticketFor(from)
	}
	err := a.writeQueue(ctx, a.v.state.withWaiter(w))
	if a.v != nil && slices.Contains(a.v.state.queue, w) {
		a.enqueuedAt = sentAt // after a conflict the renewal is still due
		a.ticket, a.hasTicket, a.waitToken = w.ticket, true, from
	}
	return err
}

// dropFirst removes the first waiter from the queue.
func (a *attempt) dropFirst(ctx context.Context) error {
	next := *a.v.state
	next.queue = next.queue[1:]
	return a.writeQueue(ctx, &next)
}

// writeQueue replaces the record without changing its holders.
func (a *attempt) writeQueue(ctx context.Context, next *state) error {
	before := a.queueWriteInDoubt
	a.queueWriteInDoubt, a.queueWriteRev = true, a.v.rev
	sentAt := a.c.rt.Now()
	v, err := a.c.write(ctx, a.name, a.v, next)
	a.roundTrip = a.c.rt.Now() - sentAt
	switch {
	case err == nil:
		a.update(v)
		a.failures, a.storeErr = 0, nil
		return nil
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		return a.backOffConflict(ctx, v, maxQueueDoublings)
	case errors.Is(err, ErrRefused):
		a.queueWriteInDoubt = before
	case !errors.Is(err, ErrUnavailable):
		a.v = nil // read the record to find out
	}
	return a.retryOrFail(ctx, err)
}
