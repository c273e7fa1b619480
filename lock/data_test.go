package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func dataOf(t *testing.T, c *lock.Client) string {
	t.Helper()
	info, err := c.Inspect(t.Context(), "k")
	if err != nil {
		t.Fatal(err)
	}
	return string(info.Data) + " " + info.Attributes["step"]
}

func TestDataIsStoredWithTheNextWriteAndOutlivesTheLease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a b")
		l := mustAcquire(t, p[0].Client, "k")
		p[0].store.taken()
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
func TestDataSurvivesALostReply(t *testing.T) {
	for _, e := range []effect{loseRequest, loseReply} {
		inBubble(t, func(t *testing.T) {
			p, _ := parties(t, "a b")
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

// Data that the store does not take must cost neither the lease nor the release.
func TestDataOverTheStoresLimitCostsOnlyItself(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a b")
		l := mustAcquire(t, p[0].Client, "k")
		p[0].store.once(refuse, "cas")
		l.SetData([]byte("too long"))
		if err := l.Renew(t.Context()); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("renewal: %v", err)
		}
		time.Sleep(2*ttl + time.Second) // between two heartbeats
		if got := dataOf(t, p[1].Client); got != " " || !l.Valid() {
			t.Errorf("others read %q; the lease is valid: %t", got, l.Valid())
		}
		p[0].store.once(refuse, "cas")
		if err := l.Release(t.Context()); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "it is free, but") {
			t.Errorf("release: %v", err)
		}
		mustAcquire(t, p[1].Client, "k")
	})
}

// A renewal in the background is refused for some other reason, and nobody is told. So the release
// stores the data, or it would be lost without a word.
func TestARefusedHeartbeatCostsNoData(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a b")
		l := mustAcquire(t, p[0].Client, "k")
		l.SetData([]byte("kept"))
		p[0].store.once(refuse, "cas")
		time.Sleep(3 * renewEvery)
		if got := dataOf(t, p[1].Client); got != " " || !l.Valid() {
			t.Errorf("others read %q; the lease is valid: %t", got, l.Valid())
		}
		mustRelease(t, l)
		if got := dataOf(t, p[1].Client); got != "kept " {
			t.Errorf("after the release others read %q", got)
		}
	})
}

func TestDataSetDuringARefusedRenewalIsKept(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a b")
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
func TestAReleaseThatIsFoundToBeDoneTellsOfItsData(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a")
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

// Whoever comes after the removal begins again at token 1.
func TestARemovalWithoutAnAnswerIsRecognizedByTheNextGrant(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a b")
		mustRelease(t, mustAcquire(t, p[0].Client, "k"))
		l := mustAcquire(t, p[0].Client, "k", lock.DeleteOnRelease())
		p[0].store.once(loseReply, "delete")
		began := fakeNow()
		next := acquire(t.Context(), p[1].Client, "k")
		mustRelease(t, l)
		if next.wait(t); next.lease.Token() != 1 || fakeNow()-began > ttl/3 {
			t.Errorf("token %d; the release took %s", next.lease.Token(), fakeNow()-began)
		}
	})
}

func TestDeleteOnReleaseLeavesNoRecord(t *testing.T) {
	for _, e := range []effect{pass, breakReply, breakRequest, unavailable, retried} {
		inBubble(t, func(t *testing.T) {
			p, _ := parties(t, "a b")
			l := mustAcquire(t, p[0].Client, "k", lock.DeleteOnRelease())
			p[0].store.once(e, "delete")
			mustRelease(t, l)
			if info, err := p[1].Inspect(t.Context(), "k"); err != nil || info.Revision != "" {
				t.Errorf("effect %d: %+v, %v", e, info, err)
			}
			l = mustAcquire(t, p[0].Client, "k", lock.DeleteOnRelease())
			waiting := acquire(t.Context(), p[1].Client, "k")
			time.Sleep(ttl)
			mustRelease(t, l)
			waiting.wait(t)
			if waiting.lease.Token() <= l.Token() {
				t.Errorf("somebody waited, but the tokens began again: %d after %d", waiting.lease.Token(), l.Token())
			}
		})
	}
}

// Places in the queue are in the order of tokens, which begin again.
func TestWhoeverWaitedThroughARemovalIsNotPassed(t *testing.T) {
	for name, caps := range allCaps {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p, _ := parties(t, "a b c d")
				for i := range p {
					p[i].store.caps = caps
					p[i].Client = newClient(t, p[i].store, config(string("abcd"[i])))
				}
				for range 10 {
					mustRelease(t, mustAcquire(t, p[0].Client, "k"))
				}
				l := mustAcquire(t, p[0].Client, "k", lock.DeleteOnRelease())
				early := acquire(t.Context(), p[1].Client, "k")
				time.Sleep(time.Second)
				p[1].store.set(func(call) effect { return slow }) // so that it is passed
				mustRelease(t, l)
				l = mustAcquire(t, p[2].Client, "k")
				p[1].store.set(nil)
				late := acquire(t.Context(), p[3].Client, "k")
				time.Sleep(2 * ttl)
				mustRelease(t, l)
				time.Sleep(2 * time.Second)
				first, second := early, late
				if late.ended() {
					t.Error("whoever came later was first")
					first, second = late, early
				}
				first.wait(t)
				mustRelease(t, first.lease)
				second.wait(t)
			})
		})
	}
}

// The record has the token of the lost lease again.
func TestARemovalAfterATakeoverIsNotTakenForOurs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, _ := parties(t, "a b")
		l := mustAcquire(t, p[0].Client, "k", lock.DeleteOnRelease(), lock.ManualRenewal())
		mustRelease(t, mustAcquire(t, p[1].Client, "k", lock.DeleteOnRelease()))
		next := mustAcquire(t, p[1].Client, "k", lock.DeleteOnRelease())
		if next.Token() != l.Token() {
			t.Fatalf("token %d, want %d", next.Token(), l.Token())
		}
		if err := l.Release(t.Context()); !errors.Is(err, lock.ErrLost) {
			t.Errorf("release: %v", err)
		}
	})
}

// Another renewal is refused between the beginning of this one and its write.
func TestARenewalThatSucceedsHasStoredTheData(t *testing.T) {
	inBubble(t, func(t *testing.T) {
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
		l := mustAcquire(t, a, "k", lock.ManualRenewal())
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
		"downgrade": func(l *lock.Lease, n int) error {
			l.SetData(make([]byte, n))
			reader, err := l.Downgrade(ctx)
			if err != nil {
				return err
			}
			return reader.Release(ctx)
		},
	} {
		withAndWithoutSessions(t, name, func(t *testing.T, cfg lock.Config) {
			s := smallStore{memory.New()}
			c := newClient(t, s, cfg)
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
			l := mustAcquire(t, c, "k", lock.WithOwner(strings.Repeat("long", 50)))
			waiter := acquire(ctx, c, "k")
			time.Sleep(2 * ttl)
			mustRelease(t, l)
			if waiter.wait(t); waiter.err != nil {
				t.Error(waiter.err)
			}
		})
	}
}

func TestDataLostToForceReleaseIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		a := newParty(t, memory.New(), "a")
		l := mustAcquire(t, a.Client, "k")
		l.SetData([]byte("offset 7"))
		if err := a.ForceRelease(t.Context(), "k", l.Token()); err != nil {
			t.Fatal(err)
		}
		if l.Release(t.Context()) == nil {
			t.Errorf("Release succeeded, and the data is %q", dataOf(t, a.Client))
		}
	})
}
