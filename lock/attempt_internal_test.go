package lock

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

func TestAttemptForgetsWritesAtExpiry(t *testing.T) {
	c, _, _ := newManualClient(t)
	a := &attempt{c: c}
	for _, step := range []struct {
		at   time.Duration
		kept int
	}{{0, 1}, {testValidFor - 1, 2}, {testValidFor, 2}, {2 * testValidFor, 1}} {
		a.recordSend(step.at)
		if len(a.sent) != step.kept {
			t.Errorf("after %s it keeps %d writes, want %d", step.at, len(a.sent), step.kept)
		}
	}
}

// The lock was handed to the entry of an attempt that also has a grant write in
// doubt. The record may come from a stale watch, so only a reply can resolve that
// write.
func TestAttemptRereadsHandOffWhileWriteInDoubt(t *testing.T) {
	c, s, _ := newManualClient(t)
	v := s.putView(c, exclusive(3, testHolder("a-1", 0)))
	a := &attempt{c: c, name: "k", ctx: t.Context(), id: "a-2", entryID: "a-1", writeInDoubt: true, writeRev: "0", requested: true, v: v}
	if _, done, err := a.step(t.Context()); done || err != nil {
		t.Error(done, err)
	}
	wantRequests(t, s, "the step", "get")
	if a.writeInDoubt {
		t.Error("the write is still in doubt, though the revision has changed")
	}
}

func TestAttemptCachesWatchResultUnlessStale(t *testing.T) {
	for token, want := range map[uint64]bool{2: false, 3: true, 4: true} {
		c, s, _ := newManualClient(t)
		a := &attempt{c: c, name: "k", lastReply: s.putView(c, exclusive(3, testHolder("b-1", 0)))}
		v := s.putView(c, exclusive(token, testHolder("b-2", 0)))
		a.updateFromWatch(v)
		if got := c.cachedView("k") == v; got != want || a.v != v {
			t.Errorf("token %d after 3: remembered %t, want %t", token, got, want)
		}
	}
}

func TestAttemptRejectsGrantAtExpiry(t *testing.T) {
	for late, want := range map[time.Duration]bool{-1: true, 0: false} {
		c, s, rt := newManualClient(t)
		free := s.putView(c, &state{token: 2})
		a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), v: free}
		s.before = func(string) error {
			rt.now += testValidFor + late
			return nil
		}
		l, err := a.writeGrant(t.Context(), exclusive(3, testHolder("a-1", 0)), c.rt.Now())
		if err != nil || (l != nil) != want {
			t.Errorf("a reply %s after the end: granted %t, %v", late, l != nil, err)
		}
		if l != nil && a.writeInDoubt {
			t.Error("after the grant its write is still in doubt")
		}
	}
}

func TestAttemptRewritesGrantRecoveredAtExpiry(t *testing.T) {
	c, s, rt := newManualClient(t)
	a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), v: s.putView(c, exclusive(3, testHolder("a-1", 0)))}
	a.recordSend(rt.now)
	rt.now += testValidFor
	if l, done, err := a.recoverGrant(t.Context()); l == nil || !done || err != nil {
		t.Error(l, done, err)
	}
	wantRequests(t, s, "the grant", "cas")
}

// A store that serves reads but no writes must not be polled at full speed.
func TestAttemptKeepsFailureCountWhileWriteInDoubt(t *testing.T) {
	for _, test := range []struct {
		open, queueing bool
		want           int
	}{{false, false, 0}, {true, false, 2}, {false, true, 2}} {
		c, s, _ := newManualClient(t)
		v := s.putView(c, &state{token: 2})
		a := &attempt{c: c, name: "k", failures: 2, writeInDoubt: test.open, writeRev: v.rev, queueWriteInDoubt: test.queueing, queueWriteRev: v.rev}
		if err := a.refresh(t.Context()); err != nil || a.failures != test.want {
			t.Errorf("%+v: %d failures after a read; %v", test, a.failures, err)
		}
	}
}

// The client's cache is bounded, so an attempt keeps its own view.
func TestAttemptKeepsHeartbeatTimeAcrossReads(t *testing.T) {
	c, s, rt := newManualClient(t)
	a := &attempt{c: c, name: "k", v: s.putView(c, exclusive(3, testHolder("b-1", 0)))}
	s.put(exclusive(3, testHolder("b-1", 0)).encode())
	began := rt.now
	rt.now += time.Second
	if err := a.refresh(t.Context()); err != nil || a.v.seenAt[0] != began {
		t.Errorf("its heartbeat was seen at %s, and again at %s; %v", began, a.v.seenAt[0], err)
	}
	a.v = nil
	s.put(exclusive(3, testHolder("b-1", 0)).encode())
	rt.now += time.Second
	if err := a.refresh(t.Context()); err != nil || a.v.seenAt[0] != began {
		t.Errorf("what the client remembers was seen at %s, and again at %s; %v", began, a.v.seenAt[0], err)
	}
}

