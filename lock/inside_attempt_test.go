package lock

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

func TestABeatIsForgottenInTheMomentInWhichItsLeaseEnds(t *testing.T) {
	c, _, _ := stillClient(t)
	a := &attempt{c: c}
	for _, step := range []struct {
		at   time.Duration
		kept int
	}{{0, 1}, {stillEnd - 1, 2}, {stillEnd, 2}, {2 * stillEnd, 1}} {
		a.recordSend(step.at)
		if len(a.sent) != step.kept {
			t.Errorf("after %s it keeps %d beats, want %d", step.at, len(a.sent), step.kept)
		}
	}
}

// A lock was handed to the place of an attempt that has tried to take it in the meantime. The record may come from
// a watch that is late, so a reply must tell whether that write can still be applied.
func TestAGrantToThePlaceIsLookedIntoWhileAnotherWriteIsOpen(t *testing.T) {
	c, s, _ := stillClient(t)
	v := s.seen(c, exclusive(3, stillHolder("a-1", 0)))
	a := &attempt{c: c, name: "k", ctx: t.Context(), id: "a-2", entryID: "a-1", writeInDoubt: true, writeRev: "0", requested: true, v: v}
	if _, done, err := a.step(t.Context()); done || err != nil {
		t.Error(done, err)
	}
	wantAsked(t, s, "the step", "get")
	if a.writeInDoubt {
		t.Error("the write still counts as open, though what it replaces is gone")
	}
}

func TestWhatAWatchBringsIsRememberedUnlessItIsOld(t *testing.T) {
	for token, want := range map[uint64]bool{2: false, 3: true, 4: true} {
		c, s, _ := stillClient(t)
		a := &attempt{c: c, name: "k", lastReply: s.seen(c, exclusive(3, stillHolder("b-1", 0)))}
		v := s.seen(c, exclusive(token, stillHolder("b-2", 0)))
		a.updateFromWatch(v)
		if got := c.cachedView("k") == v; got != want || a.v != v {
			t.Errorf("token %d after 3: remembered %t, want %t", token, got, want)
		}
	}
}

func TestALeaseThatEndsWithTheReplyIsNoGrant(t *testing.T) {
	for late, want := range map[time.Duration]bool{-1: true, 0: false} {
		c, s, rt := stillClient(t)
		free := s.seen(c, &state{token: 2})
		a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), v: free}
		s.before = func(string) error {
			rt.now += stillEnd + late
			return nil
		}
		l, err := a.writeGrant(t.Context(), exclusive(3, stillHolder("a-1", 0)), c.rt.Now())
		if err != nil || (l != nil) != want {
			t.Errorf("a reply %s after the end: granted %t, %v", late, l != nil, err)
		}
		if l != nil && a.writeInDoubt {
			t.Error("after the grant its write still counts as open")
		}
	}
}

func TestAGrantThatIsFoundInTheMomentOfItsEndIsEarnedAgain(t *testing.T) {
	c, s, rt := stillClient(t)
	a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), v: s.seen(c, exclusive(3, stillHolder("a-1", 0)))}
	a.recordSend(rt.now)
	rt.now += stillEnd
	if l, done, err := a.recoverGrant(t.Context()); l == nil || !done || err != nil {
		t.Error(l, done, err)
	}
	wantAsked(t, s, "the grant", "cas")
}

// A store that serves reads and no writes must not be asked at full speed.
func TestAReadIsNoProgressWhileAWriteIsOpen(t *testing.T) {
	for _, test := range []struct {
		open, queueing bool
		want           int
	}{{false, false, 0}, {true, false, 2}, {false, true, 2}} {
		c, s, _ := stillClient(t)
		v := s.seen(c, &state{token: 2})
		a := &attempt{c: c, name: "k", failures: 2, writeInDoubt: test.open, writeRev: v.rev, queueWriteInDoubt: test.queueing, queueWriteRev: v.rev}
		if err := a.refresh(t.Context()); err != nil || a.failures != test.want {
			t.Errorf("%+v: %d failures after a read; %v", test, a.failures, err)
		}
	}
}

