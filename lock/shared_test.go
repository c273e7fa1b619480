package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestSharedHoldersHaveOneToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b w")
		a, b := mustAcquire(t, p[0].Client, "k", shared()), mustAcquire(t, p[1].Client, "k", shared())
		if a.Token() != b.Token() {
			t.Errorf("readers have the tokens %d and %d", a.Token(), b.Token())
		}
		writer := startAcquire(t.Context(), p[2].Client, "k")
		time.Sleep(3 * ttl) // both renew on the same record
		if writer.ended() || !a.Valid() || !b.Valid() {
			t.Fatalf("the writer has acquired: %t; the readers are valid: %t, %t", writer.ended(), a.Valid(), b.Valid())
		}
		mustRelease(t, a)
		if writer.ended() {
			t.Fatal("the writer did not wait for the second reader")
		}
		mustRelease(t, b)
		writer.wait(t)
		if writer.lease.Token() <= b.Token() {
			t.Errorf("the writer has token %d after %d", writer.lease.Token(), b.Token())
		}
		if _, err := p[0].TryAcquire(t.Context(), "k", shared()); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("a reader while the writer holds it: %v", err)
		}
	})
}

// A reader that died delays a writer by no more than its lease, however long others read.
func TestSharedDeadReaderBlocksForOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "dead b w")
		mustAcquire(t, p[0].Client, "k", shared(), lock.WithManualRenewal())
		b := mustAcquire(t, p[1].Client, "k", shared())
		writer := startAcquire(t.Context(), p[2].Client, "k")
		time.Sleep(takeoverAfter + time.Second)
		released := fakeNow()
		mustRelease(t, b)
		wantNear(t, "the writer was granted the lock", writer.wait(t), released, 0)
	})
}

// Each reader is a new client, and cannot know which others have died.
func TestSharedDeadReadersAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "stays")
		stays := mustAcquire(t, p[0].Client, "k", shared())
		for range 20 {
			mustAcquire(t, newTestClient(t, mem, "dies").Client, "k", shared(), lock.WithManualRenewal())
			time.Sleep(ttl / 2)
		}
		if got := strings.Count(record(t, p[0].store), "dies"); got > 4 {
			t.Errorf("the record names %d readers that died", got)
		}
		if !stays.Valid() {
			t.Error("the reader that renews has lost its lease")
		}
	})
}

// Only the first reader stays long enough to see that the writer is dead.
func TestSharedRenewalDropsDeadWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, mem := newTestClients(t, "a dead")
		mustAcquire(t, p[0].Client, "k", shared())
		ctx, cancel := context.WithCancel(t.Context())
		writer := startAcquire(ctx, p[1].Client, "k")
		time.Sleep(time.Second)
		p[1].store.always(loseRequest)
		time.Sleep(takeoverAfter + 2*renewEvery)
		if _, err := newTestClient(t, mem, "b").TryAcquire(t.Context(), "k", shared()); err != nil {
			t.Error(err)
		}
		cancel()
		writer.wait(t)
	})
}

func TestSharedHeldErrorNamesWaitingWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a w b")
		mustAcquire(t, p[0].Client, "k", shared())
		startAcquire(t.Context(), p[1].Client, "k")
		time.Sleep(time.Second)
		_, err := p[2].TryAcquire(t.Context(), "k", shared())
		const want = `lock "k" is held by "a" with token 1, and "w" waits to write before others may read; without a renewal it is free in 9.09s`
		if !strings.HasPrefix(fmtErr(err), want) {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	})
}

func TestSharedWaitingWriterBlocksNewReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a w b c")
		a := mustAcquire(t, p[0].Client, "k", shared())
		writer := startAcquire(t.Context(), p[1].Client, "k")
		time.Sleep(time.Second)
		reader := startAcquire(t.Context(), p[2].Client, "k", shared())
		if _, err := p[3].TryAcquire(t.Context(), "k", shared()); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("TryAcquire while a writer waits: %v", err)
		}
		time.Sleep(5 * ttl)
		if reader.ended() || writer.ended() {
			t.Fatal("a waiter was granted the lock")
		}
		mustRelease(t, a)
		writer.wait(t)
		if reader.ended() {
			t.Fatal("the reader did not wait for the writer")
		}
		mustRelease(t, writer.lease)
		reader.wait(t)
	})
}

// A writer that dies while it waits must not keep readers out for as long as others read.
func TestSharedDeadWriterBlocksForOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a dead b")
		a := mustAcquire(t, p[0].Client, "k", shared())
		ctx, cancel := context.WithCancel(t.Context())
		writer := startAcquire(ctx, p[1].Client, "k")
		time.Sleep(time.Second)
		p[1].store.always(loseRequest)
		began := fakeNow()
		reader := startAcquire(t.Context(), p[2].Client, "k", shared())
		wantNear(t, "the reader was let in", reader.wait(t), began+takeoverAfter-renewEvery, renewEvery)
		if !a.Valid() {
			t.Error("the first reader lost its lease")
		}
		cancel()
		writer.wait(t)
	})
}

// Clients that only call TryAcquire do not wait for the entry to be dropped.
func TestSharedDeadWriterBlocksTryAcquireForOneTTL(t *testing.T) {
	for name, hold := range map[string]time.Duration{"one stays": 10 * ttl, "all come and go": ttl / 4} {
		run(t, name, func(t *testing.T) {
			p, _ := newTestClients(t, "a dead b")
			leases := []*lock.Lease{mustAcquire(t, p[0].Client, "k", shared()), nil}
			ctx, cancel := context.WithCancel(t.Context())
			writer := startAcquire(ctx, p[1].Client, "k")
			time.Sleep(time.Second)
			p[1].store.always(loseRequest)
			began := fakeNow()
			until := []time.Duration{began + hold, 0}
			for leases[0] == nil || leases[1] == nil {
				if time.Sleep(ttl / 16); fakeNow() > began+3*ttl {
					t.Fatal("two readers never hold the lock together")
				}
				for i, l := range leases {
					if l != nil && fakeNow() >= until[i] {
						mustRelease(t, l)
						leases[i] = nil
					} else if l == nil {
						leases[i], _ = p[2*i].TryAcquire(t.Context(), "k", shared())
						until[i] = fakeNow() + hold
					}
				}
			}
			cancel()
			writer.wait(t)
		})
	}
}

// A lost write of one lease hangs for a RequestTimeout, which may outlast another.
func TestSharedRenewalPassesHangingWriteOfSameClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(memory.New())
		c := newClient(t, s, lock.Config{TTL: time.Hour})
		long := mustAcquire(t, c, "k", shared())
		short := mustAcquire(t, c, "k", shared(), lock.WithTTL(ttl))
		s.once(loseRequest, "cas")
		done := make(chan error)
		go func() { done <- long.Renew(t.Context()) }()
		time.Sleep(3 * ttl)
		if !short.Valid() {
			t.Error(context.Cause(short.Context()))
		}
		if err := <-done; err != nil {
			t.Error("the renewal whose write was lost:", err)
		}
	})
}
