package lock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func downgradeBeforeAWriter(t *testing.T, injected effect) {
	mem := memory.New()
	store := newStore(mem)
	writer := mustAcquire(t, newClient(t, store, lock.Config{TTL: ttl}), "k")
	next := startAcquire(t.Context(), newTestClient(t, mem, "b").Client, "k")
	time.Sleep(ttl + time.Second)
	writer.SetData([]byte("written"))
	store.once(injected, "cas")
	reader, err := writer.Downgrade(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	store.applyDelayed()
	mustRelease(t, writer) // as a defer would, to no effect
	time.Sleep(3 * ttl)
	if writer.Valid() || !reader.Valid() || reader.Mode() != lock.Shared || reader.Token() != 2 || next.ended() {
		t.Fatalf("writer valid: %t; reader valid: %t, %s, token %d; next granted: %t", writer.Valid(), reader.Valid(), reader.Mode(), reader.Token(), next.ended())
	}
	mustRelease(t, reader)
	if next.wait(t); next.err != nil || string(next.lease.Data()) != "written" {
		t.Errorf("the next writer finds no data: %v", next.err)
	}
}

func TestDowngradeIsAtomic(t *testing.T) {
	faults := map[string]effect{
		"answered": pass, "request lost": loseRequest, "reply lost": loseReply, "late": delayRequest, "throttled": unavailable, "sent twice": retried,
	}
	for name, injected := range faults {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { downgradeBeforeAWriter(t, injected) })
		})
	}
}

func TestDowngradeIsOneWriteAndAdmitsReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newTestClient(t, mem, "a")
		writer := mustAcquire(t, a.Client, "k")
		other := startAcquire(t.Context(), newTestClient(t, mem, "b").Client, "k", lock.WithMode(lock.Shared))
		time.Sleep(time.Second)
		a.store.takeCalls()
		reader, err := writer.Downgrade(t.Context())
		wantCalls(t, a.store, "downgrade", "cas")
		if err != nil || !other.ended() || other.lease.Token() != reader.Token() {
			t.Fatalf("%v; the other reader has not joined", err)
		}
		if _, err := writer.Downgrade(t.Context()); !errors.Is(err, lock.ErrReleased) {
			t.Errorf("a second time: %v", err)
		}
		if _, err := reader.Downgrade(t.Context()); !errors.Is(err, lock.ErrRefused) || !reader.Valid() {
			t.Errorf("of a reader: %v", err)
		}
		err = a.Do(t.Context(), "other", func(_ context.Context, l *lock.Lease) error {
			_, err := l.Downgrade(t.Context())
			return err
		})
		if !errors.Is(err, lock.ErrRefused) {
			t.Errorf("within Do: %v", err)
		}
	})
}

func TestDowngradeAfterTakeoverIsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		writer := mustAcquire(t, newTestClient(t, mem, "a").Client, "k", lock.WithManualRenewal())
		mustRelease(t, mustAcquire(t, newTestClient(t, mem, "b").Client, "k"))
		if _, err := writer.Downgrade(t.Context()); !errors.Is(err, lock.ErrLost) {
			t.Error(err)
		}
	})
}

func TestDowngradeFailureReleasesLock(t *testing.T) {
	for _, injected := range []effect{refuse, loseRequest, loseReply} {
		synctest.Test(t, func(t *testing.T) {
			mem := memory.New()
			store := newStore(mem)
			writer := mustAcquire(t, newClient(t, store, lock.Config{TTL: ttl}), "k")
			store.always(injected)
			if _, err := writer.Downgrade(t.Context()); err == nil || lock.Definite(err) || writer.Valid() {
				t.Fatalf("%v; valid: %t", err, writer.Valid())
			}
			store.set(nil)
			mustAcquire(t, newTestClient(t, mem, "b").Client, "k", lock.WithWaitLimit(ttl))
		})
	}
}

func TestUpgradeIsRefusedOnlyForHeldLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		reader := mustAcquire(t, a.Client, "k", lock.WithMode(lock.Shared))
		ctx := context.WithoutCancel(reader.Context())
		if _, err := a.TryAcquire(ctx, "k", lock.WithOwner("job")); !errors.Is(err, lock.ErrUpgrade) || !lock.Definite(err) {
			t.Errorf("the same lock: %v", err)
		}
		if _, err := a.Acquire(ctx, "other"); err != nil {
			t.Errorf("another lock: %v", err)
		}
		mustRelease(t, reader)
		if _, err := a.Acquire(ctx, "k"); err != nil {
			t.Errorf("after the release: %v", err)
		}
	})
}
