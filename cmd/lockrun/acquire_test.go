package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

var errOutage = fmt.Errorf("%w: connection refused", lock.ErrUnavailable)

// failingStore fails every request once life is done.
type failingStore struct {
	lock.Store
	life context.Context
}

func (s failingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if s.life.Err() != nil {
		return lock.Record{}, errOutage
	}
	return s.Store.Get(ctx, key)
}

func (s failingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if s.life.Err() != nil {
		return "", errOutage
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// bubbleRuntime runs on the clock of a synctest bubble.
type bubbleRuntime struct {
	lock.Runtime
	zero time.Time
}

func (r bubbleRuntime) Now() time.Duration { return time.Since(r.zero) }

func (bubbleRuntime) Sleep(ctx context.Context, d time.Duration) error {
	timeout, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-timeout.Done()
	return context.Cause(ctx)
}

// fleet runs the acquire step of jobs on one store, in virtual time. Like a process, each
// job has a new client.
type fleet struct {
	*testing.T
	rt    lock.Runtime
	store lock.Store
}

func inFleet(t *testing.T, f func(f *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f(&fleet{t, bubbleRuntime{lock.SystemRuntime{}, time.Now()}, memory.New()})
	})
}

// contender is a job of a fleet.
type contender struct {
	crash func()        // cuts it off from the store
	done  chan struct{} // closed when lease and err are set
	lease *lock.Lease
	err   error
}

// start starts a job with the given flags, and returns when it is blocked or done.
func (f *fleet) start(flags string) *contender {
	f.Helper()
	var o options
	cmd := &cobra.Command{}
	o.register(cmd)
	if err := cmd.ParseFlags(strings.Fields("--backend file --lock a " + flags)); err != nil {
		f.Fatal(err)
	}
	if err := o.validate(cmd.Flags().Changed); err != nil {
		f.Fatal(err)
	}
	life, crash := context.WithCancel(context.Background())
	config := o.config(lock.Hooks{})
	config.Runtime = f.rt
	client, err := lock.New(failingStore{f.store, life}, config)
	if err != nil {
		f.Fatal(err)
	}
	c := &contender{crash: crash, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		ctx, cancel := context.WithTimeout(f.Context(), 3*time.Hour) // longer than any lease here
		defer cancel()
		c.lease, c.err = acquire(ctx, f.rt, client, o)
	}()
	f.Cleanup(func() {
		<-c.done
		_ = client.Close(context.Background())
		crash()
	})
	synctest.Wait()
	return c
}

// granted waits for c, which must get the lock.
func (f *fleet) granted(c *contender) *contender {
	f.Helper()
	if <-c.done; c.err != nil {
		f.Fatalf("not granted: %v", c.err)
	}
	return c
}

// refused waits for c, which must find the lock held, and returns its message.
func (f *fleet) refused(c *contender) string {
	f.Helper()
	if <-c.done; !errors.Is(c.err, lock.ErrHeld) {
		f.Fatalf("got %v, want ErrHeld", c.err)
	}
	return c.err.Error()
}

// hold starts a job that must get the lock.
func (f *fleet) hold(flags string) *contender {
	f.Helper()
	return f.granted(f.start(flags))
}

// atOnce is like start for a job that must not block.
func (f *fleet) atOnce(flags string) *contender {
	f.Helper()
	c := f.start(flags)
	if !c.isDone() {
		f.Fatalf("lockrun %s is waiting", flags)
	}
	return c
}

func (f *fleet) release(c *contender) {
	f.Helper()
	if err := c.lease.Release(f.Context()); err != nil {
		f.Fatal(err)
	}
}

func (c *contender) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

func TestAcquireWaitsWithoutLimit(t *testing.T) {
	inFleet(t, func(f *fleet) {
		holder, waiter := f.hold(""), f.start("")
		time.Sleep(10 * defaultTTL)
		f.release(holder)
		f.granted(waiter)
	})
}

// A job that does not wait must not run after the one that it found running, although it
// is still looking for a heartbeat when that one ends.
func TestAcquireWithoutWaitSkipsRelease(t *testing.T) {
	for _, flag := range []string{"--try", "--wait=0"} {
		inFleet(t, func(f *fleet) {
			holder, second := f.hold(flag), f.start(flag)
			f.release(holder)
			f.refused(second)
		})
	}
}

func TestAcquireOutageIsNotConflict(t *testing.T) {
	for _, flags := range []string{"--try", "--wait=1m", "--wait=1m --semaphore=2", "--try --semaphore=2"} {
		t.Run(flags, func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				f.hold("--ttl=1h")
				f.hold("--ttl=1h --semaphore=2")
				f.hold("--ttl=1h --semaphore=2")
				c := f.start(flags)
				c.crash()
				if <-c.done; c.err == nil || errors.Is(c.err, lock.ErrHeld) || !strings.Contains(c.err.Error(), "connection refused") {
					f.Errorf("got %v, want the store's error", c.err)
				}
			})
		})
	}
}

