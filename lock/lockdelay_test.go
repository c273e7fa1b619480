package lock_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
)

// Between the end of a lease and a takeover is the lock delay; a release does not wait for it.
func TestLockDelay(t *testing.T) {
	const delay = 20 * time.Second
	for _, sessions := range []bool{false, true} {
		inBubble(t, func(t *testing.T) {
			mem := memory.New()
			s, cfg := newStore(mem), config("a")
			cfg.LockDelay, cfg.Sessions = delay, sessions
			a, b := newClient(t, s, cfg), newParty(t, mem, "b")

			l := mustAcquire(t, a, "k")
			waiting := acquire(t.Context(), b.Client, "k")
			time.Sleep(renewEvery + time.Second) // one renewal
			released := fakeNow()
			mustRelease(t, l)
			wantNear(t, "handed over after", waiting.wait(t)-released, 0, 0)
			mustRelease(t, waiting.lease)

			l = mustAcquire(t, a, "k")
			time.Sleep(renewEvery + time.Second)
			s.always(loseRequest)
			began := fakeNow()
			waiting = acquire(t.Context(), b.Client, "k")
			<-l.Context().Done()
			ended := fakeNow() - began
			if ended > leaseLasts {
				t.Errorf("sessions %t: the lease ended after %s", sessions, ended)
			}
			if taken := waiting.wait(t) - began; taken < ended+delay || taken > 2*ttl+delay {
				t.Errorf("sessions %t: the lease ended after %s, and the lock was taken over after %s", sessions, ended, taken)
			}
		})
	}
}

// An adopted lease, too, ends before others wait no longer.
func TestLockDelayOfAnAdoptedLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		mem, cfg := memory.New(), config("b")
		cfg.LockDelay = time.Minute
		a, b := newParty(t, mem, "a"), newClient(t, newStore(mem), cfg)
		l, err := b.Adopt(t.Context(), mustAcquire(t, a.Client, "k").Abandon())
		if err != nil {
			t.Fatal(err)
		}
		wantNear(t, "remaining", l.Remaining(), leaseLasts, 0)
		info, err := a.Inspect(t.Context(), "k")
		if err != nil || info.Holders[0].TTL != ttl+time.Minute {
			t.Errorf("the record has the ttl %+v, %v", info.Holders, err)
		}
	})
}
