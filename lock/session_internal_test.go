package lock

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestSessionOfRecoveredGrantIsFromRecord(t *testing.T) {
	for _, name := range []string{"", "session.1"} {
		c, s, rt := newManualClient(t)
		session := newTestLease(c, s)
		session.name = "session.1"
		h := testHolder("a-1", 0)
		h.session = name
		a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), session: session, v: s.putView(c, exclusive(3, h))}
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

// oldSession gives the client a session that must be renewed before use.
func oldSession(c *Client, s *oneKeyStore, rt *manualRuntime) *Lease {
	session := newTestLease(c, s)
	session.o.isSession = true
	c.session = session
	rt.now += testValidFor - time.Second
	return session
}

func TestSessionFailureDoesNotEndAttempt(t *testing.T) {
	c, s, rt := newManualClient(t)
	c.cfg.Sessions = true
	oldSession(c, s, rt)
	a := &attempt{c: c, name: "k", id: "a-1", ctx: t.Context(), v: s.putView(c, exclusive(3, testHolder("a-1", 0)))}
	s.before = func(string) error { return ErrUnavailable }
	if l, done, err := a.recoverGrant(t.Context()); l != nil || done || err != nil {
		t.Error(l, done, err)
	}
}

func TestSessionEndEndsMembers(t *testing.T) {
	c, s, _ := newManualClient(t)
	l, session := newTestLease(c, s), newTestLease(c, s)
	l.session = session
	if err := l.endCause(); err != nil {
		t.Errorf("while the session lives: %v", err)
	}
	session.lost = &LostError{Reason: LostTaken} // loseMembers has not reached l yet
	var lost *LostError
	if err := l.endCause(); !errors.As(err, &lost) || *lost != (LostError{Name: "k", Token: 3, Reason: LostExpired}) {
		t.Errorf("after the session: %v", err)
	}
}

// ForceRelease frees all readers, and one with a session would not notice.
func TestSessionReaderPreventsForceRelease(t *testing.T) {
	c, s, _ := newManualClient(t)
	member := testHolder("r-2", 0)
	member.session = "session.1"
	s.putView(c, (&state{}).heldBy(Shared, 3, testHolder("r-1", 0), member))
	if err := c.ForceRelease(context.Background(), "k", 3); !errors.Is(err, ErrRefused) {
		t.Error(err)
	}
	wantRequests(t, s, "the release", "get")
}

// The write in doubt may still be applied, and names the session that it was sent with.
func TestSessionFailureKeepsOldSession(t *testing.T) {
	c, s, rt := newManualClient(t)
	c.cfg.Sessions = true
	oldSession(c, s, rt)
	before := newTestLease(c, s)
	a := &attempt{c: c, name: "k", session: before}
	s.before = func(string) error { return ErrUnavailable }
	if err := a.joinSession(context.Background()); !errors.Is(err, ErrUnavailable) {
		t.Fatal(err)
	}
	if a.session != before || !a.sessionFailed {
		t.Error("the attempt has a session that was not renewed")
	}
	s.before = nil
	if err := a.joinSession(context.Background()); err != nil || a.session != c.session || a.sessionFailed {
		t.Errorf("after the session was renewed: %v", err)
	}
}

// Close releases the session while an acquire renews it.
func TestSessionClosedDuringAcquireReturnsErrClosed(t *testing.T) {
	c, s, rt := newManualClient(t)
	session := oldSession(c, s, rt)
	s.before = func(op string) error {
		if op == "cas" {
			s.put(s.value) // what the renewal replaces is gone
			session.release = &release{}
			c.closed = true
		}
		return nil
	}
	if _, err := c.openSession(context.Background(), acquireOptions{isSession: true}); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
}

func TestSessionIsRereadAfterConflict(t *testing.T) {
	for _, gone := range []error{ErrNotFound, ErrConflict} {
		c, s, rt := newManualClient(t)
		v := s.putView(c, exclusive(1, testHolder("b-1", 0)))
		a := &attempt{c: c, name: "k", sessions: map[string]sessionWatch{"s": {v: v}}}
		s.before = func(string) error { return gone }
		if err := a.endSession(context.Background(), "s", v); err != nil {
			t.Error(err)
		}
		if a.sessions["s"] != (sessionWatch{contested: true}) || a.failures != 0 || len(rt.slept) != 0 {
			t.Errorf("%v: the session is %+v, after %d failures and pauses %v", gone, a.sessions["s"], a.failures, rt.slept)
		}
	}
}

// A record may name a session that the client has lost since. Others may end that and take the lock.
func TestSessionInRecordDeterminesExpiry(t *testing.T) {
	const sent, replied, sessionEnd = 5 * time.Second, 6 * time.Second, 20 * time.Second
	c := &Client{rules: correctRules(), cfg: Config{MaxClockDriftPPM: 10_000}}
	of := func(recorded string, session *Lease) time.Duration {
		a := &attempt{c: c, session: session}
		return a.leaseEnd(sent, replied, holder{ttl: 10 * time.Second, session: recorded})
	}
	session := &Lease{c: c, name: "s2", end: sessionEnd}
	lost := &Lease{c: c, name: "s2", end: sessionEnd, lost: &LostError{}}
	for _, test := range []struct {
		what      string
		got, want time.Duration
	}{
		{"it names none", of("", session), sent + 9900*time.Millisecond},
		{"it names the session of the attempt", of("s2", session), sessionEnd},
		{"it names an earlier one", of("s1", session), sent},
		{"the session was lost", of("s2", lost), sent},
	} {
		if test.got != test.want {
			t.Errorf("%s: it ends at %s, want %s", test.what, test.got, test.want)
		}
	}
}
