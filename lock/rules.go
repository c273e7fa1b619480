package lock

import (
	"slices"
	"time"
)

// rules are the decisions of the lock. Each is a pure function of a record, the
// times at which it was seen, the local clock and the settings; the rest of the
// package only carries them out.
//
// They are called through a table so that package subjects can replace one of
// them (see mutant.go) and check that the harness detects it.
type rules struct {
	leaseEnd      func(sentAt, repliedAt, ttl time.Duration, driftPPM int64) time.Duration
	takeoverAt    func(seenAt, ttl time.Duration, driftPPM int64) time.Duration
	sameHeartbeat func(then, now holder) bool
	grantToken    func(s *state, want Mode) uint64
	together      func(held, want Mode) bool
	turn          func(s *state, place string, want Mode) int
	successor     func(free *state) *state
	successorFrom func(placedAt, noticedAt time.Duration) time.Duration
	downgraded    func(s *state, writer string, reader holder) *state
	unansweredIs  answer
	joinHeartbeat bool
	endSession    bool
	ordered       func(names []string) []string // those of AcquireAll
}

// answer is how a write without a reply is interpreted.
type answer int

const (
	unknown answer = iota
	failure
	success
)

func soundRules() rules {
	return rules{
		leaseEnd:      leaseEnd,
		takeoverAt:    takeoverAt,
		sameHeartbeat: sameHeartbeat,
		grantToken:    grantToken,
		together:      together,
		turn:          turnOf,
		successor:     successorOf,
		successorFrom: func(placedAt, _ time.Duration) time.Duration { return placedAt },
		downgraded:    downgraded,
		unansweredIs:  unknown,
		joinHeartbeat: true,
		endSession:    true,
		ordered:       func(names []string) []string { return slices.Sorted(slices.Values(names)) },
	}
}

// driftOver returns by how much two clocks that differ by driftPPM diverge over d,
// rounded up.
func driftOver(d time.Duration, driftPPM int64) time.Duration {
	const million = 1_000_000
	whole, rest := int64(d)/million, int64(d)%million
	return time.Duration(whole*driftPPM + (rest*driftPPM+million-1)/million)
}

// leaseEnd returns when a holder must consider its lease expired. A lease counts
// from when the request that earned it was sent, because the store cannot have
// applied it earlier. It ends early by the drift, because the holder's clock may
// run slow.
func leaseEnd(sentAt, _, ttl time.Duration, driftPPM int64) time.Duration {
	return sentAt + ttl - driftOver(ttl, driftPPM)
}

// takeoverAt returns when a contender may take the lock over from a holder whose
// heartbeat has not changed since seenAt: after a whole lease plus the drift,
// because the contender's clock may run fast. seenAt is the time at which the reply
// arrived; a renewal applied after the read has changed the beat.
func takeoverAt(seenAt, ttl time.Duration, driftPPM int64) time.Duration {
	return seenAt + ttl + driftOver(ttl, driftPPM)
}

// sameHeartbeat reports whether the holder has not renewed between two records.
func sameHeartbeat(then, now holder) bool { return then.id == now.id && then.beat == now.beat }

// sameGrant reports whether two holders are the same one.
func sameGrant(a, b holder) bool { return a.id == b.id }

// grantToken returns the token of the next grant. It is greater than that of every
// earlier grant, however that one ended.
func grantToken(s *state, _ Mode) uint64 { return s.token + 1 }

// together reports whether a lock that is held in one mode can be acquired in another
// at the same time.
func together(held, want Mode) bool { return held == Shared && want == Shared }

