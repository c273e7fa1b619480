package lock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// Each run of the job is a new process with default settings, as under cron.
func TestCronJobRunsAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memory.New()
		mustAcquire(t, newClientOn(t, mem, nil, lock.Config{}), "report", lock.WithManualRenewal())
		for hour := range 3 {
			time.Sleep(time.Hour)
			ran := false
			job := func(context.Context, *lock.Lease) error { ran = true; return nil }
			if err := newClientOn(t, mem, nil, lock.Config{}).TryDo(t.Context(), "report", job); err != nil || !ran {
				t.Errorf("hour %d: ran %t, %v", hour, ran, err)
			}
		}
	})
}

func TestTryReplacesTheDeadInOneTTL(t *testing.T) {
	holder := func(t *testing.T, mem *memory.Store) { put(t, mem, "k", heldBy("dead", 5)) }
	for name, die := range map[string]func(*testing.T, *memory.Store){
		"holder": holder,
		"holder without a date": func(t *testing.T, mem *memory.Store) {
			put(t, mem, "k", `{"v":3,"token":5,"holder":{"id":"dead","ttl_ms":9000}}`)
		},
		"holder with a date in the future": func(t *testing.T, mem *memory.Store) {
			put(t, mem, "k", `{"v":3,"token":5,"holder":{"id":"dead","ttl_ms":9000,"renewed_ms":4102444800000}}`)
		},
		"many readers": func(t *testing.T, mem *memory.Store) {
			putReaders(t, mem, strings.Split("abcdefghijklmnopqrst", "")...)
		},
		"waiter":                     func(t *testing.T, mem *memory.Store) { putTicket(t, mem, 1, "dead", lock.Exclusive) },
		"reader, writer and waiters": putOutageRemains,
	} {
		for kind, caps := range allCaps {
			for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared} {
				if name == "many readers" && mode == lock.Shared {
					continue
				}
				run(t, fmt.Sprint(name, ", ", kind, ", ", mode), func(t *testing.T) {
					c := newFairClient(t, memory.New(), "cron")
					c.store.caps = caps
					die(t, c.store.Store)
					time.Sleep(time.Hour)
					began := fakeNow()
					if _, err := newClient(t, c.store, fair(config("cron"))).TryAcquire(t.Context(), "k", lock.WithMode(mode)); err != nil {
						t.Fatal(err)
					}
					wantNear(t, "granted after", fakeNow()-began, takeoverAfter, pollEvery)
				})
			}
		}
	}
}

func TestTryOfSemaphoreWatchesOnlyIfNoPermitIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, permits := memory.New(), []string{"k", "l", "m"}
		put(t, mem, "k", heldBy("dead", 5))
		time.Sleep(time.Hour)
		for _, want := range []time.Duration{0, 0, takeoverAfter} {
			began := fakeNow()
			if _, err := newClient(t, mem, config("cron")).AcquireAny(t.Context(), permits, lock.WithWaitLimit(0)); err != nil {
				t.Fatal(err)
			}
			wantNear(t, "granted after", fakeNow()-began, want, 0)
		}
	})
}

func TestTryDoesNotWaitForHolderThatSeemsAlive(t *testing.T) {
	for _, mode := range []lock.Mode{lock.Exclusive, lock.Shared} {
		run(t, string(mode), func(t *testing.T) {
			all, mem := newTestClients(t, "holder cron")
			if mode == lock.Shared {
				putReaders(t, mem, "dead")
			}
			mustAcquire(t, all[0].Client, "k", lock.WithMode(mode))
			time.Sleep(time.Hour + time.Second)
			began := fakeNow()
			if _, err := all[1].TryAcquire(t.Context(), "k"); !errors.Is(err, lock.ErrHeld) || fakeNow() != began {
				t.Errorf("after %s: %v", fakeNow()-began, err)
			}
			if mode == lock.Exclusive {
				wantCalls(t, all[1].store, "a refused try", "cas")
			}
		})
	}
}

// The holder is alive, but seems dead to a client whose clock is wrong.
func TestTryWithWrongClockNeverTakesLiveLock(t *testing.T) {
	for _, offset := range []time.Duration{time.Hour, -time.Hour} {
		for _, releases := range []bool{false, true} {
			run(t, fmt.Sprint(offset, ", ", releases), func(t *testing.T) {
				mem, cfg := memory.New(), config("cron")
				l := mustAcquire(t, newClient(t, mem, config("holder")), "k")
				if releases {
					time.AfterFunc(time.Second, func() { mustRelease(t, l) })
				}
				cfg.WallClock = func() time.Time { return time.Now().Add(offset) }
				_, err := newClient(t, mem, cfg).TryAcquire(t.Context(), "k")
				if !errors.Is(err, lock.ErrHeld) || fakeNow() > renewEvery || l.Valid() == releases {
					t.Errorf("after %s, with the holder's lease valid: %t: %v", fakeNow(), l.Valid(), err)
				}
			})
		}
	}
}

