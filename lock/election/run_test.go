package election_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

func TestRunReleasesAfterCallbackReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		callbacks := leads(d, "a", 2*time.Second)
		callbacks.OnStoppedLeading = func() {} // at the same instant as the start of b
		a := start(open(t, store, "a"), callbacks)
		time.Sleep(time.Second)
		b := start(open(t, store, "b"), leads(d, "b", 0))
		time.Sleep(time.Minute)
		if err := a.stop(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if err := b.stop(); err != nil {
			t.Error(err)
		}
		wantEvents(t, d, "0s a starts", "1m3s a returns", "1m3s b starts", "1m3s b returns", "1m3s b stopped")
	})
}

// OnStoppedLeading often ends the process, so the lock must be free by then.
func TestRunReleasesBeforeOnStoppedLeading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		other := open(t, store, "b")
		var r *running
		stopped := false
		r = start(open(t, store, "a"), election.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { <-ctx.Done() },
			OnStoppedLeading: func() {
				before := time.Now()
				term, err := other.Campaign(t.Context())
				if err != nil || time.Since(before) > 0 {
					t.Errorf("elected after %s: %v", time.Since(before), err)
					return
				}
				stopped = true
				_ = term.Resign(t.Context())
			},
		})
		synctest.Wait()
		if err := r.stop(); err != nil || !stopped {
			t.Error(err, stopped)
		}
	})
}

func TestRunKeepsLockWhileCallbackRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		a := start(open(t, store, "a"), leads(d, "a", 10*ttl))
		time.Sleep(time.Second)
		b := start(open(t, store, "b"), leads(d, "b", 0))
		time.Sleep(time.Second)
		if err := a.stop(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if err := b.stop(); err != nil {
			t.Error(err)
		}
		wantEvents(t, d, "0s a starts", "5s a stopped", "1m32s a returns", "1m32s b starts", "1m32s b returns", "1m32s b stopped")
	})
}

func TestRunStopsBeforeTakeoverWhenPartitioned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		own := &partitionStore{Store: store}
		a := start(open(t, own, "a"), leads(d, "a", 2*time.Second))
		time.Sleep(time.Second)
		b := start(open(t, store, "b"), leads(d, "b", 0))
		synctest.Wait()
		own.cut.Store(true)
		<-a.done
		if !errors.Is(a.err, lock.ErrLost) || errors.Is(a.err, election.ErrOverrun) {
			t.Error(a.err)
		}
		time.Sleep(ttl)
		_ = b.stop()
		// The lease lasts until 8.91 s; b saw the last heartbeat at 1 s.
		wantEvents(t, d, "0s a starts", "7.91s a returns", "8.91s a stopped", "10.09s b starts", "17.91s b returns", "17.91s b stopped")
	})
}

func TestRunReportsOverrun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		own := &partitionStore{Store: store}
		a := start(open(t, own, "a"), leads(d, "a", 2*ttl))
		synctest.Wait()
		own.cut.Store(true)
		b := start(open(t, store, "b"), leads(d, "b", 0))
		<-a.done
		if !errors.Is(a.err, lock.ErrLost) || !errors.Is(a.err, election.ErrOverrun) {
			t.Error(a.err)
		}
		wantEvents(t, d, "0s a starts", "8.91s a stopped", "9.09s b starts", "23.91s a returns")
		_ = b.stop()
	})
}

func TestRunWithoutReleaseOnCancelLetsLeaseExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		a := start(open(t, uncancelableStore{store}, "a", func(c *election.Config) { c.ReleaseOnCancel = false }), election.LeaderCallbacks{
			// The work continues in goroutines.
			OnStartedLeading: func(context.Context) { d.add("a starts") },
			OnStoppedLeading: func() { d.add("a stopped") },
		})
		time.Sleep(time.Second)
		b := start(open(t, store, "b"), leads(d, "b", 0))
		time.Sleep(10 * ttl) // until a second after a renewal
		if err := a.stop(); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * ttl)
		_ = b.stop()
		wantEvents(t, d, "0s a starts", "1m31s a stopped", "1m39.09s b starts", "1m49s b returns", "1m49s b stopped")
	})
}

