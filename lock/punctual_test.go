package lock_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// b has seen a's last heartbeat, and b's requests fail until just before the lock can
// be taken over. b still takes over on time.
func TestNobodySleepsPastTheMomentOfATakeover(t *testing.T) {
	for _, failing := range []effect{unavailable, breakRequest} {
		for name, caps := range allCaps {
			for i := range 20 {
				inBubble(t, func(t *testing.T) {
					a := newParty(t, memory.New(), "a")
					s := newStore(a.store.Store)
					s.caps = caps
					b := newClient(t, s, config("b"))
					mustAcquire(t, a.Client, "k", lock.ManualRenewal())
					a.store.always(loseRequest)
					if _, err := b.TryAcquire(t.Context(), "k"); err == nil {
						t.Fatal("granted")
					}
					free := fakeNow() + takenAfter
					s.always(failing)
					under := acquire(t.Context(), b, "k")
					time.Sleep(takenAfter - time.Duration(i+1)*10*time.Millisecond)
					s.set(nil)
					wantNear(t, fmt.Sprintf("%s, effect %d: taken over", name, failing), under.wait(t), free, 0)
				})
			}
		}
	}
}

// After a watch that fails late, only the rest of the wait remains.
func TestABrokenWatchDoesNotProlongTheWait(t *testing.T) {
	for i := range 20 {
		inBubble(t, func(t *testing.T) {
			a := newParty(t, memory.New(), "a")
			s := &breakingWatch{newStore(a.store.Store), takenAfter - time.Duration(i+1)*20*time.Millisecond}
			b := newClient(t, s, config("b"))
			mustAcquire(t, a.Client, "k", lock.ManualRenewal())
			a.store.always(loseRequest)
			began := fakeNow()
			mustRelease(t, mustAcquire(t, b, "k"))
			wantNear(t, "taken over after", fakeNow()-began, takenAfter, 0)
		})
	}
}

// breakingWatch is a store whose watch fails after a while.
type breakingWatch struct {
	*testStore
	after time.Duration
}

func (s *breakingWatch) Wait(ctx context.Context, _ string, _ lock.Revision) (lock.Record, error) {
	timer := time.NewTimer(s.after)
	defer timer.Stop()
	select {
	case <-timer.C:
		return lock.Record{}, lock.ErrUnavailable
	case <-ctx.Done():
		return lock.Record{}, lock.CauseOf(ctx)
	}
}
