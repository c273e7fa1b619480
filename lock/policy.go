package lock

import (
	"slices"
	"time"
)

// The constants of waiting. docs/internals/decisions.md has the measurements behind them.
const (
	// maxQueue bounds the size of the record and the rate of heartbeats. Further clients
	// poll until there is room.
	maxQueue = 64
	// maxWatchers is how many waiters watch the record. The others poll, because notifying
	// dozens of clients of each write costs more than the write.
	maxWatchers = 8
	// maxWaiterTTL bounds how long a dead waiter delays others, however long a lease it
	// asked for.
	maxWaiterTTL = 30 * time.Second
	// pollRange is the ratio of PollEvery to the shortest time between two polls.
	pollRange = 128
	// maxPassed is how many writes in a row a waiter loses to grants before it asks for a pause.
	maxPassed = 16
	// entryCost is the credit that a new entry takes. It pays for its removal too, because
	// its client may leave before it can know that a renewal is due.
	entryCost = 2
	// leavePercent of the credit is what giving up takes. Otherwise that of a dead holder would let
	// short-lived clients keep a distant one from taking over for many leases.
	leavePercent = 25
	// nearRoundTrips is how many round trips must fit into each ttl for renewals to get past a full queue.
	nearRoundTrips = 200
	// gapRoundTrips is how long a read and a write take after a pair that began too early.
	gapRoundTrips = 4
	// maxLateFailures is how often an Acquire retries a failed request once it may no
	// longer wait, as in TryAcquire.
	maxLateFailures = 3
	// maxOvertime bounds the time after a wait limit in which an Acquire leaves the queue.
	maxOvertime = 5 * time.Second
	// retriesPerLease is how often a failing renewal is tried in a TTL. The time between two
	// tries adds to an outage; with its jitter it is the shortest between two sends of a request.
	retriesPerLease = 25
)

// never is later than any time that matters.
const never time.Duration = 1 << 62

// position is where an Acquire stands in a record. Expired entries do not count.
type position struct {
	ahead    int           // the entries before it with which it conflicts
	freeAt   time.Duration // when they have all expired, if none is renewed
	queued   bool          // it has an entry
	seenAt   time.Duration // when it last saw that entry renewed or excused
	waiters  int           // the waiters before it
	overdue  bool          // a holder's renewal is due, and may be losing to other writes
	late     bool          // so is that of a holder or a waiter
	noCredit bool          // a holder can afford no further write before its renewal
	distant  bool          // and is too far from the store to get between the heartbeats of waiters like this one
	slow     bool          // a holder needs more for a renewal with one conflict than is left of its lease
	gap      time.Duration // the time without a write in which those holders can renew
	// sawExpired is set if an entry before it has expired, and noExpiry if one of those ahead
	// has no wall-clock expiry.
	sawExpired, noExpiry bool
}

// positionOf returns the position of entry i, or of a new one if i is negative.
func (r *rules) positionOf(s state, i int, mode Mode, now time.Duration) position {
	p := position{queued: i >= 0, freeAt: -never}
	for j := range s.entries {
		e := &s.entries[j]
		if j == i {
			p.seenAt = e.seenAt
			break
		}
		if e.expired(now) {
			p.sawExpired = true
			continue
		}
		late := now-e.seenAt > (e.ttl-e.delay)/3
		p.late, p.overdue = p.late || late, p.overdue || late && j < s.held
		p.slow = p.slow || j < s.held && gapRoundTrips*e.roundTrip > e.ttl*2/3
		if j >= s.held {
			p.waiters++
		} else if e.credit == 1 || e.credit == entryCost && !p.queued {
			p.noCredit, p.gap = true, max(p.gap, gapRoundTrips*e.roundTrip)
			p.distant = p.distant || p.queued && e.roundTrip > min(e.ttl-e.delay, s.entries[i].ttl)/nearRoundTrips
		}
		if !r.compatible(e.mode, mode) {
			p.ahead++
			p.freeAt = max(p.freeAt, e.takeoverAt)
			p.noExpiry = p.noExpiry || e.expiresMillis == 0
		}
	}
	return p
}

// passesQueue reports whether an Acquire without an entry takes over s ahead of its waiters. They
// may have died too, and each would be granted the lock in turn. So a peer in a crash loop would
// keep it from every client whose wait limit is shorter than a dead entry lasts.
func passesQueue(s state, waitLimit, now time.Duration) bool {
	return s.abandoned(now) && waitLimit < s.entries[0].ttl
}

