package lock_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Tokens restart at 1 after the deletion.
func TestDeleteOnReleaseInDoubtIsResolvedByNextGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustRelease(t, mustAcquire(t, p[0].Client, "k"))
		l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
		p[0].store.once(loseReply, "delete")
		began := fakeNow()
		next := startAcquire(t.Context(), p[1].Client, "k")
		mustRelease(t, l)
		if next.wait(t); next.lease.Token() != 1 || fakeNow()-began > ttl/3 {
			t.Errorf("token %d; the release took %s", next.lease.Token(), fakeNow()-began)
		}
	})
}

func TestDeleteOnReleaseLeavesNoRecord(t *testing.T) {
	for _, e := range []effect{pass, breakReply, breakRequest, unavailable, retried} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "a b")
			l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
			p[0].store.once(e, "delete")
			mustRelease(t, l)
			if info, err := p[1].Inspect(t.Context(), "k"); err != nil || info.Revision != "" {
				t.Errorf("effect %d: %+v, %v", e, info, err)
			}
			l = mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
			waiting := startAcquire(t.Context(), p[1].Client, "k")
			time.Sleep(ttl)
			mustRelease(t, l)
			waiting.wait(t)
			if waiting.lease.Token() <= l.Token() {
				t.Errorf("tokens restarted despite a waiter: %d after %d", waiting.lease.Token(), l.Token())
			}
		})
	}
}

// Tickets derive from tokens, which restart.
func TestDeleteOnReleaseKeepsWaiterOrder(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			p, _ := newTestClients(t, "a b c d")
			for i := range p {
				p[i].store.caps = caps
				p[i].Client = newClient(t, p[i].store, config(string("abcd"[i])))
			}
			for range 10 {
				mustRelease(t, mustAcquire(t, p[0].Client, "k"))
			}
			l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease())
			early := startAcquire(t.Context(), p[1].Client, "k")
			time.Sleep(time.Second)
			p[1].store.set(func(call) effect { return slow }) // so that it is overtaken
			mustRelease(t, l)
			l = mustAcquire(t, p[2].Client, "k")
			p[1].store.set(nil)
			late := startAcquire(t.Context(), p[3].Client, "k")
			time.Sleep(2 * ttl)
			mustRelease(t, l)
			time.Sleep(2 * time.Second)
			first, second := early, late
			if late.ended() {
				t.Error("the later waiter was granted first")
				first, second = late, early
			}
			first.wait(t)
			mustRelease(t, first.lease)
			second.wait(t)
		})
	}
}

// The record has the token of the lost lease again.
func TestDeleteOnReleaseAfterTakeoverIsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		l := mustAcquire(t, p[0].Client, "k", lock.WithDeleteOnRelease(), lock.WithManualRenewal())
		mustRelease(t, mustAcquire(t, p[1].Client, "k", lock.WithDeleteOnRelease()))
		next := mustAcquire(t, p[1].Client, "k", lock.WithDeleteOnRelease())
		if next.Token() != l.Token() {
			t.Fatalf("token %d, want %d", next.Token(), l.Token())
		}
		if err := l.Release(t.Context()); !errors.Is(err, lock.ErrLost) {
			t.Errorf("release: %v", err)
		}
	})
}
