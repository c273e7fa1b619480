package lock

import (
	"context"
	"slices"
	"testing"
)

func TestCloseCancelsAcquiresInOrder(t *testing.T) {
	c, _, _ := newManualClient(t)
	var events []uint64
	for serial := range uint64(30) {
		c.acquires[serial] = func(error) { events = append(events, serial) }
	}
	if c.beginClose(t.Context()); len(events) != 30 || !slices.IsSorted(events) {
		t.Errorf("got %v", events)
	}
}

func TestCloseDoesNotTrackLateBackgroundTask(t *testing.T) {
	c, _, rt := newManualClient(t)
	rt.onGo = func() { c.closed = true }
	if !c.startBackground(t.Context(), func(context.Context) {}) || len(c.background) != 0 {
		t.Errorf("%d tasks are tracked, but Close will not wait for them", len(c.background))
	}
}

func TestCloseTracksLostLeaseUntilReleased(t *testing.T) {
	c, s, _ := newManualClient(t)
	l := newTestLease(c, s)
	l.lost, l.release = &LostError{}, &release{}
	c.leases[l] = struct{}{}
	l.untrackIfIdle()
	if len(c.leases) != 1 {
		t.Error("Close would not know of it")
	}
	l.release = nil
	l.untrackIfIdle()
	if len(c.leases) != 0 {
		t.Error("it is still tracked after its last task")
	}
}

func TestCloseDoesNotTrackLeaseLostDuringAcquire(t *testing.T) {
	c, s, _ := newManualClient(t)
	l := newTestLease(c, s)
	l.lost = &LostError{}
	if !c.track(l) || len(c.leases) != 0 {
		t.Errorf("%d leases are tracked", len(c.leases))
	}
}