// defaultLog returns a function that drains what slog.Default has written.
func defaultLog(t *testing.T) func() string {
	var out strings.Builder
	before := log.Writer()
	t.Cleanup(func() { log.SetOutput(before) })
	log.SetOutput(&out)
	return func() string {
		synctest.Wait()
		defer out.Reset()
		return out.String()
	}
}

func TestTryKeepsItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, logged := memory.New(), defaultLog(t)
		put(t, mem, "k", heldBy("dead", 5))
		time.Sleep(time.Hour)
		_, err := newClient(t, mem, config("hurried")).TryAcquire(within(t, ttl/2), "k")
		if held, ok := errors.AsType[*lock.HeldError](err); !ok || !held.NeedsWallClock || fakeNow() != time.Hour {
			t.Errorf("after %s: %v", fakeNow()-time.Hour, err)
		}
		if got := logged(); !strings.Contains(got, "ERROR the holder seems to have died") {
			t.Errorf("logged %q", got)
		}
		if _, err := newClient(t, mem, config("patient")).TryAcquire(within(t, ttl+time.Second), "k"); err != nil {
			t.Error(err)
		}
	})
}

func TestCallTooShortToTakeOverIsLoggedOnce(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *lock.Client) error{
		"try":      func(t *testing.T, c *lock.Client) error { return errOf(c.TryAcquire(within(t, time.Second), "k")) },
		"deadline": func(t *testing.T, c *lock.Client) error { return errOf(c.Acquire(within(t, time.Second), "k")) },
		"wait limit": func(t *testing.T, c *lock.Client) error {
			return errOf(c.Acquire(t.Context(), "k", lock.WithWaitLimit(time.Second)))
		},
	} {
		run(t, name, func(t *testing.T) {
			c, logged := newTestClient(t, memory.New(), "cron"), defaultLog(t)
			for i, step := range []struct {
				age   time.Duration
				lines int
			}{{time.Second, 0}, {time.Hour, 1}, {time.Hour, 0}} {
				tamper(t, c.store, heldBy(fmt.Sprint("holder", i), 5))
				time.Sleep(step.age)
				if err, got := call(t, c.Client), logged(); err == nil || strings.Count(got, "ERROR") != step.lines {
					t.Errorf("call %d: %v; logged %q", i, err, got)
				}
			}
		})
	}
}

func TestTryThatWatchesEndsWithoutClaimingThatLockIsHeld(t *testing.T) {
	for want, interrupt := range map[error]func(testClient, context.CancelFunc){
		context.Canceled:    func(_ testClient, cancel context.CancelFunc) { cancel() },
		lock.ErrClosed:      func(c testClient, _ context.CancelFunc) { _ = c.Close(context.Background()) },
		lock.ErrUnreachable: func(c testClient, _ context.CancelFunc) { c.store.always(unavailable) },
		lock.ErrRefused:     func(c testClient, _ context.CancelFunc) { c.store.always(refuse) },
	} {
		run(t, want.Error(), func(t *testing.T) {
			c := newTestClient(t, memory.New(), "cron")
			tamper(t, c.store, heldBy("dead", 5))
			time.Sleep(time.Hour)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(time.Second, func() { interrupt(c, cancel) })
			if _, err := c.TryAcquire(ctx, "k"); !errors.Is(err, want) || errors.Is(err, lock.ErrHeld) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// A waiter that seemed dead renews while the try is removing the holder.
func TestRefusedTryLeavesNoWriteInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFairClient(t, memory.New(), "cron")
		tamper(t, c.store, heldBy("dead", 5))
		putTicket(t, c.store.Store, 1, "late", lock.Exclusive)
		keys, _ := c.store.List(t.Context(), "lockproof-queue/")
		ticket := strings.Replace(stored(c.store.Store, keys[0]), "9000", "90000", 1)
		put(t, c.store.Store, keys[0], ticket)
		time.Sleep(time.Hour)
		c.store.always(slow, "cas")
		time.AfterFunc(takeoverAfter+100*ms, func() { put(t, c.store.Store, keys[0], ticket) })
		_, err := c.TryAcquire(t.Context(), "k")
		if left := record(t, c.store); !errors.Is(err, lock.ErrHeld) || !strings.Contains(left, `"evicted":"dead"`) {
			t.Errorf("got %v, and the record is %s", err, left)
		}
	})
}

func TestOneOfManyTriesTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, mem := newTestClients(t, "a b c d")
		put(t, mem, "k", heldBy("dead", 5))
		time.Sleep(time.Hour)
		var tries []*pendingAcquire
		for _, c := range all {
			tries = append(tries, startAcquire(t.Context(), c.Client, "k", lock.WithWaitLimit(0)))
		}
		granted := 0
		for _, try := range tries {
			if try.wait(t); try.err == nil {
				granted++
			} else if !errors.Is(try.err, lock.ErrHeld) {
				t.Error(try.err)
			}
		}
		if granted != 1 {
			t.Errorf("%d grants", granted)
		}
	})
}
