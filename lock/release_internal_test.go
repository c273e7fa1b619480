package lock

import (
	"context"
	"errors"
	"testing"
)

// A release reads a record without its lease exactly at expiry, when another client
// may already have taken over.
func TestReleaseResultAtExpiry(t *testing.T) {
	taken := exclusive(4, testHolder("b-1", 0))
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
		c, s, rt := newManualClient(t)
		l := newTestLease(c, s)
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

func TestReleaseRetriesUntilTakeoverTime(t *testing.T) {
	c, s, rt := newManualClient(t)
	l := newTestLease(c, s)
	until := rt.now + testTTL
	s.before = func(op string) error {
		if op == "cas" && len(s.calls) == 3 {
			rt.now = until
		}
		return ErrUnavailable
	}
	if err := l.free(context.Background()); err == nil {
		t.Error("it was released")
	}
	wantRequests(t, s, "the release", "cas", "get", "cas", "get")
}
