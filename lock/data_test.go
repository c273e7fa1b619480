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

func TestDataIsStoredWithNextWriteAndOutlivesLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		l := mustAcquire(t, p[0].Client, "k")
		p[0].store.takeCalls()
		l.SetData([]byte("one"))
		l.SetAttributes(map[string]string{"step": "1"})
		wantCalls(t, p[0].store, "nothing is sent by itself")
		if string(l.Data()) != "one" || l.Attributes()["step"] != "1" {
			t.Errorf("the holder reads %q, %v", l.Data(), l.Attributes())
		}
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := dataOf(t, p[1].Client); got != "one 1" {
			t.Errorf("after a renewal others read %q", got)
		}
		l.SetData([]byte("two"))
		mustRelease(t, l)
		next := mustAcquire(t, p[1].Client, "k")
		if got := string(next.Data()); got != "two" || next.Attributes()["step"] != "1" {
			t.Errorf("the next holder reads %q, %v", got, next.Attributes())
		}
	})
}

// A renewal whose reply is lost may have stored the data or not. The next one stores it.
func TestDataSurvivesLostReply(t *testing.T) {
	for _, e := range []effect{loseRequest, loseReply} {
		synctest.Test(t, func(t *testing.T) {
			p, _ := newTestClients(t, "a b")
			l := mustAcquire(t, p[0].Client, "k")
			p[0].store.once(e, "cas")
			l.SetData([]byte("kept"))
			time.Sleep(2 * renewEvery)
			if got := dataOf(t, p[1].Client); got != "kept " || !l.Valid() {
				t.Errorf("effect %d: others read %q; the lease is valid: %t", e, got, l.Valid())
			}
		})
	}
}

// Data that the store refuses must not make a renewal or the release fail to take effect.
func TestDataOverStoreLimitKeepsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		a := newClient(t, smallStore{mem}, config("a"))
		l := mustAcquire(t, a, "k")
		l.SetData(make([]byte, 4<<10))
		if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("renewal: %v", err)
		}
		time.Sleep(2*ttl + time.Second) // between two heartbeats
		if got := dataOf(t, a); got != " " || !l.Valid() {
			t.Errorf("others read %q; the lease is valid: %t", got, l.Valid())
		}
		if err := l.Release(t.Context()); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "its data was not stored") {
			t.Errorf("release: %v", err)
		}
		wantFree(t, mem, 1)
	})
}

// A background renewal is refused for another reason, and the caller is not notified.
// The release must store the data, or it would be lost silently.
func TestDataSurvivesRefusedHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		l := mustAcquire(t, p[0].Client, "k")
		l.SetData([]byte("kept"))
		p[0].store.once(refuse, "cas")
		time.Sleep(renewEvery + time.Second)
		if got := dataOf(t, p[1].Client); got != " " || !l.Valid() {
			t.Errorf("others read %q; the lease is valid: %t", got, l.Valid())
		}
		mustRelease(t, l)
		if got := dataOf(t, p[1].Client); got != "kept " {
			t.Errorf("after the release others read %q", got)
		}
	})
}

func TestDataSetDuringRefusedRenewalIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		l := mustAcquire(t, p[0].Client, "k")
		l.SetData([]byte("too long"))
		p[0].store.set(func(c call) effect {
			if c.op != "cas" {
				return pass
			}
			p[0].store.fault = nil
			l.SetData([]byte("ok"))
			return refuse
		})
		if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("renewal: %v", err)
		}
		if err := l.Renew(t.Context()); err != nil {
			t.Error(err)
		}
		if got := dataOf(t, p[1].Client); got != "ok " {
			t.Errorf("others read %q", got)
		}
	})
}

// The second write of the release frees the lock, but without the data, and has no reply.
func TestDataRefusalIsReportedAfterReleaseInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a")
		l := mustAcquire(t, p[0].Client, "k")
		l.SetData([]byte("too long"))
		effects := []effect{refuse, breakReply}
		p[0].store.set(func(c call) effect {
			if c.op != "cas" || len(effects) == 0 {
				return pass
			}
			e := effects[0]
			effects = effects[1:]
			return e
		})
		if err := l.Release(t.Context()); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("release: %v", err)
		}
	})
}

