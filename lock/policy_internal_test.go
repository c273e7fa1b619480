package lock

import (
	"testing"
	"time"
)

func TestPolicyPosition(t *testing.T) {
	r := rulesFor(&Config{})
	for _, c := range []struct {
		record string
		me     string // an upper-case id is a writer
		want   position
	}{
		{"|", "X", position{}},
		{"A | B", "X", position{ahead: 2, waiters: 1}},
		{"A | B C", "B", position{ahead: 1, queued: true}},
		{"A | B", "A", position{queued: true}},
		{"a b |", "x", position{}},
		{"a b |", "X", position{ahead: 2}},
		{"a | B c", "x", position{ahead: 1, waiters: 2}},
		{"A! | B! C", "X", position{ahead: 1, waiters: 1, sawExpired: true}},
		{"A | X B!", "X", position{ahead: 1, queued: true}},
	} {
		c.want.freeAt = -never
		if c.want.ahead > 0 {
			c.want.freeAt, c.want.noExpiry = 10, true
		}
		s := parse(c.record)
		if got := r.positionOf(s, s.index(c.me), parse(c.me).entries[0].mode, 0); got != c.want {
			t.Errorf("%s in %.20q: %+v, want %+v", c.me, c.record, got, c.want)
		}
	}
}

func TestPolicyPositionIsFreeAtLastExpiry(t *testing.T) {
	r := rulesFor(&Config{})
	for _, expiries := range [][]time.Duration{{-9, -5, -7}, {-5, -9, -7}, {-7, -9, -5}} { // a clock may read less than zero
		s := parse("a b | C")
		for i, at := range expiries {
			s.entries[i].takeoverAt, s.entries[i].expiresMillis = at, 1
		}
		if p := r.positionOf(s, -1, Exclusive, -20); p.freeAt != -5 || p.noExpiry {
			t.Errorf("%v: %+v", expiries, p)
		}
	}
}

func TestPolicyPositionShowsOverdueHolder(t *testing.T) {
	r := rulesFor(&Config{})
	for now, want := range map[time.Duration]bool{3: false, 4: true, 9: true, 10: false} {
		if p := r.positionOf(parse("A |"), -1, Exclusive, now); p.overdue != want {
			t.Errorf("at %d of 10: %+v", now, p)
		}
	}
}

