package lock

import (
	"slices"
	"time"
)

// rules are the decisions of the lock. Each is a pure function of a record, the
// times at which it was seen, the local clock and the settings; the rest of the
// package only carries them out.
//
// They are called through a table so that a mutant can replace one of them (see mutant.go).
type rules struct {
	leaseEnd       func(sentAt, repliedAt, ttl time.Duration, driftPPM int64) time.Duration
	takeoverAt     func(seenAt, ttl time.Duration, driftPPM int64) time.Duration
	sameHeartbeat  func(then, now holder) bool
	grantToken     func(s *state, want Mode) uint64
	compatible     func(held, want Mode) bool
	turn           func(s *state, entryID string, want Mode) int
	successor      func(free *state) *state
	successorFrom  func(enqueuedAt, noticedAt time.Duration) time.Duration
	downgraded     func(s *state, writer string, reader holder) *state
	inDoubtOutcome outcome
	joinHeartbeat  bool
	endSession     bool
	ordered        func(names []string) []string // the lock order of AcquireAll
}

// outcome is what the lock assumes about a write in doubt.
type outcome int

const (
	outcomeUnknown outcome = iota
	outcomeFailed
	outcomeApplied
)

func correctRules() rules {
	return rules{
		leaseEnd:       leaseEnd,
		takeoverAt:     takeoverAt,
		sameHeartbeat:  sameHeartbeat,
		grantToken:     grantToken,
		compatible:     compatible,
		turn:           turnOf,
		successor:      successorOf,
		successorFrom:  func(enqueuedAt, _ time.Duration) time.Duration { return enqueuedAt },
		downgraded:     downgraded,
		inDoubtOutcome: outcomeUnknown,
		joinHeartbeat:  true,
		endSession:     true,
		ordered:        func(names []string) []string { return slices.Sorted(slices.Values(names)) },
	}
}

// driftOver returns by how much two clocks that differ by driftPPM diverge over d,
// rounded up.
func driftOver(d time.Duration, driftPPM int64) time.Duration {
	const million = 1_000_000
	whole, rest := int64(d)/million, int64(d)%million
	return time.Duration(whole*driftPPM + (rest*driftPPM+million-1)/million)
}

// leaseEnd returns when a holder must consider its lease expired. A lease counts from
// when the request that obtained it was sent, because the store cannot have applied
// it earlier. It ends early by the drift, because the holder's clock may run slow.
func leaseEnd(sentAt, _, ttl time.Duration, driftPPM int64) time.Duration {
	return sentAt + ttl - driftOver(ttl, driftPPM)
}

// takeoverAt returns when a contender may take the lock over from a holder whose
// heartbeat has not changed since seenAt: after a whole lease plus the drift, because
// the contender's clock may run fast. seenAt is the time at which the reply arrived;
// a renewal applied after the read has changed the sequence number.
func takeoverAt(seenAt, ttl time.Duration, driftPPM int64) time.Duration {
	return seenAt + ttl + driftOver(ttl, driftPPM)
}

// sameHeartbeat reports whether the holder has not renewed between two records.
func sameHeartbeat(then, now holder) bool { return then.id == now.id && then.seq == now.seq }

// sameGrant reports whether a and b are the same grant.
func sameGrant(a, b holder) bool { return a.id == b.id }

// grantToken returns the token of the next grant. It is greater than that of every
// earlier grant, however that one ended.
func grantToken(s *state, _ Mode) uint64 { return s.token + 1 }

// compatible reports whether a lock held in one mode can also be acquired in another.
func compatible(held, want Mode) bool { return held == Shared && want == Shared }

// availableAt returns when a contender may acquire the lock in the given mode: once
// it may take over from every holder. free reports that it need not wait because the
// lock has no holder, or its mode is compatible; at is then 0.
func (r *rules) availableAt(v *view, want Mode, driftPPM int64) (at time.Duration, free bool) {
	if len(v.state.holders) == 0 || r.compatible(v.state.mode, want) {
		return 0, true
	}
	for i, h := range v.state.holders {
		if t := r.takeoverAt(v.seenAt[i], h.ttl, driftPPM); i == 0 || t > at {
			at = t
		}
	}
	return at, false
}

