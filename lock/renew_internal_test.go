package lock

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestRenewConfirmedAtExpiryIsLate(t *testing.T) {
	c, s, rt := newManualClient(t)
	l := newTestLease(c, s)
	rt.now = l.end - time.Second
	seq, _, err := l.startRenewal()
	if err != nil {
		t.Fatal(err)
	}
	rt.now = l.end
	renewed := s.putView(c, exclusive(3, testHolder("a-1", seq)))
	if err := l.applyRenewal(renewed); !errors.Is(err, ErrLost) {
		t.Errorf("the lease goes on until %s: %v", l.end-rt.now, err)
	}
}

func TestRenewIsNotSentAtExpiry(t *testing.T) {
	c, s, rt := newManualClient(t)
	l := newTestLease(c, s)
	rt.now = l.end
	if _, _, err := l.startRenewal(); !errors.Is(err, ErrLost) {
		t.Error(err)
	}
}

func TestRenewDoesNotUndoLoss(t *testing.T) {
	c, s, _ := newManualClient(t)
	l := newTestLease(c, s)
	l.lost = &LostError{Name: "k", Token: 3, Reason: LostFreed} // another renewal has found no record
	if err := l.applyRenewal(s.putView(c, exclusive(3, testHolder("a-1", 1)))); !errors.Is(err, ErrLost) {
		t.Error(err)
	}
}

// Of two concurrent renewals, the later one may get its reply first.
func TestRenewIgnoresOlderRecord(t *testing.T) {
	c, s, _ := newManualClient(t)
	l := newTestLease(c, s)
	older, newer := l.v, s.putView(c, exclusive(3, testHolder("a-1", 2)))
	for _, v := range []*view{newer, older} {
		if err := l.applyRenewal(v); err != nil || l.v != newer {
			t.Errorf("the next write replaces revision %s, want %s; %v", l.v.rev, newer.rev, err)
		}
	}
}

func TestRenewErrorNamesWriteInDoubt(t *testing.T) {
	c, s, _ := newManualClient(t)
	l := newTestLease(c, s)
	_, err := l.resolveRenewal(l.v, l.v, 1)
	if want := `renew lock "k": beat 1 is not confirmed yet`; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestRenewHooksAreIndependent(t *testing.T) {
	for _, start := range []bool{true, false} {
		c, s, _ := newManualClient(t)
		called := 0
		if start {
			c.cfg.Hooks.RenewStart = func(*Lease) { called++ }
		} else {
			c.cfg.Hooks.RenewEnd = func(*Lease, error) { called++ }
		}
		if err := newTestLease(c, s).Renew(context.Background()); err != nil || called != 1 {
			t.Errorf("called %d times; %v", called, err)
		}
	}
}