// Jobs that give up sooner than a lease ends must recover the lock from dead ones, and leave
// it to live ones.
func TestTakeover(t *testing.T) {
	for name, test := range map[string]func(f *fleet, impatient string){
		"holder": func(f *fleet, impatient string) {
			holder := f.hold("")
			f.refused(f.start(impatient))
			holder.crash()
			f.hold(impatient)
		},
		"holder with a long ttl": func(f *fleet, impatient string) {
			holder := f.hold("--ttl=1h")
			f.refused(f.start(impatient))
			holder.crash()
			if f.hold(impatient); holder.lease.Valid() {
				f.Error("the dead holder's lease is still valid")
			}
		},
		"permits": func(f *fleet, impatient string) {
			for live := range 3 {
				flags := fmt.Sprintf("%s --semaphore=3 --lock=s%d", impatient, live)
				for i, holder := range []*contender{f.hold(flags), f.hold(flags), f.hold(flags)} {
					if i != live {
						holder.crash()
					}
				}
				f.hold(flags)
				f.hold(flags)
				f.refused(f.start(flags))
			}
		},
		"permit that expires first": func(f *fleet, impatient string) {
			long, short, last := f.hold("--semaphore=3 --ttl=1h"), f.hold("--semaphore=3"), f.hold("--semaphore=3 --ttl=1h")
			long.crash()
			short.crash()
			last.crash()
			if got := f.hold(impatient + " --semaphore=3").lease.Name(); got != short.lease.Name() {
				f.Errorf("got permit %s, want %s", got, short.lease.Name())
			}
		},
		"some readers": func(f *fleet, impatient string) {
			dead, live := f.hold("--shared --ttl=1h"), f.hold("--shared")
			dead.crash()
			if f.refused(f.start(impatient)); !dead.lease.Valid() {
				f.Error("waited for the dead reader despite a live one")
			}
			f.release(live)
			f.hold(impatient)
		},
		"reader among short readers": func(f *fleet, impatient string) {
			f.hold("--shared").crash()
			writer := f.start(impatient)
			for time.Sleep(2 * time.Second); !writer.isDone(); time.Sleep(2 * time.Second) {
				reader := f.start("--shared --try")
				time.Sleep(2 * time.Second)
				if <-reader.done; reader.err == nil {
					f.release(reader)
				}
			}
			if writer.err != nil { // it met a live reader
				f.hold(impatient)
			}
		},
		"holder and waiter": func(f *fleet, impatient string) {
			holder, waiter := f.hold("--ttl=3s"), f.start("")
			waiter.crash()
			holder.crash()
			f.hold(impatient)
		},
		"waiter whose turn it is": func(f *fleet, impatient string) {
			holder := f.hold("")
			f.start("").crash()
			f.release(holder)
			f.hold(impatient)
		},
		"reader and waiting writer": func(f *fleet, impatient string) {
			reader := f.hold("--shared")
			f.start("").crash()
			reader.crash()
			f.hold(impatient + " --shared")
		},
		"waiting writer behind a live reader": func(f *fleet, impatient string) {
			f.hold("--shared")
			writer := f.start("")
			f.refused(f.start(impatient + " --shared"))
			writer.crash()
			f.hold(impatient + " --shared")
		},
		"waiting writer behind a reader with a short ttl": func(f *fleet, impatient string) {
			f.hold("--shared --ttl=3s")
			f.start("").crash()
			f.hold(impatient + " --shared")
		},
		"holder before a live waiter": func(f *fleet, impatient string) {
			f.hold("").crash()
			first := f.start(impatient)
			time.Sleep(defaultTTL / 2)
			waiter := f.start("")
			f.release(f.granted(first)) // it has watched the holder for longest, and passes the queue
			f.granted(waiter)
		},
	} {
		for _, impatient := range []string{"--try", "--wait=1s"} {
			t.Run(name+"/"+impatient, func(t *testing.T) {
				inFleet(t, func(f *fleet) { test(f, impatient) })
			})
		}
	}
}

// The queue is never empty, and nobody in it has seen the holder for a whole lease.
func TestTakeoverWithOverlappingWaits(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.hold("").crash()
		var all []*contender
		for range 3 * defaultTTL / (4 * time.Second) {
			all = append(all, f.start("--wait=10s"))
			time.Sleep(4 * time.Second)
		}
		for _, c := range all {
			if c.isDone() && c.err == nil {
				return
			}
		}
		f.Error("the dead holder's lock was not granted")
	})
}