// Another renewal is refused between the beginning of this one and its write.
func TestDataIsStoredBySuccessfulRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		s, cfg, refused := newStore(mem), config("a"), false
		cfg.Hooks.RenewStart = func(l *lock.Lease) {
			if !refused {
				refused = true
				s.once(refuse, "cas")
				if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrRefused) {
					t.Errorf("the other renewal: %v", err)
				}
			}
		}
		a := newClient(t, s, cfg)
		l := mustAcquire(t, a, "k", lock.WithManualRenewal())
		l.SetData([]byte("new"))
		if err := l.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		if info, err := a.Inspect(t.Context(), "k"); err != nil || string(info.Data) != "new" {
			t.Errorf("stored is %q, %v", info.Data, err)
		}
	})
}

// smallStore refuses records of more than 4 KiB.
type smallStore struct{ *memory.Store }

func (s smallStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if len(value) > 4<<10 {
		return "", lock.ErrRefused
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func TestDataLeavesRoomForHolderAndWaiter(t *testing.T) {
	ctx := context.Background()
	for name, store := range map[string]func(l *lock.Lease, n int) error{
		"release": func(l *lock.Lease, n int) error { l.SetData(make([]byte, n)); return nil },
		"renew":   func(l *lock.Lease, n int) error { l.SetData(make([]byte, n)); return l.Renew(ctx) },
		"attributes": func(l *lock.Lease, n int) error {
			l.SetAttributes(map[string]string{"escaped": strings.Repeat(`"`, n)})
			return nil
		},
	} {
		run(t, name, func(t *testing.T) {
			s := smallStore{memory.New()}
			c := newClient(t, s, config("a"))
			const fits = 1500
			n := fits
			for ; ; n += 16 {
				l := mustAcquire(t, c, "k")
				if errors.Join(store(l, n), l.Release(ctx)) != nil {
					break
				}
			}
			if n == fits {
				t.Errorf("%d bytes were refused", n)
			}
			l := mustAcquire(t, newClient(t, s, config(strings.Repeat("long", 50))), "k")
			waiter := startAcquire(ctx, c, "k")
			time.Sleep(2 * ttl)
			mustRelease(t, l)
			if waiter.wait(t); waiter.err != nil {
				t.Error(waiter.err)
			}
		})
	}
}

func TestDataLostToForceReleaseIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		l.SetData([]byte("offset 7"))
		if err := a.ForceRelease(t.Context(), inspect(t, a.Client)); err != nil {
			t.Fatal(err)
		}
		if l.Release(t.Context()) == nil {
			t.Errorf("Release succeeded, and the data is %q", dataOf(t, a.Client))
		}
	})
}

func TestDataOfNewHolderIsStoredAtOnce(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		l := mustAcquire(t, a.Client, "k", lock.WithData([]byte("a")))
		if got := dataOf(t, b.Client); got != "a " {
			t.Errorf("with the grant: %q", got)
		}
		next := startAcquire(t.Context(), b.Client, "k", lock.WithData([]byte("b")))
		time.Sleep(time.Second)
		if got := dataOf(t, b.Client); got != "a " {
			t.Errorf("with a waiter: %q", got)
		}
		mustRelease(t, l)
		next.wait(t)
		if got := dataOf(t, a.Client); got != "b " {
			t.Errorf("after a hand-off: %q", got)
		}
	})
}

func TestReaderCannotStoreData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestClient(t, memory.New(), "a")
		mustRelease(t, mustAcquire(t, a.Client, "k", lock.WithData([]byte("written"))))
		l := mustAcquire(t, a.Client, "k", shared())
		if string(l.Data()) != "written" {
			t.Errorf("the reader reads %q", l.Data())
		}
		l.SetData([]byte("changed"))
		time.Sleep(2 * ttl)
		wantKept(t, l)
		for _, err := range []error{l.Renew(t.Context()), l.Release(t.Context())} {
			if !errors.Is(err, lock.ErrRefused) || dataOf(t, a.Client) != "written " {
				t.Errorf("the data is %q: %v", dataOf(t, a.Client), err)
			}
		}
		wantKeys(t, a.store.Store, "k")
	})
}
