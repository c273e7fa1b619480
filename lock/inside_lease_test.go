package lock

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestARenewalThatIsConfirmedInTheMomentOfTheEndIsLate(t *testing.T) {
	c, s, rt := stillClient(t)
	l := stillLease(c, s)
	rt.now = l.end - time.Second
	seq, _, err := l.startRenewal()
	if err != nil {
		t.Fatal(err)
	}
	rt.now = l.end
	renewed := s.seen(c, exclusive(3, stillHolder("a-1", seq)))
	if err := l.applyRenewal(renewed); !errors.Is(err, ErrLost) {
		t.Errorf("the lease goes on until %s: %v", l.end-rt.now, err)
	}
}

func TestNoRenewalIsSentInTheMomentOfTheEnd(t *testing.T) {
	c, s, rt := stillClient(t)
	l := stillLease(c, s)
	rt.now = l.end
	if _, _, err := l.startRenewal(); !errors.Is(err, ErrLost) {
		t.Error(err)
	}
}

func TestALossIsFinalWhateverARenewalBrings(t *testing.T) {
	c, s, _ := stillClient(t)
	l := stillLease(c, s)
	l.lost = &LostError{Name: "k", Token: 3, Reason: LostFreed} // another renewal has found no record
	if err := l.applyRenewal(s.seen(c, exclusive(3, stillHolder("a-1", 1)))); !errors.Is(err, ErrLost) {
		t.Error(err)
	}
}

// Of two renewals at once, the one that began later may have its answer first.
func TestAnOlderRecordDoesNotReplaceTheOneThatIsKnown(t *testing.T) {
	c, s, _ := stillClient(t)
	l := stillLease(c, s)
	older, newer := l.v, s.seen(c, exclusive(3, stillHolder("a-1", 2)))
	for _, v := range []*view{newer, older} {
		if err := l.applyRenewal(v); err != nil || l.v != newer {
			t.Errorf("the next write replaces revision %s, want %s; %v", l.v.rev, newer.rev, err)
		}
	}
}