// The client remembers a limited number of records; an attempt has its own.
func TestAReadKeepsWhatTheAttemptHasSeen(t *testing.T) {
	c, s, rt := stillClient(t)
	a := &attempt{c: c, name: "k", v: s.seen(c, exclusive(3, stillHolder("b-1", 0)))}
	s.put(exclusive(3, stillHolder("b-1", 0)).encode())
	began := rt.now
	rt.now += time.Second
	if err := a.refresh(t.Context()); err != nil || a.v.seenAt[0] != began {
		t.Errorf("its heartbeat was seen at %s, and again at %s; %v", began, a.v.seenAt[0], err)
	}
	a.v = nil
	s.put(exclusive(3, stillHolder("b-1", 0)).encode())
	rt.now += time.Second
	if err := a.refresh(t.Context()); err != nil || a.v.seenAt[0] != began {
		t.Errorf("what the client remembers was seen at %s, and again at %s; %v", began, a.v.seenAt[0], err)
	}
}

// A pause after a failure never lasts beyond the moment in which the lock may be taken over.
func TestAPauseEndsWithTheLeaseOfTheHolder(t *testing.T) {
	for _, test := range []struct {
		what          string
		left          time.Duration
		known, recall bool
		want          time.Duration
	}{
		{"the attempt knows the holder", time.Millisecond, true, false, time.Millisecond},
		{"the client remembers it", time.Millisecond, false, true, time.Millisecond},
		{"a nanosecond before", 1, true, false, 1},
		{"the lease ends now", 0, true, false, stillPoll},
		{"nobody knows", time.Millisecond, false, false, stillPoll},
	} {
		c, s, rt := stillClient(t)
		v := s.seen(c, exclusive(3, stillHolder("b-1", 0)))
		a := &attempt{c: c, name: "k", o: acquireOptions{mode: Exclusive}}
		if test.known {
			a.v = v
		}
		if test.recall {
			c.cacheView("k", v)
		}
		rt.now += stillTake - test.left
		if err := a.backOff(t.Context(), 5); err != nil || !slices.Equal(rt.slept, []time.Duration{test.want}) {
			t.Errorf("%s: it slept %v, want %s; %v", test.what, rt.slept, test.want, err)
		}
	}
}

// A store may say that there is no record where another says that there is a conflict.
func TestAWriteToARecordThatIsGoneIsNoFailure(t *testing.T) {
	c, s, _ := stillClient(t)
	free := s.seen(c, &state{token: 2})
	s.before = func(string) error { return ErrNotFound }
	for what, write := range map[string]func(*attempt) error{
		"to take the lock": func(a *attempt) error {
			_, err := a.writeGrant(t.Context(), exclusive(3, stillHolder("a-1", 0)), c.rt.Now())
			return err
		},
		"of the queue": func(a *attempt) error { return a.writeQueue(t.Context(), free.state) },
	} {
		a := &attempt{c: c, name: "k", id: "a-1", v: free}
		if err := write(a); err != nil || a.failures != 0 || a.conflicts+a.backoffs != 1 {
			t.Errorf("a write %s: %d failures, %d conflicts, %d in the queue; %v", what, a.failures, a.conflicts, a.backoffs, err)
		}
	}
}

// Whoever came later waits for the longest of the leases that others must watch before it.
func TestANewcomerWaitsForAllHolders(t *testing.T) {
	c, s, rt := stillClient(t)
	short, long := stillHolder("r-1", 0), stillHolder("r-2", 0)
	long.ttl = 2 * stillTTL
	waits := waiter{holder: stillHolder("b-1", 0), mode: Exclusive}
	at := func(holders ...holder) time.Duration {
		a := &attempt{c: c, v: s.seen(c, (&state{}).heldBy(Shared, 3, holders...).withWaiter(waits)), began: rt.now}
		return a.turnAt(0, 1)
	}
	if both := at(short, long); both != at(long) || both != at(long, short) || both <= at(short) {
		t.Errorf("it may take the lock at %s, %s and %s", at(short, long), at(long), at(short))
	}
}

func TestNobodyIsHandedALockForAPlaceOfUnknownAge(t *testing.T) {
	c, _, _ := stillClient(t)
	queued := (&state{token: 3}).withWaiter(waiter{holder: stillHolder("b-1", 0), mode: Exclusive})
	const soonAfterTheStart = time.Second
	if c.rules.observe(nil, "1", queued, soonAfterTheStart).headIsFresh(soonAfterTheStart) {
		t.Error("a place counts as new that was there at the first look")
	}
}

