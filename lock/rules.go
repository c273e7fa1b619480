package lock

import (
	"slices"
	"time"
)

// rules are the pure functions that decide what is written and how long a lease lasts.
// Every write is one change to the writer's own entry, followed by advance.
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

// findHeartbeat returns the index of the entry that has the heartbeat of e, or -1.
// Entries keep their order from one record to the next, so it starts at index from.
func (r *rules) findHeartbeat(entries []entry, e *entry, from int) int {
	for n := range entries {
		if i := (from + n) % len(entries); entries[i].id == e.id && r.sameSeq(entries[i].seq, e.seq) {
			return i
		}
	}
	return -1
}

// expired reports whether this client may remove e.
func (e *entry) expired(now time.Duration) bool { return e.observed && now >= e.takeoverAt }

// abandoned reports whether s has holders, and this client may remove them all.
func (s state) abandoned(now time.Duration) bool {
	return s.held > 0 && !slices.ContainsFunc(s.holders(), func(e entry) bool { return !e.expired(now) })
}

// advance removes the expired entries, and then grants the lock to the first waiter for
// as long as that one is compatible with the holders. A grant of a free lock has a new
// token; readers that join others share theirs.
//
// A waiter keeps its heartbeat when it becomes a holder. So its lease counts from its own
// last write, and if it has died, it blocks the lock no longer than it blocked the queue.
func (r *rules) advance(s state, now time.Duration) state {
	for i := len(s.entries) - 1; i >= 0; i-- {
		if s.entries[i].expired(now) {
			s = s.remove(i)
		}
	}
	if s.held == 0 && len(s.entries) > 0 {
		s.token, s.held = max(s.token+1, r.firstToken), 1
	}
	for s.held < len(s.entries) && r.compatible(s.entries[0].mode, s.entries[s.held].mode) {
		s.held++
	}
	return s
}

// downgrade returns s with reader in place of the given writer, and whether that writer
// still holds the lock. The token increases, so that a resource rejects a delayed write
// of the writer that arrives after a read.
func (r *rules) downgrade(s state, writer string, reader entry) (state, bool) {
	if s.held == 0 || !r.sameWriter(s.entries[0].id, writer) {
		return s, false
	}
	s.token++
	return s.replace(0, reader), true
}

// grantStatus is what a record says about a grant.
type grantStatus int

const (
	statusHeld     grantStatus = iota // the grant is among the holders
	statusStale                       // the record is older than the grant
	statusFreed                       // the grant is gone, and no later token was granted
	statusReplaced                    // the lock was granted again
)

// statusOf returns the status of the grant with the given id and token. Tokens order the
// grants, so a record with a smaller token was written earlier, however late it was read.
// Token 0 means that the record was deleted.
func statusOf(s state, id string, token uint64) grantStatus {
	switch {
	case s.holds(id):
		return statusHeld
	case s.token == 0, s.token == token:
		return statusFreed
	case s.token < token:
		return statusStale
	}
	return statusReplaced
}