// yields reports whether even a waiter with an entry must leave the record to a renewal.
func (p *position) yields() bool { return p.queued && p.ahead > 0 && p.overdue && p.distant }

// credit returns the credit of a new heartbeat. Each write of another client can cost a
// renewal one conflict, so others get as many as fit into a third of the lease, rounded up, and
// at least enough for one new entry. Two more are for this write and the renewal.
// Before a round trip has been measured, it allows for a full queue.
func credit(ttl, conflictTime time.Duration) uint64 {
	if conflictTime == 0 {
		return maxQueue*entryCost + 2
	}
	return max(uint64(ttl/3/conflictTime)+1, entryCost) + 2
}

// excused returns s, the record after a release, with the waiters far back excused from a heartbeat.
// Heartbeats of a long queue would otherwise crowd out the grants. A stored expiry would pass anyway.
func (s state) excused() state {
	s.entries = slices.Clone(s.entries)
	for i := s.held + maxWatchers; i < len(s.entries); i++ {
		if e := &s.entries[i]; e.expiresMillis == 0 {
			e.excused, e.observed = e.excused+1, false
		}
	}
	return s
}

// joinPercent returns the part of the holders' credit with which a new entry in v pays for its removal.
// A client that joins a long queue at first sight may be in a crash loop, and never pay for giving up.
func joinPercent(v *view) uint64 {
	if !v.contended && len(v.queue()) > maxWatchers {
		return leavePercent
	}
	return 0
}

// backoff is what an Acquire has learned from its conflicts since its last write.
type backoff struct {
	conflicts    int           // since the last grant to another client
	backoffFrom  time.Duration // when it began to back off
	backoffUntil time.Duration // it does not write before
	passed       int           // conflicts with such grants
	askedAt      int           // the value of passed when it last asked for a pause
	joined       bool          // there was such a write
}

// noteConflict records that a write in the given mode found v in place of base. Backing off
// from grants and releases would favor those who make them.
func (b *backoff) noteConflict(base, v *view, mode Mode) {
	newReader := mode == Exclusive && v.held > 0 && !base.holds(v.entries[v.held-1].id)
	if v.token != base.token || v.held == 0 || newReader {
		b.conflicts, b.passed = 0, b.passed+1
	} else {
		b.conflicts++
	}
}

// phase is how an Acquire came by its view of the record.
type phase int

const (
	phaseOutdated phase = iota // it has slept or failed since, and must read
	phaseGuessing              // from an earlier call; good enough for a write, which may conflict
	phaseCurrent               // from a reply, and a watch since then
)

// firstPhase returns the phase in which an Acquire begins. latest may be nil.
//
// A write that guesses the revision saves a read if the guess is right. A free lock that
// others use would not be free any more, and a client that reacquires it in a loop would leave
// them no gap to write in.
func firstPhase(latest *view, caps Capabilities) phase {
	if latest == nil && caps.ConflictReturnsCurrent || latest != nil && (!latest.contended || latest.held > 0) {
		return phaseGuessing
	}
	return phaseOutdated
}

// situation is all that the policy knows of an Acquire.
type situation struct {
	position
	backoff
	phase        phase
	inRecord     bool // it has an entry, or a write in doubt
	impatient    bool // its client has given up waiting for these holders before
	began        time.Duration
	changedAt    time.Duration // when the client first saw this version of the record
	heartbeatAt  time.Duration // when its entry is due for renewal, unless it is excused
	deadline     time.Duration // the end of its wait limit
	stalledSince time.Duration // when it last saw the lock change hands, or began
	roundTrip    time.Duration
	canWatch     bool
	renewEvery   time.Duration
	pollEvery    time.Duration
}

// action is the next step of an Acquire.
type action int

const (
	actionRead     action = iota // read the record
	actionJoin                   // write the entry, as a holder if nobody is ahead
	actionWithdraw               // remove the entry, and the expired ones
	actionAsk                    // ask the holders for a pause
	actionGiveUp                 // return a HeldError
	actionWatch                  // wait for a change, at most until the given time
	actionPoll                   // sleep until the given time, and read
)