// availableAt returns when a contender may acquire the lock in the given mode: once it
// may take over from every holder. free reports that it need not wait because nobody
// holds the lock, or only readers do and it wants to be one; at is then 0.
func (r *rules) availableAt(v *view, want Mode, driftPPM int64) (at time.Duration, free bool) {
	if len(v.state.holders) == 0 || r.together(v.state.mode, want) {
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
// leases have not ended, and has their token; otherwise there is a new one.
func (r *rules) grant(v *view, h holder, mode Mode, driftPPM int64, now time.Duration) *state {
	if r.together(v.state.mode, mode) {
		var live []holder
		for i, other := range v.state.holders {
			if !r.silent(v, i, driftPPM, now) {
				live = append(live, other)
			}
		}
		if len(live) > 0 {
			return v.state.heldBy(v.state.mode, v.state.token, append(live, h)...)
		}
	}
	return v.state.heldBy(mode, r.grantToken(v.state, mode), h)
}

// downgraded returns the record in which a reader has taken the place of the writer with the given id, or nil
// if that no longer holds the lock. The token rises, so that a resource rejects what the writer sent and
// arrives after a read.
func downgraded(s *state, writer string, reader holder) *state {
	if !contains(s, writer) {
		return nil
	}
	return s.heldBy(Shared, s.token+1, reader)
}

// silent reports whether holder i has not renewed for so long that others may take over from it.
func (r *rules) silent(v *view, i int, driftPPM int64, now time.Duration) bool {
	return now >= r.takeoverAt(v.seenAt[i], v.state.holders[i].ttl, driftPPM)
}

// withoutDead returns the record of v as a reader with the given id leaves it that renews its lease: without
// the readers that have died, and without a first waiter that has, and would keep further readers out. Else
// the record would grow for as long as readers come, die and are followed by others. Those with a session have no
// heartbeat here; whoever wants to write finds out about them.
func (r *rules) withoutDead(v *view, id string, driftPPM int64, now time.Duration) *state {
	s := v.state
	if s.mode != Shared {
		return s
	}
	for i, h := range v.state.holders {
		if h.id != id && h.session == "" && r.silent(v, i, driftPPM, now) {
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

// successorOf returns the record after a release that hands the lock to the first waiter, or free,
// the record without the old holder, if there is no successor: if others still hold the lock, or if
// the first waiter is a reader, with whom others may come. The grant counts from when the place in
// the queue was sent: it has the beat of that write, and the successor knows its time.
func successorOf(free *state) *state {
	if len(free.holders) > 0 || len(free.queue) == 0 || free.queue[0].mode != Exclusive {
		return free
	}
	next := free.heldBy(Exclusive, free.token+1, free.queue[0].holder)
	next.queue = free.queue[1:]
	return next
}

// fresh reports whether the first place in the queue was certainly written less than a third of
// its ttl ago. Then as much is left of a lease that counts from there as of any before its renewal, and the waiter is hardly
// dead: if it is, it blocks the lock as if it had died as the holder.
func (v *view) fresh(now time.Duration) bool {
	return len(v.queued) > 0 && now-v.queued[0].absentAt < v.state.queue[0].ttl/3
}

// observe returns the view after reading s at readAt, given the previous view or
// nil. An unchanged heartbeat keeps the time at which it was first seen.
func (r *rules) observe(before *view, rev Revision, s *state, readAt time.Duration) *view {
	block := &struct { // one block of memory, as there is almost always one holder
		view
		first [1]time.Duration
	}{}
	v := &block.view
	v.rev, v.state, v.since, v.readAt, v.pace = rev, s, readAt, readAt, paceOf(before, s, readAt)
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

// firstSince returns when the first waiter of s, which was read at readAt, was first seen in that place.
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
			if known := before.state.queue[j]; known.id == w.id && known.beat == w.beat {
				times[i], next = before.queued[j], j+1
				break
			}
		}
	}
	return times
}

// aheadSince returns since when all queue entries before the given one have been seen,
// or all entries if that one is not in the queue.
func (v *view) aheadSince(place string) time.Duration {
	since := never
	for i, w := range v.state.queue {
		if w.id == place {
			break
		}
		since = max(since, v.queued[i].seenAt)
	}
	return since
}

// standing is the status of a grant according to a record.
type standing int

const (
	standingMine     standing = iota // the grant is among the holders
	standingOld                      // the record is older than the grant: a stale read
	standingFreed                    // the lock is free and was not granted since, or the record was removed
	standingReplaced                 // the lock was granted to somebody else since
)

// standingOf returns the status of the grant with id and token according to s.
// Tokens order the grants, so a record with a smaller token was written before
// ours, however late it was read. Token 0 means that the record was removed.
func standingOf(s *state, id string, token uint64) standing {
	if _, ok := s.find(id); ok {
		return standingMine
	}
	switch {
	case s.token == 0, s.token == token:
		return standingFreed
	case s.token < token:
		return standingOld
	default:
		return standingReplaced
	}
}

// renewAt returns when the next renewal is due.
func renewAt(sentAt, renewEvery time.Duration) time.Duration { return sentAt + renewEvery }

// between returns a duration from 3/4 d to 5/4 d, chosen by the random number r, so
// that contenders that collided once do not keep colliding.
func between(d time.Duration, r uint64) time.Duration {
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
	pace       pace
	queued     []sighting    // of each queue entry
	ended      bool          // of a session's record: it was ended by this client
	firstSince time.Duration // when the first waiter was first seen as the first
	headSeenAt time.Duration // like seenAt, of the first waiter while no writer holds the lock
}