func TestPolicyNext(t *testing.T) {
	const now = 1000
	for _, c := range []struct {
		name   string
		change func(*situation)
		want   action
		until  time.Duration
	}{
		{"a waiter watches until its heartbeat", func(*situation) {}, actionWatch, 1300},
		{"or until a takeover", func(s *situation) { s.freeAt = 1200 }, actionWatch, 1200},
		{"or until its limit", func(s *situation) { s.deadline = 1100 }, actionWatch, 1100},
		{"the last watcher", func(s *situation) { s.ahead = maxWatchers }, actionWatch, 1300},
		{"the first poller", func(s *situation) { s.ahead = maxWatchers + 1 }, actionPoll, now + 5*(maxWatchers+1)},
		{"no watch", func(s *situation) { s.canWatch = false }, actionPoll, now + 5},
		{"a poll is not too frequent", func(s *situation) { s.canWatch, s.roundTrip = false, 0 }, actionPoll, now + 1},
		{"polls slow down while the lock stays held", func(s *situation) { s.canWatch, s.stalledSince = false, now-100 }, actionPoll, now + 50},
		{"up to PollEvery", func(s *situation) { s.canWatch, s.stalledSince = false, 0 }, actionPoll, now + pollRange},
		{"a poll ends at the heartbeat", func(s *situation) { s.canWatch, s.heartbeatAt = false, now+2 }, actionPoll, now + 2},
		{"the heartbeat is due", func(s *situation) { s.heartbeatAt = now }, actionJoin, now},
		{"nobody is ahead", func(s *situation) { s.ahead = 0 }, actionJoin, now},
		{"nobody is ahead at the limit", func(s *situation) { s.ahead, s.deadline = 0, now }, actionJoin, now},
		{"a newcomer", func(s *situation) { s.queued, s.inRecord = false, false }, actionJoin, now},
		{"a full queue", func(s *situation) { s.queued, s.waiters, s.ahead = false, maxQueue, maxQueue }, actionPoll, now + pollRange},
		{"an outdated view", func(s *situation) { s.phase, s.ahead = phaseOutdated, 0 }, actionRead, now},
		{"a guess is enough to write", func(s *situation) { s.phase, s.ahead = phaseGuessing, 0 }, actionJoin, now},
		{"but not to wait", func(s *situation) { s.phase = phaseGuessing }, actionRead, now},
		{"far back in a moving queue", func(s *situation) { s.waiters, s.seenAt, s.renewEvery = maxWatchers, now, 500 }, actionWatch, 1500 - pollRange},
		{"near its head", func(s *situation) { s.waiters, s.seenAt, s.renewEvery = maxWatchers-1, now, 500 }, actionWatch, 1300},
		{"passed too often", func(s *situation) { s.queued, s.passed = false, maxPassed }, actionAsk, now},
		{"passed after losing its place", func(s *situation) { s.queued, s.joined, s.passed = false, true, 1 }, actionAsk, now},
		{"a pause is for who has asked", func(s *situation) { s.queued, s.noCredit, s.askedAt = false, true, maxPassed }, actionJoin, now},
		{"no credit", func(s *situation) { s.queued, s.noCredit = false, true }, actionWatch, 1900},
		{"a reader leaves a gap", func(s *situation) { s.position, s.changedAt = position{noCredit: true, gap: 8}, now-3 }, actionWatch, now + 5},
		{"a heartbeat needs no credit", func(s *situation) { s.heartbeatAt, s.noCredit = now, true }, actionJoin, now},
		{"but is late", func(s *situation) { s.heartbeatAt, s.renewEvery, s.noCredit = now, 3, true }, actionWatch, now + 3},
		{"and waits if a renewal is due", func(s *situation) { s.heartbeatAt, s.distant, s.overdue = 0, true, true }, actionWatch, 1900},
		{"nor does a waiter leave", func(s *situation) { s.deadline, s.distant, s.overdue = now, true, true }, actionWatch, 1900},
		{"a late entry", func(s *situation) { s.queued, s.late = false, true }, actionJoin, now},
		{"a late entry after giving up", func(s *situation) { s.queued, s.late, s.impatient, s.renewEvery = false, true, true, 1500 }, actionWatch, 1500},
		{"an overdue holder", func(s *situation) { s.queued, s.overdue = false, true }, actionJoin, now},
		{"delays a heartbeat", func(s *situation) { s.heartbeatAt, s.renewEvery, s.overdue = now, 3, true }, actionWatch, now + 3},
		{"by one interval only", func(s *situation) { s.heartbeatAt, s.renewEvery, s.overdue = now-3, 3, true }, actionJoin, now},
		{"a backoff delays a write", func(s *situation) { s.heartbeatAt, s.backoffUntil = now, 1050 }, actionWatch, 1050},
		{"but not a holder's", func(s *situation) { s.ahead, s.backoffUntil = 0, 1050 }, actionJoin, now},
		{"a grant ends a newcomer's", func(s *situation) { s.queued, s.backoffUntil = false, 1050 }, actionJoin, now},
		{"if it is later", func(s *situation) { s.queued, s.backoffFrom, s.backoffUntil = false, now, 1050 }, actionWatch, 1050},
		{"the limit", func(s *situation) { s.deadline = now }, actionWithdraw, now},
		{"the limit with a write in doubt", func(s *situation) { s.deadline, s.queued = now, false }, actionWithdraw, now},
		{"the limit during a backoff", func(s *situation) { s.deadline, s.backoffUntil = now, 1050 }, actionWatch, 1050},
		{"a try", func(s *situation) { s.deadline, s.queued, s.inRecord = now, false, false }, actionGiveUp, now},
		{"a try sees an expiry", func(s *situation) { s.deadline, s.inRecord, s.sawExpired = now, false, true }, actionWithdraw, now},
	} {
		s := situation{
			position: position{ahead: 1, freeAt: 1900, queued: true}, inRecord: true, heartbeatAt: 1300, deadline: never,
			phase: phaseCurrent, stalledSince: now, roundTrip: 5, canWatch: true, pollEvery: pollRange,
		}
		c.change(&s)
		if got, until := s.next(now); got != c.want || until != c.until {
			t.Errorf("%s: action %d until %d, want %d until %d", c.name, got, until, c.want, c.until)
		}
	}
}

func TestPolicyConflictBackoff(t *testing.T) {
	const ms = time.Millisecond
	cfg := &Config{TTL: 10 * time.Second}
	for _, c := range []struct {
		conflicts         int
		roundTrip, window time.Duration
	}{{1, ms, 1}, {2, ms, 2 * ms}, {4, ms, 8 * ms}, {1000, ms, maxQueue * ms}, {1000, time.Second, cfg.TTL}, {2, 0, 2 * time.Microsecond}} {
		longest := conflictBackoff(c.conflicts, c.roundTrip, cfg, uint64(c.window-1))
		if longest != c.window-1 || conflictBackoff(c.conflicts, c.roundTrip, cfg, uint64(c.window)) != 0 {
			t.Errorf("%d conflicts at %s: the window is not %s", c.conflicts, c.roundTrip, c.window)
		}
	}
}

func TestPolicyErrorBackoff(t *testing.T) {
	for n, d := range map[int]time.Duration{1: 100, 2: 200, 4: 800, 5: 1600, 1000: 1600} {
		if low, high := errorBackoff(n, 1600, 0), errorBackoff(n, 1600, uint64(d/2)); low != d*3/4 || high != d*5/4 {
			t.Errorf("%d failures: %d to %d, want %d ± 25 %%", n, low, high, d)
		}
	}
}
