package lock

import (
	"context"
	"errors"
	"testing"
	"time"
)

// oldSession makes a lease the client's session, so late that it must be renewed before it can be used.
func oldSession(c *Client, s *cell, rt *stillRuntime) *Lease {
	session := stillLease(c, s)
	session.o.isSession = true
	c.session = session
	rt.now += stillEnd - time.Second
	return session
}

// The write that is open may still be applied, and has the session that it was sent with.
func TestAnAttemptThatGetsNoSessionKeepsTheOldOne(t *testing.T) {
	c, s, rt := stillClient(t)
	c.cfg.Sessions = true
	oldSession(c, s, rt)
	before := stillLease(c, s)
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
func TestAnAcquireThatMeetsTheEndOfTheSessionSaysClosed(t *testing.T) {
	c, s, rt := stillClient(t)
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

func TestASessionThatIsGoneWhenItIsToBeEndedIsReadAgain(t *testing.T) {
	for _, gone := range []error{ErrNotFound, ErrConflict} {
		c, s, rt := stillClient(t)
		v := s.seen(c, exclusive(1, stillHolder("b-1", 0)))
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
