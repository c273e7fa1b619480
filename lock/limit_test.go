package lock_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// The limit ends at any moment of the call, and so also while it stores or renews a key that it must then
// give back. The round trip is the longest with which the lock keeps its leases under contention. A limit
// below one round trip may end before the call has found the holder.
func TestWaitLimitOnSlowStoreEndsWithHeldError(t *testing.T) {
	const roundTrip = ttl / 10
	for name, caps := range allCaps {
		for _, m := range [][2]lock.Mode{{lock.Exclusive, lock.Shared}, {lock.Shared, lock.Exclusive}, {lock.Exclusive, lock.Exclusive}} {
			eachOrder(t, fmt.Sprint(name, ", ", m[0], " holder, ", m[1], " waiter"), func(t *testing.T, cfg lock.Config) {
				s, _ := heldAtDistance(t, m[0], caps, roundTrip)
				for limit := roundTrip; limit < ttl; limit += roundTrip / 7 {
					c := newClient(t, s, cfg)
					began := fakeNow()
					_, err := c.Acquire(t.Context(), "k", lock.WithMode(m[1]), lock.WithWaitLimit(limit))
					if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Owner != "holder" || !held.Waited {
						t.Errorf("with a limit of %s: %v", limit, err)
					}
					wantNear(t, "gave up after", fakeNow()-began, limit, ttl/6)
					if err := c.Close(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
			})
		}
	}
}

// heldAtDistance returns a lease of the lock "k", and a link to its store with a steady round trip.
func heldAtDistance(t *testing.T, mode lock.Mode, caps lock.Capabilities, roundTrip time.Duration) (*link, *lock.Lease) {
	t.Helper()
	s := newLink(memory.New(), caps, roundTrip)
	s.steady = true
	return s, mustAcquire(t, newClient(t, s.Store, config("holder")), "k", lock.WithMode(mode))
}

// The writer's first answer is slow, as on a new connection, so it seems to have no time left.
func TestWriterNearDeadlineNoticesThatReaderLeaves(t *testing.T) {
	eachOrder(t, "", func(t *testing.T, cfg lock.Config) {
		s, reader := heldAtDistance(t, lock.Shared, allCaps["watch"], 300*ms)
		time.AfterFunc(200*ms, func() { s.setRoundTrip(2 * ms) })
		time.AfterFunc(350*ms, func() { mustRelease(t, reader) })
		mustAcquire(t, newClient(t, s, cfg), "k", lock.WithWaitLimit(800*ms))
	})
}

// The waiter learns of the release just before its deadline, and its writes end after that.
func TestWaiterThatHasSeenReleaseGoesOnPastDeadline(t *testing.T) {
	const roundTrip, limit = 200 * ms, 2 * time.Second
	for _, mode := range modes {
		eachOrder(t, string(mode), func(t *testing.T, cfg lock.Config) {
			other := map[lock.Mode]lock.Mode{lock.Shared: lock.Exclusive, lock.Exclusive: lock.Shared}[mode]
			s, holder := heldAtDistance(t, other, allCaps["watch and current"], roundTrip)
			time.AfterFunc(limit-roundTrip*3/4, func() { mustRelease(t, holder) })
			mustAcquire(t, newClient(t, s, cfg), "k", lock.WithMode(mode), lock.WithWaitLimit(limit))
		})
	}
}

func TestReaderThatHasSeenTicketGoGoesOnPastDeadline(t *testing.T) {
	run(t, "", func(t *testing.T) {
		const roundTrip, limit = 200 * ms, 2 * time.Second
		s := newLink(memory.New(), allCaps["watch and current"], roundTrip)
		s.steady = true
		key := putTicket(t, s.Store, 1, "writer", lock.Exclusive)
		time.AfterFunc(limit-roundTrip*3/4, func() { put(t, s.Store, key, `{"v":3,"beat":1,"token":1}`) })
		mustAcquire(t, newClient(t, s, fair(config("a"))), "k", shared(), lock.WithWaitLimit(limit))
	})
}

// A reader's key becomes its lease, so a postponed renewal must be made up for.
func TestReaderGrantedNearDeadlineHasFreshLease(t *testing.T) {
	const roundTrip = ttl / 10
	granted := 0
	for limit := ttl / 2; limit < ttl; limit += roundTrip / 7 {
		for early := roundTrip / 2; early < 2*roundTrip; early += roundTrip / 3 {
			run(t, fmt.Sprint(limit, ", released ", early, " before"), func(t *testing.T) {
				s, holder := heldAtDistance(t, lock.Exclusive, allCaps["watch and current"], roundTrip)
				time.AfterFunc(limit-early, func() { mustRelease(t, holder) })
				l, err := newClient(t, s, fair(lock.Config{TTL: ttl})).Acquire(t.Context(), "k", shared(), lock.WithWaitLimit(limit))
				if err != nil {
					return
				}
				granted++
				if left := l.Remaining(); left < ttl/2 {
					t.Errorf("granted a lease with %s left", left)
				}
			})
		}
	}
	if granted == 0 {
		t.Error("the reader was never granted")
	}
}

// The store goes silent so late that no request has had to be repeated by the deadline.
func TestWaitLimitReportsStoreThatFailsWhileKeyIsGivenBack(t *testing.T) {
	const limit = 4 * time.Second
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			s, _ := heldAtDistance(t, lock.Shared, caps, 10*ms)
			time.AfterFunc(limit-200*ms, func() { s.silent.Store(true) })
			_, err := newClient(t, s, config("a")).Acquire(t.Context(), "k", lock.WithWaitLimit(limit))
			if !errors.Is(err, lock.ErrWaitLimit) || !errors.Is(err, lock.ErrUnreachable) {
				t.Error(err)
			}
		})
	}
}
