package lock

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"
)

// The queue decides who is next when a lock is released. Who has just come is handed the
// lock by the release itself; after a longer wait, or a crash, the first to wait takes it:
//
//	release ──► record held by b, queue [c d]          b came a moment ago
//
//	release ──► record free, queue [b c d]             b came long ago, and may have died
//	b  sees it, turn 0: takes the lock at once, with one write
//	c  sees it, turn 1: holds back for a moment, during which the record changes
//	d  sees it, turn 2: holds back for longer
//
// To be handed the lock is a grant like any other, which counts from when the place in the
// queue was written. All else is a courtesy: whoever tries takes the lock by
// compare-and-swap on a record that is free, so a queue that is wrong or lost can make the
// lock unfair, but not unsafe.
//
// A waiter that died costs those behind it that moment, and is dropped by the one who
// passes it. A queue forms only when somebody waits for long or is passed over, or where the
// lock is passed on quickly.

// maxQueue bounds the record. Whoever finds the queue full waits beside it: it looks from time to time, and
// takes a free place when it sees one. That place is before those of all who came later. Who
// has just come does the same once the queue is nearly full, or it would always be before those who look.
const (
	maxQueue    = 80
	nearlyQueue = 68
)

// beside reports whether the attempt waits beside the queue. Hundreds that were told of every change
// would keep the store busy with that, and take each place that becomes free from each other.
func (a *attempt) beside() bool {
	n := len(a.v.state.queue)
	return !a.o.try && !a.v.state.waits(a.place) && (n >= maxQueue || n >= nearlyQueue && !a.looked)
}

// waiter is a place in the queue, the mode that is wanted, and a ticket. The queue is in
// the order of the tickets: whoever was passed because it was slow comes back to its
// place.
type waiter struct {
	holder
	mode   Mode
	ticket uint64
}

// ticketFor returns the ticket of a waiter that has waited since the lock had the given
// token. It is behind those of all who have waited for as long. After the next grant that is
// the second half of the token's tickets: those of the first may have been passed, and come back.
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

// turns iterates over the queue with the number of turns before each waiter. Readers
// next to each other have the same turn.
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

// turnOf returns how many turns come before that of the waiter with the given place or,
// if it is not in the queue, before that of a newcomer who wants the given mode.
func turnOf(s *state, place string, want Mode) int {
	next := 0
	for turn, w := range s.turns() {
		if w.id == place {
			return turn
		}
		if next = turn + 1; w.mode == Shared && want == Shared {
			next = turn
		}
	}
	return next
}

// waits reports whether the waiter with the given id has a place in the queue.
func (s *state) waits(id string) bool {
	return slices.ContainsFunc(s.queue, func(w waiter) bool { return w.id == id })
}

// withWaiter returns s with w in the queue. Of two with the same ticket the one that comes back to
// its place is first: the other got the ticket while it was away.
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
// whose turn was before the given one: they had it, and did not take the lock.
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