// The caller's context may be that of another lease or term.
func TestRunIgnoresCancelCause(t *testing.T) {
	for _, cause := range []error{lock.ErrReleased, lock.ErrLost} {
		synctest.Test(t, func(t *testing.T) {
			store, d := memory.New(), newEventLog()
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(time.Second, func() { cancel(cause) })
			callbacks := leads(d, "a", 0)
			if err := open(t, store, "a", func(c *election.Config) { c.ReleaseOnCancel = false }).Run(ctx, callbacks); err != nil {
				t.Errorf("%v: %v", cause, err)
			}
			term, err := open(t, store, "b").Campaign(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			d.add("b starts")
			_ = term.Resign(t.Context())
			wantEvents(t, d, "0s a starts", "1s a returns", "1s a stopped", "10.09s b starts")
		})
	}
}

func TestRunResign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := open(t, memory.New(), "a", func(c *election.Config) { c.ReleaseOnCancel = false })
		for token := uint64(1); token <= 2; token++ {
			before := time.Now()
			r := start(e, election.LeaderCallbacks{
				OnStartedLeading: func(ctx context.Context) {
					term := election.FromContext(ctx)
					if term.Token() != token {
						t.Errorf("token %d, want %d", term.Token(), token)
					}
					if err := term.Resign(ctx); err != nil || !errors.Is(context.Cause(ctx), lock.ErrReleased) {
						t.Error(err, context.Cause(ctx))
					}
				},
				OnStoppedLeading: func() {},
			})
			<-r.done
			if r.err != nil || time.Since(before) > 0 {
				t.Errorf("after %s: %v", time.Since(before), r.err)
			}
		}
	})
}

func TestRunCallsOnStoppedLeadingWithoutLeading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		leader, err := open(t, store, "b").Campaign(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		a := start(open(t, store, "a"), leads(d, "a", 0))
		time.Sleep(time.Second)
		if err := a.stop(); err != nil {
			t.Error(err)
		}
		wantEvents(t, d, "1s a stopped")
		_ = leader.Resign(t.Context())
	})
}

func TestRunReturnsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		if _, err := store.Put(t.Context(), "scheduler", []byte("no record of ours")); err != nil {
			t.Fatal(err)
		}
		callbacks := leads(d, "a", 0)
		callbacks.OnNewLeader = func(string) { t.Error("there is no leader") }
		if err := open(t, store, "a").Run(t.Context(), callbacks); !errors.Is(err, lock.ErrRefused) {
			t.Error(err)
		}
		wantEvents(t, d, "0s a stopped")
	})
}

func TestRunRequiresCallbacks(t *testing.T) {
	e := open(t, memory.New(), "a")
	for _, c := range []election.LeaderCallbacks{{}, {OnStartedLeading: func(context.Context) {}}, {OnStoppedLeading: func() {}}} {
		if err := e.Run(t.Context(), c); err == nil {
			t.Error("accepted")
		}
	}
}

// lateGrantStore answers its first write, and no further one until it has recovered.
type lateGrantStore struct {
	*memory.Store
	written, recovered atomic.Bool
}

func (s *lateGrantStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if s.written.Swap(true) && !s.recovered.Load() {
		<-ctx.Done()
		return "", lock.CauseOf(ctx)
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// The candidate is granted the lock, learns of it late and cannot renew the lease. It must not
// start leading when others can; it leads in the next term, once the store recovers.
func TestRunSkipsExpiredTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &lateGrantStore{Store: memory.New()}
		b := open(t, store, "b", func(cfg *election.Config) {
			cfg.Lock.Hooks.Granted = func(l *lock.Lease) {
				if !store.recovered.Load() {
					time.Sleep(l.Remaining() - grace)
				}
			}
		})
		begun := time.Now()
		var led []time.Duration
		r := start(b, election.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				led = append(led, time.Since(begun))
				if ctx.Err() != nil {
					t.Errorf("b started leading with a done context: %v", context.Cause(ctx))
				}
				<-ctx.Done()
			},
			OnStoppedLeading: func() {},
		})
		time.Sleep(2 * ttl)
		store.recovered.Store(true)
		time.Sleep(2 * ttl)
		if err := r.stop(); err != nil {
			t.Error(err)
		}
		if len(led) != 1 || led[0] < 2*ttl {
			t.Errorf("b led after %s, want once, when it can write again", led)
		}
	})
}