func TestCloseTellsAcquiresInTheirOrder(t *testing.T) {
	c, _, _ := stillClient(t)
	var told []uint64
	for serial := range uint64(30) {
		c.acquires[serial] = func(error) { told = append(told, serial) }
	}
	if c.beginClose(t.Context()); len(told) != 30 || !slices.IsSorted(told) {
		t.Errorf("told %v", told)
	}
}

func TestATaskThatBeginsWhileTheClientIsClosedIsNotKept(t *testing.T) {
	c, _, rt := stillClient(t)
	rt.onGo = func() { c.closed = true }
	if !c.startBackground(t.Context(), func(context.Context) {}) || len(c.background) != 0 {
		t.Errorf("%d tasks are kept, which nobody waits for", len(c.background))
	}
}

func TestAPlaceThatIsGoneIsNotLeft(t *testing.T) {
	c, s, _ := stillClient(t)
	held := exclusive(3, stillHolder("b-1", 0))
	a := &attempt{c: c, name: "k", o: acquireOptions{mode: Exclusive}, entryID: "a-1", enqueued: true, v: s.seen(c, held)} // by a watch
	if _, err := a.leaveQueue(t.Context(), ErrWaitLimit); !errors.Is(err, ErrWaitLimit) {
		t.Error(err)
	}
	wantAsked(t, s, "leaving the queue", "get")
}

func TestWhatAnAttemptGivesBack(t *testing.T) {
	session := func(c *Client) *Lease { return &Lease{c: c, name: "s"} }
	for _, test := range []struct {
		what    string
		attempt attempt
		fail    int // so many writes
		ended   bool
		reads   int
		writes  []time.Duration
	}{
		{what: "the client is closed", attempt: attempt{writeInDoubt: true}, ended: true},
		{what: "no write is open", attempt: attempt{}, reads: 1},
		{what: "a write is open, for a lease", attempt: attempt{writeInDoubt: true}, reads: 12},
		{
			what: "a write is open that has a session", attempt: attempt{writeInDoubt: true, session: &Lease{}}, fail: 1, reads: 15,
			writes: []time.Duration{stillTTL, stillTTL + stillPoll, stillTTL + stillPoll},
		},
	} {
		c, s, rt := stillClient(t)
		a := test.attempt
		a.c, a.name, a.id, a.o.mode = c, "k", "a-1", Exclusive
		if a.session != nil {
			a.session = session(c)
		}
		ctx, cancel := context.WithCancel(t.Context())
		if test.ended {
			cancel()
		}
		began, reads := rt.now, 0
		var writes []time.Duration
		s.before = func(op string) error {
			if op == "get" {
				reads++
				return nil
			}
			writes = append(writes, rt.now-began)
			if len(writes) <= test.fail {
				return ErrUnavailable
			}
			return nil
		}
		a.rollBack(ctx)
		cancel()
		if reads != test.reads || !slices.Equal(writes, test.writes) {
			t.Errorf("%s: %d reads, and writes after %v; want %d and %v", test.what, reads, writes, test.reads, test.writes)
		}
	}
}

// The lock is handed to an attempt in the moment in which it gives up.
func TestWhoIsHandedTheLockWhileItGivesUpHasIt(t *testing.T) {
	for _, test := range []struct {
		what           string
		open, over     bool
		granted        bool
		failure, wants error
	}{
		{what: "it is handed the lock", granted: true},
		{what: "a write of its own may still be applied", open: true, wants: ErrWaitLimit},
		{what: "the lease is over, and cannot be earned again", over: true, failure: ErrRefused, wants: ErrWaitLimit},
	} {
		c, s, rt := stillClient(t)
		v := s.seen(c, exclusive(3, stillHolder("a-1", 0)))
		a := &attempt{c: c, name: "k", ctx: t.Context(), entryID: "a-1", enqueued: true, writeInDoubt: test.open, writeRev: v.rev}
		a.recordSend(rt.now)
		if test.over {
			rt.now += stillEnd
		}
		s.before = func(op string) error {
			if op == "cas" {
				return test.failure
			}
			return nil
		}
		l, err := a.leaveQueue(t.Context(), ErrWaitLimit)
		if (l != nil) != test.granted || !errors.Is(err, test.wants) {
			t.Errorf("%s: granted %t, %v", test.what, l != nil, err)
		}
		if !a.enqueued {
			t.Errorf("%s: it forgets that it may have the lock", test.what)
		}
	}
}