// holdBack returns for how long a contender leaves a free lock to the given number of
// turns before its own: a seventh of a lease for each, or a fortieth on a store that can
// watch. Within that time a waiter sees that the lock is free, and writes. From the
// fifth on, who have most likely died with the others, it is an eighth of that; but up to
// six turns count in full if no place ahead has the same owner, who may well be alive. All
// contenders count with the leases in the record, so that those with other settings
// keep the order, too.
func (c *Client) holdBack(s *state, turns int) time.Duration {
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

// pollEvery returns how often a waiter reads a record that it last saw as v. On a store
// that can watch, it does so only while the watch fails. Otherwise a waiter near its turn reads at least
// ten times in a lease, whatever PollEvery says: others leave a free lock to it for a seventh of one (see
// holdBack), and it would miss that between two reads. The first waiter reads more often. It is late by a
// sixteenth of the time for which the lock was held, but by no less than an eighth of that period and no more
// than all of it.
func (c *Client) pollEvery(v *view, turn int, now time.Duration) time.Duration {
	most := c.cfg.PollEvery
	if c.watcher != nil || turn > near {
		return most
	}
	most = min(most, c.cfg.TTL/10)
	if turn > 1 {
		return most
	}
	return min(max((now-v.since)/16, most/8), most)
}

// next is what an attempt does with the record it knows.
type next int

const (
	nextTake    next = iota // replace the record and become a holder
	nextWait                // until the record changes, but no longer than until the given time
	nextQueue               // write a place in the queue, or renew it
	nextDrop                // remove the first waiter, who has died
	nextSession             // read the session of a holder
)

// plan decides what an attempt does next, and until when it may wait before it
// decides again.
func (a *attempt) plan() (n next, until time.Duration) {
	c, s, want := a.c, a.v.state, a.o.mode
	drift := c.cfg.MaxClockDriftPPM
	turn := 0
	if !a.o.try || s.mode == Shared {
		turn = c.rules.turn(s, a.place, want)
	}
	if s.mode == Shared && turn > 0 {
		want = Exclusive // a writer waits ahead of us: no reader is let in before it
	}
	if a.o.try {
		turn = 0 // a try does not wait for its turn
	}
	at, free := c.rules.availableAt(a.v, want, drift)
	if free && turn == 0 {
		return nextTake, 0
	}
	now := c.rt.Now()
	judged, session, due := a.withSessions(a.v, now)
	if !free && judged != a.v {
		at, _ = c.rules.availableAt(judged, want, drift)
		if session != "" && now >= due {
			a.lookAt = session
			return nextSession, 0
		}
	}
	if turn > 0 {
		at = a.turnAt(at, turn)
	}
	switch {
	case now >= at:
		return nextTake, 0
	case free: // who is before it is about to take the lock, and would meet a write to the queue
		a.noteWait(now)
		return nextWait, at
	}
	n, until = a.planPlace(now, at)
	if session != "" {
		until = min(until, due)
	}
	return n, until
}

// turnAt returns from when on an attempt may take a lock that is available at the given time, and for
// which others are before it.
func (a *attempt) turnAt(at time.Duration, turns int) time.Duration {
	c, s, v := a.c, a.v.state, a.v
	// If the first has given up during its turn, that of the next begins only now.
	movedUp := v.firstSince + c.holdBack(s, min(turns, 3))
	if len(s.holders) > 0 {
		// Those before it may have seen the holders only when they came, and must watch them for a lease.
		// They came before this attempt did, and before its client saw them. Without the second
		// bound, waits shorter than a lease would never get past waiters that have died.
		came := a.began
		if a.read {
			came = min(came, v.aheadSince(a.place))
		}
		var slower time.Duration // their clocks may run slow, and its own fast
		for _, h := range s.holders {
			at = max(at, c.rules.takeoverAt(came, h.ttl, c.cfg.MaxClockDriftPPM))
			slower = max(slower, driftOver(h.ttl, 2*c.cfg.MaxClockDriftPPM))
		}
		return max(movedUp, max(at, v.since)+slower+c.holdBack(s, turns))
	}
	// Whoever is first may have met what has changed since, and tries again: that takes a moment.
	return max(movedUp, v.since+c.holdBack(s, turns), v.readAt+time.Duration(min(turns, 3))*s.queue[0].ttl/40)
}

// noteWait remembers when the attempt first had to wait, and with which token.
func (a *attempt) noteWait(now time.Duration) {
	if !a.waited && a.read {
		a.waitFrom(now)
	}
}

func (a *attempt) waitFrom(now time.Duration) {
	a.waited, a.waitedSince, a.waitedFrom = true, now, a.v.state.token
	a.c.noteWaiting(a.name, now)
}

// planPlace decides whether an attempt that must wait until the given time changes the
// queue.
func (a *attempt) planPlace(now, at time.Duration) (n next, until time.Duration) {
	c, s := a.c, a.v.state
	switch {
	case s.mode == Shared && len(s.queue) > 0 && s.queue[0].id == a.place:
		// Readers may come and go for ever. So that a writer that died does not keep
		// new ones out, the first waiter renews its place as a holder renews its lease.
		due := renewAt(a.placedAt, c.cfg.RenewEvery)
		if now >= due {
			return nextQueue, at
		}
		return nextWait, min(at, due)
	case s.mode == Shared && len(s.queue) > 0:
		gone := c.rules.takeoverAt(a.v.headSeenAt, s.queue[0].ttl, c.cfg.MaxClockDriftPPM)
		if now >= gone {
			return nextDrop, at
		}
		at = min(at, gone)
	}
	if a.o.try {
		return nextWait, at
	}
	a.noteWait(now)
	if s.waits(a.place) || a.beside() {
		return nextWait, at
	}
	// A place is needed if somebody was granted the lock while this attempt waited, if
	// readers would let in more of their kind, or after a while. Whoever gives up before
	// writes nothing, and whoever has begun goes on.
	due := a.waitedSince + a.withoutPlace(now)
	if s.mode == Shared || s.token > a.waitedFrom || now >= due || a.crowd > 0 {
		return nextQueue, at
	}
	return nextWait, min(at, due)
}

// withoutPlace returns for how long the attempt waits before it writes a place in the queue. That is half a ttl,
// and less if others have one. But where one client after another keeps the lock for a moment only, it is a few
// round trips. Then the next release hands it the lock, and the place costs no more than the write that would have
// taken it.
func (a *attempt) withoutPlace(now time.Duration) time.Duration {
	v, ttl := a.v, a.c.cfg.TTL
	switch {
	case a.c.watcher != nil && v.pace.each > 0 && max(v.pace.each, now-v.since) < ttl/40:
		return 4 * a.roundTrip
	case len(v.state.queue) > 0:
		return ttl / 8
	}
	return ttl / 2
}

// queue writes the attempt's place in the queue, or renews it.
func (a *attempt) queue(ctx context.Context) error {
	c := a.c
	open := a.queueing && a.place != "" // else the write that is open was to remove somebody else
	if !open && !a.ticketed {
		a.ticket = a.v.state.ticketFor(a.waitedFrom)
	}
	if !open && !a.placed { // a watch that is late does not prove that the old place is gone
		a.place = c.newID(a.serial)
	}
	sentAt := c.rt.Now()
	w := waiter{holder{id: a.place, owner: c.cfg.Owner, ttl: c.cfg.announced(), beat: a.sending(sentAt)}, a.o.mode, a.ticket}
	from := min(a.waitedFrom, a.v.state.token)
	if from < a.waitedFrom { // the record was removed, and tokens begin again; or the write fails
		w.ticket = a.v.state.ticketFor(from)
	}
	err := a.rewrite(ctx, a.v.state.withWaiter(w))
	if a.v != nil && slices.Contains(a.v.state.queue, w) {
		a.placedAt = sentAt // after a conflict it is still due
		a.ticket, a.ticketed, a.waitedFrom = w.ticket, true, from
	}
	return err
}

// dropFirst removes the first waiter from the queue.
func (a *attempt) dropFirst(ctx context.Context) error {
	next := *a.v.state
	next.queue = next.queue[1:]
	return a.rewrite(ctx, &next)
}

// rewrite replaces the record without changing who holds the lock.
func (a *attempt) rewrite(ctx context.Context, next *state) error {
	before := a.queueing
	a.queueing, a.queueRev = true, a.v.rev
	sentAt := a.c.rt.Now()
	v, err := a.c.write(ctx, a.name, a.v, next)
	a.roundTrip = a.c.rt.Now() - sentAt
	switch {
	case err == nil:
		a.update(v)
		a.failures, a.storeErr = 0, nil
		return nil
	case errors.Is(err, ErrConflict), errors.Is(err, ErrNotFound):
		return a.giveWay(ctx, v, spreadQueue)
	case errors.Is(err, ErrRefused):
		a.queueing = before
	case !errors.Is(err, ErrUnavailable):
		a.v = nil // read the record to find out
	}
	return a.retryOrFail(ctx, err)
}
