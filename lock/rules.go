package lock

import (
	"slices"
	"time"
)

// rules are the pure functions that decide what is written and how long a lease lasts.
// Every write of the lease record changes the writer's own entry, and removes the expired ones.
//
// Those in this table can be replaced by a test, to check that the harness detects the bug.
type rules struct {
	leaseEnd   func(sentAt, learnedAt, ttl time.Duration, driftPPM int64) time.Duration
	takeoverAt func(seenAt, ttl time.Duration, driftPPM int64) time.Duration
	sameSeq    func(then, now uint64) bool
	sameWriter func(holder, writer string) bool
	compatible func(held, want Mode) bool
	lockOrder  func(names []string) []string
	rewrite    func(owner string, before, after []byte) []byte // edits a record before it is written; or nil
	firstToken uint64
}

// rulesFor returns the rules of a client, whose Runtime may replace them. That adds
// no risk: a Runtime can already break any lock with a wrong clock.
func rulesFor(cfg *Config) rules {
	r := rules{
		leaseEnd:   leaseEnd,
		takeoverAt: takeoverAt,
		sameSeq:    func(then, now uint64) bool { return then == now },
		sameWriter: func(holder, writer string) bool { return holder == writer },
		compatible: func(held, want Mode) bool { return held == Shared && want == Shared },
		lockOrder:  func(names []string) []string { return slices.Sorted(slices.Values(names)) },
		firstToken: cfg.FirstToken,
	}
	if test, ok := cfg.Runtime.(interface{ ReplaceLockRules(rules ...any) }); ok {
		test.ReplaceLockRules(&r.leaseEnd, &r.takeoverAt, &r.sameSeq, &r.sameWriter,
			&r.compatible, &r.lockOrder, &r.rewrite)
	}
	return r
}

// leaseEnd returns when a holder must consider its lease expired. A lease counts from
// when its heartbeat was sent, because nobody can have seen it earlier. It ends early by
// the drift, because the holder's clock may run slow.
func leaseEnd(sentAt, _, ttl time.Duration, driftPPM int64) time.Duration {
	return sentAt + ttl - driftOver(ttl, driftPPM)
}

// takeoverAt returns when a client may remove an entry whose heartbeat it first received
// at seenAt: after a whole lease plus the drift, because its clock may run fast.
func takeoverAt(seenAt, ttl time.Duration, driftPPM int64) time.Duration {
	return seenAt + ttl + driftOver(ttl, driftPPM)
}

// driftOver returns the error of a clock with the given drift over d, rounded up.
func driftOver(d time.Duration, driftPPM int64) time.Duration {
	const million = 1_000_000
	whole, rest := int64(d)/million, int64(d)%million
	return time.Duration(whole*driftPPM + (rest*driftPPM+million-1)/million)
}

// expiresMillis returns the Unix time by which a lease has certainly ended, given a
// reading of a wall clock that is at most skew behind. The clock must be read after the
// time from which the lease counts.
func expiresMillis(wall time.Time, ttl, skew time.Duration) int64 {
	return min(max(1, wall.Add(ttl+skew).UnixMilli()+1), maxExpiresMillis)
}

// untilExpiry returns how long it takes at most until e has expired, given a reading of a
// wall clock that is at most skew ahead.
func untilExpiry(e *entry, wall time.Time, skew time.Duration) time.Duration {
	if e.expiresMillis == 0 {
		return e.ttl
	}
	return min(e.ttl, max(0, time.UnixMilli(e.expiresMillis).Sub(wall.Add(-skew))))
}

// expired reports whether this client may remove e.
func (e entry) expired(now time.Duration) bool { return e.observed && now >= e.takeoverAt }

// withoutExpired returns s without the holders that this client may remove.
func (s state) withoutExpired(now time.Duration) state {
	return s.without(func(e entry) bool { return e.expired(now) })
}

// excludedUntil returns when the holders of s stop excluding one in the given mode, if none
// of them renews.
func (r *rules) excludedUntil(s state, mode Mode) time.Duration {
	until := -never
	for _, h := range s.holders {
		if !r.compatible(h.mode, mode) {
			until = max(until, h.takeoverAt)
		}
	}
	return until
}

// admit returns s with e as a further holder. now must not be before excludedUntil. The grant
// of a free lock has a new token, and a reader that joins others shares theirs.
func (r *rules) admit(s state, e entry, now time.Duration) state {
	s = s.withoutExpired(now)
	if len(s.holders) == 0 {
		s.token, s.successor = max(s.token+1, r.firstToken), successor{}
	}
	s.holders = append(s.holders, e)
	return s
}

// downgrade returns s with reader in place of the given writer, and whether that writer
// still holds the lock. The token increases, so that a resource rejects a delayed write
// of the writer that arrives after a read.
func (r *rules) downgrade(s state, writer string, reader entry) (state, bool) {
	if len(s.holders) == 0 || !r.sameWriter(s.holders[0].id, writer) {
		return s, false
	}
	s.token, s.successor = s.token+1, successor{}
	return s.replace(0, reader), true
}

// lossIn returns what became of the grant with the given token, in a later record s that no
// longer lists it. Token 0 means that the record was deleted.
func lossIn(s state, token uint64) LostReason {
	switch {
	case s.token == 0:
		return LostFreed
	case s.token < token:
		return LostReset
	case s.token == token && (len(s.holders) == 0 || s.holders[0].mode == Shared):
		return LostFreed
	}
	return LostTaken
}