// Neither Run nor Close frees the lock or waits for its expiry. A goroutine that they left behind would
// fail the test, since the bubble ends at once.
func TestRunWithoutReleaseOnCancelWritesNothing(t *testing.T) {
	for _, fair := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			first, _ := elect(t, open(t, store, "first"))
			e := open(t, store, "a", func(c *election.Config) {
				c.ReleaseOnCancel = false
				c.Lock.Fair = fair
			})
			run := start(e, leads(newEventLog(), "a", 0))
			synctest.Wait()
			_ = first.Resign(t.Context())
			time.Sleep(time.Second)
			before, _ := store.Get(t.Context(), "scheduler")
			began := time.Now()
			if err := errors.Join(run.stop(), e.Close(t.Context())); err != nil || time.Since(began) > 0 {
				t.Errorf("after %s: %v", time.Since(began), err)
			}
			after, _ := store.Get(t.Context(), "scheduler")
			keys, _ := store.List(t.Context(), "")
			if after.Revision != before.Revision || !strings.Contains(string(after.Value), `"owner":"a"`) || len(keys) != 1 {
				t.Errorf("the record is %s, and the keys are %q", after.Value, keys)
			}
		})
	}
}
func TestOnNewLeaderReportsEachLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		leader := func(identity string) *election.Term {
			term, err := open(t, store, identity).Campaign(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			return term
		}
		first := leader("b")
		callbacks := leads(newEventLog(), "a", 0)
		callbacks.OnNewLeader = func(identity string) { d.add("%s", identity) }
		a := start(open(t, store, "a"), callbacks)
		time.Sleep(time.Second)
		_ = first.Resign(t.Context())
		time.Sleep(time.Second)
		if err := a.stop(); err != nil {
			t.Error(err)
		}
		wantEvents(t, d, "1s b", "2s a")
	})
}

func TestOnNewLeaderSkipsSameLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, d := memory.New(), newEventLog()
		// An observer that cannot win: its requests to write are lost.
		callbacks := leads(newEventLog(), "a", 0)
		callbacks.OnNewLeader = func(identity string) { d.add("%s", identity) }
		a := start(open(t, readOnlyStore{store}, "a"), callbacks)
		for _, identity := range []string{"b", "b", "c", "b"} {
			term, err := open(t, store, identity).Campaign(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			_ = term.Resign(t.Context())
		}
		if err := a.stop(); err != nil {
			t.Error(err)
		}
		wantEvents(t, d, "0s b", "2s c", "3s b")
		time.Sleep(2 * ttl) // until it has stopped trying to undo its writes
	})
}

// stoppingRuntime fails every Sleep that ends a second or more after the start. A loop that
// ignores the error panics instead of spinning.
type stoppingRuntime struct {
	fakeRuntime
	failed atomic.Int64
}

func (r *stoppingRuntime) Sleep(ctx context.Context, d time.Duration) error {
	if err := r.fakeRuntime.Sleep(ctx, min(d, time.Second-r.Now())); err != nil || r.Now() < time.Second {
		return err
	}
	if r.failed.Add(1) > 1000 {
		panic("a loop ignores the error of Sleep")
	}
	return errors.New("runtime stopped")
}

func TestRunEndsWhenRuntimeStops(t *testing.T) {
	for _, store := range []lock.Store{memory.New(), pollingStore{memory.New()}} {
		synctest.Test(t, func(t *testing.T) {
			e, err := election.New(store, "scheduler", election.Config{Lock: lock.Config{Runtime: &stoppingRuntime{}}})
			if err != nil {
				t.Fatal(err)
			}
			callbacks := leads(newEventLog(), "a", time.Second)
			callbacks.OnNewLeader = func(string) {}
			if err := e.Run(t.Context(), callbacks); !errors.Is(err, lock.ErrLost) {
				t.Error(err)
			}
		})
	}
}

// splitStore answers reads at random from two replicas, of which one is behind.
type splitStore struct {
	lock.Store
	reads *atomic.Int64
}

func (s splitStore) Get(context.Context, string) (lock.Record, error) {
	if s.reads.Add(1) > 1000 {
		return lock.Record{}, lock.ErrRefused // or the fake clock would never advance
	}
	token := 1 + rand.N(2)
	value := fmt.Appendf(nil, `{"v":3,"token":%d,"holder":{"id":"a","ttl_ms":3600000}}`, token)
	return lock.Record{Value: value, Revision: lock.Revision(fmt.Sprint(token))}, nil
}

func (s splitStore) Wait(ctx context.Context, key string, _ lock.Revision) (lock.Record, error) {
	return s.Get(ctx, key)
}

func (splitStore) Capabilities() lock.Capabilities { return lock.Capabilities{Watch: true} }

func TestRunPausesBeforeItObservesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := splitStore{memory.New(), new(atomic.Int64)}
		callbacks := leads(newEventLog(), "b", 0)
		callbacks.OnNewLeader = func(string) {}
		r := start(open(t, store, "b"), callbacks)
		time.Sleep(ttl)
		if err := r.stop(); store.reads.Load() > 300 {
			t.Errorf("%d requests in a ttl; %v", store.reads.Load(), err)
		}
	})
}