func TestALockThatWasHandedToThePlaceIsGivenBack(t *testing.T) {
	c, s, _ := stillClient(t)
	s.seen(c, exclusive(3, stillHolder("a-1", 0)))
	a := &attempt{c: c, name: "k", id: "a-2", entryID: "a-1", enqueued: true}
	a.rollBack(t.Context())
	wantAsked(t, s, "giving it back", "get", "cas")
	if got, err := decodeState(s.value); err != nil || len(got.holders) != 0 {
		t.Errorf("the record is %s", s.value)
	}
}

func TestAGrantThatIsFoundHasTheSessionOfItsRecord(t *testing.T) {
	for _, name := range []string{"", "session.1"} {
		c, s, rt := stillClient(t)
		session := stillLease(c, s)
		session.name = "session.1"
		h := stillHolder("a-1", 0)
		h.session = name
		a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), session: session, v: s.seen(c, exclusive(3, h))}
		a.recordSend(rt.now)
		l, done, err := a.recoverGrant(t.Context())
		if !done || err != nil {
			t.Fatal(done, err)
		}
		if (l.session != nil) != (name != "") {
			t.Errorf("the record names session %q; the lease has one: %t", name, l.session != nil)
		}
	}
}

func TestAnAttemptWithoutASessionGoesOn(t *testing.T) {
	c, s, rt := stillClient(t)
	c.cfg.Sessions = true
	oldSession(c, s, rt)
	a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), v: s.seen(c, exclusive(3, stillHolder("a-1", 0)))}
	s.before = func(string) error { return ErrUnavailable }
	if l, done, err := a.recoverGrant(t.Context()); l != nil || done || err != nil {
		t.Error(l, done, err)
	}
}

// Others are before it, and nobody has the lock: there is no holder to tell of.
func TestNobodyIsToldOfAHolderThatIsNot(t *testing.T) {
	c, s, _ := stillClient(t)
	c.cfg.Hooks.Waiting = func(e *HeldError) { t.Errorf("told %v", e) }
	free := (&state{token: 3}).withWaiter(waiter{holder: stillHolder("b-1", 0), mode: Exclusive})
	a := &attempt{c: c, name: "k", ctx: t.Context(), o: acquireOptions{mode: Exclusive}, v: s.seen(c, free)}
	if err := a.await(t.Context(), c.rt.Now()+time.Second); err != nil {
		t.Error(err)
	}
}

// The reply to a release came after a long pause, so the client takes a record for new that is many grants old.
func TestATicketIsNoOlderThanItsAcquire(t *testing.T) {
	c, s, _ := stillClient(t)
	crowded := func(token uint64) *view {
		next := exclusive(token, stillHolder("b-1", 0))
		for _, id := range []string{"c-1", "d-1", "e-1", "f-1"} {
			next = next.withWaiter(waiter{stillHolder(id, 0), Exclusive, next.ticketFor(token - 1)})
		}
		return s.seen(c, next)
	}
	a := &attempt{c: c, name: "k", ctx: t.Context(), o: acquireOptions{mode: Exclusive}, v: crowded(9)}
	a.v.roundTrip = time.Millisecond
	crowded(16)
	for range 3 {
		if _, done, err := a.step(t.Context()); done || err != nil {
			t.Fatal(done, err)
		}
	}
	if turn := turnOf(a.v.state, a.entryID, Exclusive); !a.enqueued || turn != 4 {
		t.Errorf("placed %t with %d turns before it, want a place behind all four", a.enqueued, turn)
	}
}

// silentWatch has nothing to tell in time.
type silentWatch struct{ Watcher }

func (silentWatch) Wait(context.Context, string, Revision) (Record, error) {
	return Record{}, errRequestTimeout
}

func TestAfterALongPauseTheSilenceOfAWatchProvesNothing(t *testing.T) {
	for conflicts, reads := range map[int]bool{0: false, 4: false, 5: true} { // pauses of 1/4, 4 and 8 round trips
		c, s, _ := stillClient(t)
		c.watcher = silentWatch{}
		a := &attempt{c: c, name: "k", roundTrip: time.Millisecond, backoffs: conflicts}
		if err := a.backOffConflict(t.Context(), s.seen(c, exclusive(3, stillHolder("b-1", 0))), maxQueueDoublings); err != nil || (a.v == nil) != reads {
			t.Errorf("after %d conflicts it reads the record: %t, want %t (%v)", conflicts, a.v == nil, reads, err)
		}
	}
}