// grant returns the record of v with h as a holder. A reader joins the readers whose
// leases have not expired and shares their token; any other grant has a new token.
func (r *rules) grant(v *view, h holder, mode Mode, driftPPM int64, now time.Duration) *state {
	if r.compatible(v.state.mode, mode) {
		var live []holder
		for i, other := range v.state.holders {
			if !r.expired(v, i, driftPPM, now) {
				live = append(live, other)
			}
		}
		if len(live) > 0 {
			return v.state.heldBy(v.state.mode, v.state.token, append(live, h)...)
		}
	}
	return v.state.heldBy(mode, r.grantToken(v.state, mode), h)
}

// downgraded returns the record in which reader replaces the given writer, or nil if
// that writer no longer holds the lock. The token increases, so that a resource
// rejects a delayed write of the writer that arrives after a read.
func downgraded(s *state, writer string, reader holder) *state {
	if !contains(s, writer) {
		return nil
	}
	return s.heldBy(Shared, s.token+1, reader)
}

// expired reports whether holder i has gone without a renewal for long enough to be
// taken over.
func (r *rules) expired(v *view, i int, driftPPM int64, now time.Duration) bool {
	return now >= r.takeoverAt(v.seenAt[i], v.state.holders[i].ttl, driftPPM)
}

// withoutDead returns the record that reader id writes when it renews: v without dead
// readers, and without a dead first waiter, which would block new readers. Otherwise
// the record would grow for as long as readers keep arriving and dying. Readers with
// a session have no heartbeat in this record; a writer checks their sessions.
func (r *rules) withoutDead(v *view, id string, driftPPM int64, now time.Duration) *state {
	s := v.state
	if s.mode != Shared {
		return s
	}
	for i, h := range v.state.holders {
		if h.id != id && h.session == "" && r.expired(v, i, driftPPM, now) {
			s = s.without(h.id)
		}
	}
	if len(s.queue) > 0 && now >= r.takeoverAt(v.headSeenAt, s.queue[0].ttl, driftPPM) {
		next := *s
		next.queue = s.queue[1:]
		s = &next
	}
	return s
}

// successorOf returns the record after a hand-off to the first waiter. free is the
// record without the old holder; it is returned unchanged if other holders remain, or
// if the first waiter is a reader, which others may join. The grant keeps the
// sequence number of the queue write, so the successor counts its lease from when it
// sent that write.
func successorOf(free *state) *state {
	if len(free.holders) > 0 || len(free.queue) == 0 || free.queue[0].mode != Exclusive {
		return free
	}
	next := free.heldBy(Exclusive, free.token+1, free.queue[0].holder)
	next.queue = free.queue[1:]
	return next
}

// headIsFresh reports whether the first queue entry was certainly written less than a
// third of its TTL ago. A lease counted from then has as much time left as any lease
// before its renewal, and the waiter is probably alive. If it is dead, it blocks the
// lock like a dead holder.
func (v *view) headIsFresh(now time.Duration) bool {
	return len(v.queued) > 0 && now-v.queued[0].absentAt < v.state.queue[0].ttl/3
}

// observe returns the view after reading s at readAt, given the previous view or
// nil. An unchanged heartbeat keeps the time at which it was first seen.
func (r *rules) observe(before *view, rev Revision, s *state, readAt time.Duration) *view {
	block := &struct { // one allocation, as there is almost always one holder
		view
		first [1]time.Duration
	}{}
	v := &block.view
	v.rev, v.state, v.since, v.readAt, v.hold = rev, s, readAt, readAt, estimateHold(before, s, readAt)
	if before != nil {
		v.roundTrip = before.roundTrip
	}
	if before != nil && before.state.token == s.token && slices.EqualFunc(before.state.holders, s.holders, sameGrant) {
		v.since = before.since
	}
	if s.mode != Exclusive && len(s.queue) > 0 {
		v.headSeenAt = readAt
		if before != nil && before.state.mode != Exclusive && len(before.state.queue) > 0 &&
			r.sameHeartbeat(before.state.queue[0].holder, s.queue[0].holder) {
			v.headSeenAt = before.headSeenAt
		}
	}
	v.queued, v.firstSince = sightings(before, s, readAt), firstSince(before, s, readAt)
	if len(s.holders) == 0 {
		return v
	}
	v.seenAt = block.first[:]
	if len(s.holders) > 1 {
		v.seenAt = make([]time.Duration, len(s.holders))
	}
	for i, h := range s.holders {
		v.seenAt[i] = readAt
		if before == nil {
			continue
		}
		for j, known := range before.state.holders {
			if r.sameHeartbeat(known, h) {
				v.seenAt[i] = before.seenAt[j]
			}
		}
	}
	return v
}