// next is the waiting policy. It only decides when an Acquire writes; the rules decide
// what it writes. So a bug here can make the lock slow, but not unsafe.
func (s *situation) next(now time.Duration) (_ action, until time.Duration) {
	step, at := s.nextWrite(now)
	// During a backoff, a holder's entry would expire, and any number of grants would pass a newcomer.
	if s.queued && s.ahead > 0 || !s.queued && s.stalledSince <= s.backoffFrom {
		at = max(at, s.backoffUntil)
	}
	switch {
	case s.phase == phaseOutdated, s.phase == phaseGuessing && (step != actionJoin || now < at):
		return actionRead, now
	case step == actionJoin && s.needsPause() && now < s.deadline:
		return actionAsk, now
	case now >= at, step == actionGiveUp:
		return step, now
	case s.canWatch && s.ahead <= maxWatchers:
		return actionWatch, at
	}
	return actionPoll, min(at, now+s.pollDelay(now))
}

// needsPause reports whether an Acquire has been passed too often, or has lost its place and been passed again.
func (s *situation) needsPause() bool {
	return s.passed >= s.askedAt+maxPassed || s.joined && !s.queued && s.passed > 0 && s.askedAt == 0
}

// nextWrite returns what an Acquire does next if the record does not change, and when.
func (s *situation) nextWrite(now time.Duration) (_ action, at time.Duration) {
	starved := s.askedAt > 0 // a pause is for it, and it writes only once
	heartbeatAt := s.heartbeatAt
	if s.waiters >= maxWatchers { // others may have seen it excused a poll earlier
		heartbeatAt = max(heartbeatAt, s.seenAt-s.pollEvery+s.renewEvery)
	}
	at = now
	switch {
	case s.ahead == 0 && s.noCredit && !s.queued && !starved: // a reader, which a dead one must not block
		return actionJoin, s.changedAt + s.gap
	case s.ahead == 0:
		return actionJoin, now
	case s.yields() && !starved:
		return actionJoin, s.freeAt
	case now >= s.deadline && (s.inRecord || s.sawExpired): // those ahead may never see the expiry
		return actionWithdraw, now
	case now >= s.deadline:
		return actionGiveUp, now
	case s.queued && (s.overdue || s.noCredit): // a newcomer sees late that a holder is overdue
		at = heartbeatAt + s.renewEvery
	case s.queued:
		at = heartbeatAt
	case s.waiters >= maxQueue, (s.noCredit || s.slow) && !starved:
		at = never
	case s.late && s.impatient && !starved:
		at = s.began + s.renewEvery
	}
	return actionJoin, min(at, s.freeAt, s.deadline)
}

// pollDelay returns how long to sleep between reads. Each entry ahead needs at least a
// round trip to leave, and a lock that has been held for long is likely to stay held.
func (s *situation) pollDelay(now time.Duration) time.Duration {
	return min(s.pollEvery, max(s.pollEvery/pollRange, time.Duration(s.ahead)*s.roundTrip, (now-s.stalledSince)/2))
}

// retryDelay returns how long to sleep after n consecutive failed requests, which ends when a
// takeover is possible. r is a random number.
func (s *situation) retryDelay(n int, now time.Duration, r uint64) time.Duration {
	d := errorBackoff(n, s.pollEvery, r)
	if s.ahead > 0 {
		return min(d, s.freeAt-now)
	}
	return d
}

// conflictBackoff returns how long a client does not write after n consecutive conflicts.
// r is a random number. The first conflict may only mean that its view was old. After
// that the window doubles, up to a round trip for each client of a full queue. Exclusive
// holders and renewals do not back off, so they get through.
func conflictBackoff(n int, roundTrip time.Duration, cfg *Config, r uint64) time.Duration {
	if n <= 1 {
		return 0
	}
	slots := time.Duration(min(1<<min(n-1, 30), maxQueue))
	slot := max(roundTrip, time.Microsecond) // a coarse clock may measure 0
	return time.Duration(r % uint64(min(slots*slot, cfg.waiterTTL())))
}

// errorBackoff returns how long to sleep after n consecutive failed requests: from limit/16,
// doubling up to limit, ±25 %. r is a random number.
func errorBackoff(n int, limit time.Duration, r uint64) time.Duration {
	d := limit >> max(0, 5-n)
	return d - d/4 + time.Duration(r%uint64(d/2+1))
}
