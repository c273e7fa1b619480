package call

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// failingStore returns err from Get and CompareAndSwap.
type failingStore struct {
	subject.RawStore
	err error
}

func (s *failingStore) Get(context.Context, string) (lock.Record, error) { return lock.Record{}, s.err }

func (s *failingStore) CompareAndSwap(context.Context, string, lock.Revision, []byte) (lock.Revision, error) {
	return "", s.err
}

func TestWritesInDoubt(t *testing.T) {
	const record, ticket, reader = "a", "lockproof-queue/a/1", "lockproof-readers/a/1"
	for _, c := range []struct {
		unanswered, answered string // the keys of two writes
		shared, want         bool
	}{
		{record, record, false, false},
		{record, ticket, false, true},
		{record, reader, false, true},
		{record, reader, true, false},
		{ticket, ticket + "0", false, false},
	} {
		health := &serverHealth{now: func() time.Duration { return 0 }}
		ctx, n := health.countRequests(t.Context())
		n.shared = c.shared
		_, _ = countingStore{&failingStore{err: context.Canceled}, health}.CompareAndSwap(ctx, c.unanswered, "1", nil)
		_, _ = countingStore{&failingStore{}, health}.CompareAndSwap(ctx, c.answered, "1", nil)
		if got := n.inDoubt.Load(); got != c.want {
			t.Errorf("%+v: in doubt is %v", c, got)
		}
	}
}

// On a loaded host, a renewal's write to NATS timed out and the lock read the record back. The second
// request was wrongly reported as over budget.
func TestRequestsAreNotCountedOnSlowServer(t *testing.T) {
	const lease = 10 * time.Second
	slow := fmt.Errorf("%w: no answer in time", lock.ErrUnavailable)
	for _, c := range []struct {
		name  string
		err   error
		later time.Duration // delay before the checked call
		live  bool
		want  int32
	}{
		{"answered", lock.ErrNotFound, 0, true, 2},
		{"conflict", lock.ErrConflict, 0, true, 2},
		{"refused", lock.ErrRefused, 0, true, 2},
		{"slow in the call", slow, 0, true, 0},
		{"slow in a call a moment ago", slow, lease - 1, true, 0},
		{"slow a lease ago", slow, lease, true, 1},
		{"in the simulator", slow, 0, false, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			var now time.Duration
			r := &serverHealth{now: func() time.Duration { return now }}
			if c.live {
				r.lease = lease
			}
			raw := &failingStore{err: c.err}
			store := countingStore{raw, r}
			ctx, n := r.countRequests(t.Context())
			_, _ = store.Get(ctx, "k")
			if c.later > 0 {
				now += c.later
				ctx, n = r.countRequests(t.Context())
			}
			raw.err = nil
			_, _ = store.Get(ctx, "k")
			if got := n.sent(); got != c.want {
				t.Errorf("%d requests counted, want %d", got, c.want)
			}
		})
	}
}