// firstSince returns when the first waiter of s, which was read at readAt, was first
// seen at the head of the queue.
func firstSince(before *view, s *state, readAt time.Duration) time.Duration {
	if before != nil && len(before.state.queue) > 0 && len(s.queue) > 0 && before.state.queue[0].id == s.queue[0].id {
		return before.firstSince
	}
	return readAt
}

// never is earlier than any time that matters.
const never = -2 * maxTTL

// sighting bounds when a queue entry was written.
type sighting struct {
	absentAt time.Duration // it was not there yet
	seenAt   time.Duration // it was first seen
}

// sightings returns one sighting for each queue entry of s, which was read at readAt.
// Entries keep their order.
func sightings(before *view, s *state, readAt time.Duration) []sighting {
	if len(s.queue) == 0 {
		return nil
	}
	times, next := make([]sighting, len(s.queue)), 0
	for i, w := range s.queue {
		if before == nil {
			times[i] = sighting{never, readAt}
			continue
		}
		times[i] = sighting{before.readAt, readAt}
		for j := next; j < len(before.queued); j++ {
			if known := before.state.queue[j]; known.id == w.id && known.seq == w.seq {
				times[i], next = before.queued[j], j+1
				break
			}
		}
	}
	return times
}

// aheadSince returns since when all queue entries before the given one have been seen,
// or all entries if that one is not in the queue.
func (v *view) aheadSince(entryID string) time.Duration {
	since := never
	for i, w := range v.state.queue {
		if w.id == entryID {
			break
		}
		since = max(since, v.queued[i].seenAt)
	}
	return since
}

// grantStatus is the status of a grant according to a record.
type grantStatus int

const (
	statusHeld     grantStatus = iota // the grant is among the holders
	statusStale                       // the record is older than the grant: a stale read
	statusFreed                       // the lock is free and was not granted since, or the record was removed
	statusReplaced                    // the lock was granted to another client since
)

// statusOf returns the status of the grant with id and token according to s.
// Tokens order the grants, so a record with a smaller token was written before
// ours, however late it was read. Token 0 means that the record was removed.
func statusOf(s *state, id string, token uint64) grantStatus {
	if _, ok := s.find(id); ok {
		return statusHeld
	}
	switch {
	case s.token == 0, s.token == token:
		return statusFreed
	case s.token < token:
		return statusStale
	default:
		return statusReplaced
	}
}

// renewAt returns when the next renewal is due.
func renewAt(sentAt, renewEvery time.Duration) time.Duration { return sentAt + renewEvery }

// jitter returns a duration from 3/4 d to 5/4 d, chosen by the random number r, so
// that contenders that collided once do not keep colliding.
func jitter(d time.Duration, r uint64) time.Duration {
	if d <= 0 {
		return 0
	}
	return d - d/4 + time.Duration(r%uint64(d/2+1))
}

// view is a record as this client last saw it, and when it first saw the current
// heartbeat of each holder. It is immutable.
type view struct {
	rev        Revision
	state      *state
	seenAt     []time.Duration
	since      time.Duration // when it was first seen with these holders, or without any
	readAt     time.Duration
	roundTrip  time.Duration // of this client's last grant, if it has had one
	hold       holdEstimate
	queued     []sighting    // of each queue entry
	ended      bool          // for a session's record: this client ended the session
	firstSince time.Duration // when the first waiter was first seen at the head
	headSeenAt time.Duration // like seenAt, of the first waiter while no writer holds the lock
}