func TestMaxClockSkew(t *testing.T) {
	const skew = " --max-clock-skew=1s"
	for name, test := range map[string]func(f *fleet){
		"holder": func(f *fleet) {
			holder := f.hold(skew)
			time.Sleep(2 * defaultTTL)
			f.refused(f.atOnce("--try" + skew))
			holder.crash()
			f.refused(f.atOnce("--try" + skew))
			time.Sleep(2 * defaultTTL)
			f.granted(f.atOnce("--try" + skew))
		},
		"holder and waiter": func(f *fleet) {
			holder := f.hold(skew)
			f.start(skew).crash()
			holder.crash()
			time.Sleep(2 * defaultTTL)
			f.granted(f.atOnce("--try" + skew))
		},
		"waiter whose turn it is": func(f *fleet) {
			holder := f.hold(skew)
			f.start(skew).crash()
			f.release(holder)
			f.hold("--try" + skew)
		},
		"short wait": func(f *fleet) {
			f.hold(skew).crash()
			f.refused(f.start("--wait=1s" + skew))
		},
		"holder without the flag": func(f *fleet) {
			for _, impatient := range []string{"--try --lock=t", "--wait=1s --lock=w"} {
				holder := f.hold(impatient)
				if text := f.refused(f.start(impatient + skew)); !strings.Contains(text, "--max-clock-skew") {
					f.Errorf("the message does not name the flag: %s", text)
				}
				holder.crash()
				f.hold(impatient + skew)
			}
		},
		"waiter without the flag": func(f *fleet) {
			holder := f.hold(skew)
			f.start("").crash()
			holder.crash()
			time.Sleep(2 * defaultTTL)
			f.hold("--try" + skew)
		},
		"one permit without the flag": func(f *fleet) {
			f.hold("--semaphore=3" + skew)
			f.hold("--semaphore=3").crash()
			f.hold("--semaphore=3" + skew)
			f.hold("--semaphore=3 --try" + skew)
		},
	} {
		t.Run(name, func(t *testing.T) { inFleet(t, test) })
	}
}

func TestConflictMessages(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.hold("--shared --owner=r")
		f.start("--owner=w")
		f.hold("--semaphore=2 --owner=p")
		f.hold("--semaphore=2 --owner=q")
		for flags, want := range map[string]string{
			"--try":               `lock "a" is held by "r" with token 1`,
			"--wait=2s":           `--wait 2s has passed: lock "a" is held by "r" with token 1`,
			"--try --shared":      `lock "a" is held by "r" with token 1, and "w" waits to write before others may read`,
			"--try --semaphore=2": `all 2 permits are in use: lock "a.0" is held by "p" with token 1`,
		} {
			if got := f.refused(f.start(flags)); got != want {
				f.Errorf("%s: got %q, want %q", flags, got, want)
			}
		}
	})
}

func TestConflictMessageNamesWaiterOfFreeLock(t *testing.T) {
	const want = `lock "a" is about to be taken by "w"`
	if got := conflictError(options{}, &lock.HeldError{Name: "a", Owner: "w", Reserved: true}, false); got.Error() != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// silentStore loses every request until a given time.
type silentStore struct {
	lock.Store
	until atomic.Pointer[time.Time]
}

// deliver returns nil if a request that is sent now arrives, and otherwise waits for ctx.
func (s *silentStore) deliver(ctx context.Context) error {
	if until := s.until.Load(); until == nil || !time.Now().Before(*until) {
		return nil
	}
	<-ctx.Done()
	return lock.CauseOf(ctx)
}

func (s *silentStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if err := s.deliver(ctx); err != nil {
		return lock.Record{}, err
	}
	return s.Store.Get(ctx, key)
}

func (s *silentStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if err := s.deliver(ctx); err != nil {
		return "", err
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func TestLeaseIsRenewedBeforeSIGTERMWithAnyGrace(t *testing.T) {
	for grace := time.Second; grace <= defaultTTL/maxGraceDivisor; grace += time.Second {
		inFleet(t, func(f *fleet) {
			store, plan := &silentStore{Store: f.store}, schedule{ttl: defaultTTL, grace: grace}
			f.store = store
			lease := f.hold("--grace " + grace.String()).lease
			untilSIGTERM := plan.terminateAt(lease.ValidUntil()) - f.rt.Now()
			store.until.Store(new(time.Now().Add(untilSIGTERM - defaultTTL/14)))
			time.Sleep(untilSIGTERM)
			if plan.terminateAt(lease.ValidUntil()) <= f.rt.Now() {
				f.Errorf("--grace %s: not renewed in time", grace)
			}
		})
	}
}