func TestARenewalThatMayStillComeIsNamed(t *testing.T) {
	c, s, _ := stillClient(t)
	l := stillLease(c, s)
	_, err := l.resolveRenewal(l.v, l.v, 1)
	if want := `renew lock "k": beat 1 is not confirmed yet`; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestAMemberIsOverWithItsSession(t *testing.T) {
	c, s, _ := stillClient(t)
	l, session := stillLease(c, s), stillLease(c, s)
	l.session = session
	if err := l.endCause(); err != nil {
		t.Errorf("while the session lives: %v", err)
	}
	session.lost = &LostError{Reason: LostTaken} // l was not told yet
	var lost *LostError
	if err := l.endCause(); !errors.As(err, &lost) || *lost != (LostError{Name: "k", Token: 3, Reason: LostExpired}) {
		t.Errorf("after the session: %v", err)
	}
}

func TestCloseWaitsForTheReleaseOfALeaseThatIsLost(t *testing.T) {
	c, s, _ := stillClient(t)
	l := stillLease(c, s)
	l.lost, l.release = &LostError{}, &release{}
	c.leases[l] = struct{}{}
	l.untrackIfIdle()
	if len(c.leases) != 1 {
		t.Error("Close would not know of it")
	}
	l.release = nil
	l.untrackIfIdle()
	if len(c.leases) != 0 {
		t.Error("it is kept after its last task")
	}
}

func TestALeaseThatIsLostBeforeItsAcquireReturnsIsNotClosed(t *testing.T) {
	c, s, _ := stillClient(t)
	l := stillLease(c, s)
	l.lost = &LostError{}
	if !c.track(l) || len(c.leases) != 0 {
		t.Errorf("%d leases are kept", len(c.leases))
	}
}

func TestDataIsRefusedOnlyIfTheWriteContainedIt(t *testing.T) {
	c, s, _ := stillClient(t)
	l := stillLease(c, s)
	l.lastSeq = 3
	l.SetData([]byte("new"))
	l.refuseEdit(3) // that write was under way
	if l.editRefused() || string(l.withEdit(l.v.state).data) != "new" {
		t.Error("the next renewal leaves the data out, which was never refused")
	}
	l.refuseEdit(4)
	if !l.editRefused() || l.withEdit(l.v.state).data != nil {
		t.Error("the next renewal contains data that the store refuses")
	}
}

// What a release learns from a record without its lease, in the moment in which the lease ends: from then on
// somebody else may have done it.
func TestWhoHasFreedALockWhoseLeaseEndsNow(t *testing.T) {
	taken := exclusive(4, stillHolder("b-1", 0))
	for _, test := range []struct {
		what   string
		now    *state
		delete bool
		open   bool
		want   error
		reason LostReason
	}{
		{"the record is gone", &state{}, true, false, ErrLost, LostFreed},
		{"the record is gone, and may have been removed by us", &state{}, true, true, ErrUnconfirmed, ""},
		{"taken over, and may have been released by us", taken, false, true, ErrUnconfirmed, ""},
		{"taken over", taken, false, false, ErrLost, LostTaken},
	} {
		c, s, rt := stillClient(t)
		l := stillLease(c, s)
		l.o.deleteRecord = test.delete
		rt.now = l.end
		done, err := l.resolveRelease(&view{state: test.now}, test.open)
		if !done || !errors.Is(err, test.want) {
			t.Errorf("%s: done %t, %v, want %v", test.what, done, err, test.want)
		}
		var lost *LostError
		if errors.As(err, &lost) && lost.Reason != test.reason {
			t.Errorf("%s: %s, want %s", test.what, lost.Reason, test.reason)
		}
	}
}

func TestAReleaseIsTriedUntilTheLeaseHasEndedForAll(t *testing.T) {
	c, s, rt := stillClient(t)
	l := stillLease(c, s)
	until := rt.now + stillTTL
	s.before = func(op string) error {
		if op == "cas" && len(s.asked) == 3 {
			rt.now = until
		}
		return ErrUnavailable
	}
	if err := l.free(context.Background()); err == nil {
		t.Error("it was released")
	}
	wantAsked(t, s, "the release", "cas", "get", "cas", "get")
}

func TestALatchThatIsOpenIsNotMissed(t *testing.T) {
	w := newLatch(context.Background())
	w.open()
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if err := w.waitFor(ended, SystemRuntime{}); err != nil {
		t.Errorf("it was open, and the wait ended with %v", err)
	}
}

// A renewal that contains the data may be under way when Renew or Release is called.
func TestDataThatWasNotRefusedIsNotSentAgain(t *testing.T) {
	c, s, _ := stillClient(t)
	l := stillLease(c, s)
	l.SetData([]byte("new"))
	l.lastSeq = 1
	l.retryEdit()
	if err := l.applyRenewal(s.seen(c, l.withEdit(l.v.state).withSeq("a-1", 1))); err != nil || l.edit != nil {
		t.Errorf("it was stored, and is still to be sent; %v", err)
	}
}

func TestDataIsNotRefusedByAStoreThatIsBusy(t *testing.T) {
	for failure, want := range map[error]bool{ErrUnavailable: false, ErrRefused: true} {
		c, s, _ := stillClient(t)
		l := stillLease(c, s)
		l.SetData([]byte("new"))
		s.before = func(string) error { return failure }
		if err := l.renew(context.Background()); !errors.Is(err, failure) || l.editRefused() != want {
			t.Errorf("after %v the next renewal leaves the data out: %t", err, l.editRefused())
		}
	}
}

func TestOneHookOfARenewalIsEnough(t *testing.T) {
	for _, start := range []bool{true, false} {
		c, s, _ := stillClient(t)
		called := 0
		if start {
			c.cfg.Hooks.RenewStart = func(*Lease) { called++ }
		} else {
			c.cfg.Hooks.RenewEnd = func(*Lease, error) { called++ }
		}
		if err := stillLease(c, s).Renew(context.Background()); err != nil || called != 1 {
			t.Errorf("called %d times; %v", called, err)
		}
	}
}

// To free one of several readers is to free all, and one of them would not notice.
func TestReadersWithASessionAreNotReleasedByForce(t *testing.T) {
	c, s, _ := stillClient(t)
	member := stillHolder("r-2", 0)
	member.session = "session.1"
	s.seen(c, (&state{}).heldBy(Shared, 3, stillHolder("r-1", 0), member))
	if err := c.ForceRelease(context.Background(), "k", 3); !errors.Is(err, ErrRefused) {
		t.Error(err)
	}
	wantAsked(t, s, "the release", "get")
}

// The heartbeat of a session is not in the record of its locks, and says nothing about the other readers.
func TestAReaderIsOverdueBesideOneWithASession(t *testing.T) {
	c, s, rt := stillClient(t)
	member := stillHolder("r-1", 0)
	member.session = "session.1"
	v := s.seen(c, (&state{}).heldBy(Shared, 3, member, stillHolder("r-2", 0)))
	if v.renewalOverdue(rt.now) || !v.renewalOverdue(rt.now+stillTTL*5/12) {
		t.Error("want it overdue after 5/12 of a lease, and not at once")
	}
}
