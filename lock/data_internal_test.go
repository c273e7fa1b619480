package lock

import (
	"context"
	"errors"
	"testing"
)

func TestDataIsRefusedOnlyIfWriteIncludedIt(t *testing.T) {
	c, s, _ := newManualClient(t)
	l := newTestLease(c, s)
	l.lastSeq = 3
	l.SetData([]byte("new"))
	l.refuseEdit(3) // that write was already in flight
	if l.editRefused() || string(l.withEdit(l.v.state).data) != "new" {
		t.Error("the next renewal leaves the data out, which was never refused")
	}
	l.refuseEdit(4)
	if !l.editRefused() || l.withEdit(l.v.state).data != nil {
		t.Error("the next renewal contains data that the store refuses")
	}
}

// A renewal that includes the data may be in flight when Renew or Release is called.
func TestDataNotRefusedIsNotResent(t *testing.T) {
	c, s, _ := newManualClient(t)
	l := newTestLease(c, s)
	l.SetData([]byte("new"))
	l.lastSeq = 1
	l.retryEdit()
	if err := l.applyRenewal(s.putView(c, l.withEdit(l.v.state).withSeq("a-1", 1))); err != nil || l.edit != nil {
		t.Errorf("it was stored, and is still to be sent; %v", err)
	}
}

func TestDataIsNotRefusedByUnavailableStore(t *testing.T) {
	for failure, want := range map[error]bool{ErrUnavailable: false, ErrRefused: true} {
		c, s, _ := newManualClient(t)
		l := newTestLease(c, s)
		l.SetData([]byte("new"))
		s.before = func(string) error { return failure }
		if err := l.renew(context.Background()); !errors.Is(err, failure) || l.editRefused() != want {
			t.Errorf("after %v the next renewal leaves the data out: %t", err, l.editRefused())
		}
	}
}
