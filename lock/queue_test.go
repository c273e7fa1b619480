package lock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

func TestQueueIsFIFO(t *testing.T) {
	for name, caps := range allCaps {
		run(t, name, func(t *testing.T) {
			p, _ := newTestClients(t, "holder a b c d")
			var waiting []*pendingAcquire
			held := mustAcquire(t, p[0].Client, "k")
			for _, next := range p[1:] {
				next.store.caps = caps
				client := newClient(t, next.store, config("waits"))
				waiting = append(waiting, startAcquire(t.Context(), client, "k"))
				time.Sleep(ttl) // so that it enqueues before the next one arrives
			}
			for i, w := range waiting {
				mustRelease(t, held)
				w.wait(t)
				for _, later := range waiting[i+1:] {
					if later.ended() {
						t.Fatalf("waiter %d was overtaken", i)
					}
				}
				held = w.lease
			}
			mustRelease(t, held)
		})
	}
}

func TestQueueEntryIsRemovedOnCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b")
		mustAcquire(t, p[0].Client, "k")
		ctx, cancel := context.WithCancel(t.Context())
		waiting := startAcquire(ctx, p[1].Client, "k")
		time.Sleep(ttl)
		if got := record(t, p[0].store); !strings.Contains(got, `"queue":[{`) {
			t.Fatalf("after a long wait: %s", got)
		}
		cancel()
		waiting.wait(t)
		time.Sleep(time.Second)
		if got := record(t, p[0].store); strings.Contains(got, "queue") {
			t.Errorf("after giving up: %s", got)
		}
	})
}

func TestHandOffNeedsNoRequestOfWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "a b c")
		first := mustAcquire(t, p[0].Client, "k")
		holder := startAcquire(t.Context(), p[1].Client, "k")
		synctest.Wait()
		mustRelease(t, first)
		holder.wait(t)
		next := startAcquire(t.Context(), p[2].Client, "k")
		time.Sleep(time.Second)
		p[1].store.takeCalls()
		p[2].store.takeCalls()
		mustRelease(t, holder.lease) // it had to wait, so it has followed the record
		if next.wait(t); next.err != nil || next.lease.Token() != 3 {
			t.Fatal(next.err)
		}
		for i, want := range map[int]string{1: "[cas]", 2: "[]"} {
			if got := slices.DeleteFunc(p[i].store.takeCalls(), func(op string) bool { return op == "wait" }); fmt.Sprint(got) != want {
				t.Errorf("client %d sent %v, want %s", i, got, want)
			}
		}
		wantNear(t, "remaining since its heartbeat", next.lease.Remaining(), validFor-time.Second, 0)
	})
}

// A queue entry has a shorter TTL than these leases.
func TestHandOffGivesFullTTL(t *testing.T) {
	for _, c := range []struct {
		cfg  lock.Config
		want time.Duration
	}{{lock.Config{TTL: time.Hour}, time.Hour}, {lock.Config{TTL: ttl, LockDelay: time.Minute}, ttl + time.Minute}} {
		eachStore(t, func(t *testing.T, a, b testClient) {
			l := mustAcquire(t, a.Client, "k")
			next := startAcquire(t.Context(), newClient(t, b.store, c.cfg), "k")
			time.Sleep(time.Minute + time.Second)
			mustRelease(t, l)
			next.wait(t)
			if info := inspect(t, a.Client); info.Token != 2 || info.Holders[0].TTL != c.want || next.lease.Remaining() != c.cfg.TTL*99/100 {
				t.Errorf("valid for %s with the record %+v", next.lease.Remaining(), info)
			}
		})
	}
}

// a is handed the lock at once, but learns of it only seconds later. b counts from
// the hand-off.
func TestHandOffCountsFromQueueEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newTestClients(t, "reader a b")
		reader := mustAcquire(t, p[0].Client, "k", shared())
		p[1].store.always(loseRequest, "wait")
		a := startAcquire(t.Context(), p[1].Client, "k", lock.WithManualRenewal())
		time.Sleep(time.Millisecond)
		mustRelease(t, reader)
		b := startAcquire(t.Context(), p[2].Client, "k")
		if at := a.wait(t); a.err != nil || at < time.Second {
			t.Fatalf("a returned at %s: %v", at, a.err)
		}
		wantTakeoverAfterExpiry(t, a.lease, b)
	})
}

func TestQueueDeadWaiterWithLongTTLBlocksBriefly(t *testing.T) {
	for name, c := range map[string]struct {
		cfg     lock.Config
		options []lock.Option
	}{
		"WithTTL":    {lock.Config{}, []lock.Option{lock.WithTTL(time.Hour)}},
		"Config.TTL": {lock.Config{TTL: time.Hour}, nil},
	} {
		for deadFor, limit := range map[time.Duration]time.Duration{0: lock.MaxWaiterTTL * 102 / 100, 10 * time.Minute: 0} {
			run(t, fmt.Sprint(name, ", dead for ", deadFor), func(t *testing.T) {
				dead := newRemote()
				l := mustAcquire(t, newClient(t, dead.Store, config("a")), "k", shared())
				startAcquire(t.Context(), newClient(t, dead, c.cfg), "k", c.options...)
				time.Sleep(time.Second)
				dead.down.Store(true)
				defer dead.down.Store(false)
				time.Sleep(deadFor)
				mustRelease(t, l)
				wantFreeWithin(t, dead.Store, limit)
			})
		}
	}
}

// b is cut off for so long that its entry expires.
func TestQueueIsRejoinedAtEnd(t *testing.T) {
	eachStore(t, func(t *testing.T, a, b testClient) {
		mustAcquire(t, a.Client, "k")
		for _, c := range []*lock.Client{b.Client, newClient(t, a.store.Store, config("c"))} {
			startAcquire(t.Context(), c, "k")
			synctest.Wait()
		}
		for _, c := range []struct {
			effect effect
			want   string
		}{{pass, "b c"}, {breakRequest, "c"}, {pass, "c b"}} {
			b.store.always(c.effect)
			if time.Sleep(3 * ttl); waiters(t, a.Client) != c.want {
				t.Errorf("the queue is %q, want %q", waiters(t, a.Client), c.want)
			}
		}
	})
}

func TestHandOffFollowsRenewEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := memory.New(), config("b")
		cfg.RenewEvery = ttl / 6
		l := mustAcquire(t, newClient(t, mem, config("a")), "k")
		next := startAcquire(t.Context(), newClient(t, mem, cfg), "k", lock.WithManualRenewal())
		time.Sleep(renewEvery - time.Millisecond)
		mustRelease(t, l)
		next.wait(t)
		if left := next.lease.Remaining(); left < validFor-cfg.RenewEvery {
			t.Errorf("%s are left", left)
		}
	})
}