// Some stores return ErrNotFound where others return ErrConflict.
func TestAttemptTreatsNotFoundAsConflict(t *testing.T) {
	c, s, _ := newManualClient(t)
	free := s.putView(c, &state{token: 2})
	s.before = func(string) error { return ErrNotFound }
	for what, write := range map[string]func(*attempt) error{
		"to take the lock": func(a *attempt) error {
			_, err := a.writeGrant(t.Context(), exclusive(3, testHolder("a-1", 0)), c.rt.Now())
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

// At its wait limit an attempt may report a holder only with proof. A watch result
// may be stale, so it proves less than a reply.
func TestAttemptProvenHeld(t *testing.T) {
	held := func(token uint64) *view {
		return &view{state: &state{token: token, mode: Exclusive, holders: []holder{{id: "other"}}}}
	}
	free := func(token uint64) *view { return &view{state: &state{token: token}} }
	for _, c := range []struct {
		what       string
		now, reply *view
		want       bool
	}{
		{"nothing is known", nil, nil, false},
		{"a conflict without a record", nil, held(3), false},
		{"remembered from an earlier call", held(3), nil, false},
		{"a holder in a reply", held(3), held(3), true},
		{"a newer holder, from a watch", held(4), free(3), true},
		{"a free lock, from a watch, whose holder was in a reply", free(4), held(3), false},
		{"an old holder, from a watch, who had released", held(3), free(3), false},
		{"an older holder, from a watch", held(2), held(3), false},
	} {
		if got := (&attempt{v: c.now, lastReply: c.reply}).provenHeld(); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}

func TestLeaveQueueSkipsWriteIfEntryIsGone(t *testing.T) {
	c, s, _ := newManualClient(t)
	held := exclusive(3, testHolder("b-1", 0))
	a := &attempt{c: c, name: "k", o: acquireOptions{mode: Exclusive}, entryID: "a-1", enqueued: true, v: s.putView(c, held)} // from a watch
	if _, err := a.leaveQueue(t.Context(), ErrWaitLimit); !errors.Is(err, ErrWaitLimit) {
		t.Error(err)
	}
	wantRequests(t, s, "leaving the queue", "get")
}

// The hand-off races with the attempt giving up.
func TestLeaveQueueAcceptsConcurrentHandOff(t *testing.T) {
	for _, test := range []struct {
		what           string
		open, over     bool
		granted        bool
		failure, wants error
	}{
		{what: "it is handed the lock", granted: true},
		{what: "a write of its own may still be applied", open: true, wants: ErrWaitLimit},
		{what: "the lease is over, and cannot be rewritten", over: true, failure: ErrRefused, wants: ErrWaitLimit},
	} {
		c, s, rt := newManualClient(t)
		v := s.putView(c, exclusive(3, testHolder("a-1", 0)))
		a := &attempt{c: c, name: "k", ctx: t.Context(), entryID: "a-1", enqueued: true, writeInDoubt: test.open, writeRev: v.rev}
		a.recordSend(rt.now)
		if test.over {
			rt.now += testValidFor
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

func TestRollbackRequests(t *testing.T) {
	session := func(c *Client) *Lease { return &Lease{c: c, name: "s"} }
	for _, test := range []struct {
		what    string
		attempt attempt
		fail    int // number of writes that fail
		ended   bool
		reads   int
		writes  []time.Duration
	}{
		{what: "the client is closed", attempt: attempt{writeInDoubt: true}, ended: true},
		{what: "no write in doubt", attempt: attempt{}, reads: 1},
		{what: "write in doubt: one TTL", attempt: attempt{writeInDoubt: true}, reads: 12},
		{
			what: "write in doubt with a session", attempt: attempt{writeInDoubt: true, session: &Lease{}}, fail: 1, reads: 15,
			writes: []time.Duration{testTTL, testTTL + testPoll, testTTL + testPoll},
		},
	} {
		c, s, rt := newManualClient(t)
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

func TestRollbackReleasesHandOff(t *testing.T) {
	c, s, _ := newManualClient(t)
	s.putView(c, exclusive(3, testHolder("a-1", 0)))
	a := &attempt{c: c, name: "k", id: "a-2", entryID: "a-1", enqueued: true}
	a.rollBack(t.Context())
	wantRequests(t, s, "rollback", "get", "cas")
	if got, err := decodeState(s.value); err != nil || len(got.holders) != 0 {
		t.Errorf("the record is %s", s.value)
	}
}
