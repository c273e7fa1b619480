//go:build sdk

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

var errOutage = fmt.Errorf("%w: connection refused", lock.ErrUnavailable)

// failingStore fails every request once life is done. It cannot watch.
type failingStore struct {
	lock.Store
	life context.Context
}

func (s failingStore) CanScan() error { return lock.CanScan(s.Store) }

func (s failingStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if s.life.Err() != nil {
		return nil, errOutage
	}
	return s.Store.(lock.Scanner).Scan(ctx, dir)
}

func (s failingStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	if s.life.Err() != nil {
		return errOutage
	}
	return s.Store.Delete(ctx, key, old)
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

// fleet runs the acquire step of jobs on one store, in virtual time. Like a process, each
// job has a new client.
type fleet struct {
	*testing.T
	rt    lock.Runtime
	store lock.Store
	flags string // of all jobs
}

func inFleet(t *testing.T, f func(f *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f(&fleet{t, lock.SystemRuntime{}, memory.New(), ""})
	})
}

// inBothOrders runs f in a fleet without --fair, and in one with it.
func inBothOrders(t *testing.T, f func(f *fleet)) {
	t.Helper()
	for name, flags := range map[string]string{"unordered": "", "fair": "--fair"} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(fleet *fleet) {
				fleet.flags = flags
				f(fleet)
			})
		})
	}
}

// keys returns all keys of the store, once no job can go on.
func (f *fleet) keys() string {
	f.Helper()
	synctest.Wait()
	keys, err := f.store.(lock.Lister).List(f.Context(), "")
	if err != nil {
		f.Fatal(err)
	}
	slices.Sort(keys)
	return strings.Join(keys, " ")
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
	synctest.Wait() // a job that has won two permits at once is still releasing one
	var o options
	cmd := &cobra.Command{}
	o.register(cmd)
	if err := cmd.ParseFlags(strings.Fields("--backend file --lock a " + f.flags + " " + flags)); err != nil {
		f.Fatal(err)
	}
	if err := o.validate(cmd.Flags().Changed); err != nil {
		f.Fatal(err)
	}
	life, crash := context.WithCancel(context.Background())
	config, err := o.config(f.store)
	if err != nil {
		f.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(f.Context(), 3*time.Hour) // longer than any lease here
	ctx, waitTimer, stop := newWaitTimer(ctx, o, time.Now())
	config.Hooks = waitTimer.hooks()
	client, err := lock.New(failingStore{f.store, life}, config)
	if err != nil {
		f.Fatal(err)
	}
	c := &contender{crash: crash, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		defer cancel()
		defer stop()
		c.lease, c.err = acquire(ctx, o, client, waitTimer)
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

// holdLater is like hold, for the next run of a cron job: by then, those who have died are overdue.
func (f *fleet) holdLater(flags string) *contender {
	f.Helper()
	time.Sleep(2 * defaultTTL)
	return f.hold(flags)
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

func TestAcquireWithoutWaitAnswersAtOnce(t *testing.T) {
	for _, flag := range []string{"--try", "--wait=0"} {
		inBothOrders(t, func(f *fleet) {
			f.hold(flag)
			f.refused(f.atOnce(flag))
		})
	}
}

func TestAcquireOutageIsNotConflict(t *testing.T) {
	for _, flags := range []string{"--try", "--wait=1m", "--wait=1m --semaphore=2", "--try --semaphore=2"} {
		t.Run(flags, func(t *testing.T) {
			inBothOrders(t, func(f *fleet) {
				f.hold("").crash()
				f.hold("--semaphore=2").crash()
				time.Sleep(2 * defaultTTL) // so that a try stays too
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
	longTTL := slow.Size(5*time.Minute, time.Hour) // a waiter polls for all of it
	longLease := "--ttl=" + longTTL.String()
	for name, test := range map[string]func(f *fleet, impatient string){
		"holder": func(f *fleet, impatient string) {
			holder := f.hold("")
			f.refused(f.start(impatient))
			holder.crash()
			f.holdLater(impatient)
		},
		"holder with a long ttl": func(f *fleet, impatient string) {
			holder := f.hold(longLease)
			f.refused(f.start(impatient))
			holder.crash()
			time.Sleep(longTTL / 2)
			f.refused(f.start(impatient))
			time.Sleep(longTTL / 2)
			f.holdLater(impatient)
		},
		"permits": func(f *fleet, impatient string) {
			for live := range 3 {
				flags := fmt.Sprintf("%s --semaphore=3 --lock=s%d", impatient, live)
				for i, holder := range []*contender{f.hold(flags), f.hold(flags), f.hold(flags)} {
					if i != live {
						holder.crash()
					}
				}
				f.holdLater(flags)
				f.hold(flags)
				f.refused(f.start(flags))
			}
		},
		"permit that expires first": func(f *fleet, impatient string) {
			long, short, last := f.hold("--semaphore=3 "+longLease), f.hold("--semaphore=3"), f.hold("--semaphore=3 "+longLease)
			long.crash()
			short.crash()
			last.crash()
			if got := f.holdLater(impatient + " --semaphore=3").lease.Name(); got != short.lease.Name() {
				f.Errorf("got permit %s, want %s", got, short.lease.Name())
			}
		},
		"some readers": func(f *fleet, impatient string) {
			dead, live := f.hold("--shared "+longLease), f.hold("--shared")
			dead.crash()
			if f.refused(f.start(impatient)); !dead.lease.Valid() {
				f.Error("waited for the dead reader despite a live one")
			}
			f.release(live)
			time.Sleep(longTTL)
			f.holdLater(impatient)
		},
		"reader among short readers": func(f *fleet, impatient string) {
			f.hold("--shared").crash()
			time.Sleep(2 * defaultTTL)
			writer := f.start(impatient)
			for time.Sleep(2 * time.Second); !writer.isDone(); time.Sleep(2 * time.Second) {
				reader := f.start("--shared --try")
				time.Sleep(2 * time.Second)
				if <-reader.done; reader.err == nil {
					f.release(reader)
				}
			}
			if writer.err != nil { // it met a live reader
				f.holdLater(impatient)
			}
		},
		"holder and waiter": func(f *fleet, impatient string) {
			holder, waiter := f.hold("--ttl=3s"), f.start("")
			waiter.crash()
			holder.crash()
			f.holdLater(impatient)
		},
		"waiter whose turn it is": func(f *fleet, impatient string) {
			holder := f.hold("")
			f.start("").crash()
			f.release(holder)
			f.holdLater(impatient)
		},
		"reader and waiting writer": func(f *fleet, impatient string) {
			reader := f.hold("--shared")
			f.start("").crash()
			reader.crash()
			f.holdLater(impatient + " --shared")
		},
		"waiting writer behind a live reader": func(f *fleet, impatient string) {
			f.hold("--shared")
			writer := f.start("")
			f.refused(f.start(impatient + " --shared"))
			writer.crash()
			f.holdLater(impatient + " --shared")
		},
		"waiting writer behind a reader with a short ttl": func(f *fleet, impatient string) {
			f.hold("--shared --ttl=3s")
			f.start("").crash()
			f.holdLater(impatient + " --shared")
		},
		"holder before a live waiter": func(f *fleet, impatient string) {
			f.hold("").crash()
			time.Sleep(2 * defaultTTL)
			first := f.start(impatient)
			time.Sleep(defaultTTL / 2)
			waiter := f.start("")
			if f.flags == "" {
				f.release(f.granted(first)) // it has watched the holder for longest
				f.granted(waiter)
				return
			}
			if f.granted(waiter).lease.Token() != 2 {
				f.Error("the waiter was overtaken")
			}
			f.refused(first)
		},
	} {
		for _, impatient := range []string{"--try", "--wait=1s"} {
			t.Run(name+"/"+impatient, func(t *testing.T) {
				inBothOrders(t, func(f *fleet) { test(f, impatient) })
			})
		}
	}
}

// The queue is never empty, and nobody in it has seen the holder for a whole lease.
func TestTakeoverWithOverlappingWaits(t *testing.T) {
	for name, die := range map[string]func(f *fleet){
		"holder": func(f *fleet) { f.hold("").crash() },
		"waiter": func(f *fleet) {
			holder := f.hold("")
			f.start("").crash()
			f.release(holder)
		},
	} {
		t.Run(name, func(t *testing.T) { testOverlappingWaits(t, die) })
	}
}

func testOverlappingWaits(t *testing.T, die func(*fleet)) {
	inBothOrders(t, func(f *fleet) {
		die(f)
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
		f.Error("the lock was not granted")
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
			f.holdLater("--try" + skew)
		},
		"short wait": func(f *fleet) {
			f.hold(skew).crash()
			f.refused(f.start("--wait=1s" + skew))
		},
		"holder without the flag": func(f *fleet) {
			for _, impatient := range []string{"--try --lock=t", "--wait=1s --lock=w"} {
				holder := f.hold(impatient)
				f.refused(f.start(impatient + skew))
				holder.crash()
				f.holdLater(impatient + skew)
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
			f.holdLater("--semaphore=3 --try" + skew)
		},
	} {
		t.Run(name, func(t *testing.T) { inBothOrders(t, test) })
	}
}

func TestConflictMessages(t *testing.T) {
	inBothOrders(t, func(f *fleet) {
		f.hold("--shared --owner=r")
		f.start("--owner=w")
		f.hold("--semaphore=2 --owner=p")
		for flags, want := range map[string]string{
			"--try":               `lock "a" is held by "r" with token 1`,
			"--wait=2s":           `--wait 2s has passed: lock "a" is held by "r" with token 1`,
			"--try --shared":      `lock "a" is held by "r" with token 1, and "w" waits to write before others may read`,
			"--try --semaphore=2": `all 2 permits are in use: lock "a" is held by "r" with token 1`,
		} {
			if got := f.refused(f.start(flags)); got != want {
				f.Errorf("%s: got %q, want %q", flags, got, want)
			}
		}
	})
}

func TestConflictMessageNamesWaiterOfFreeLock(t *testing.T) {
	const want = `lock "a" is about to be taken by "w"`
	if got := conflictError(options{}, &lock.HeldError{Name: "a", Owner: "w", Reserved: true}); got.Error() != want {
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
	// A reader reads and renews at once. Until the read is answered, the renewal may have to wait its turn.
	time.Sleep(time.Millisecond)
	return s.Store.Get(ctx, key)
}

func (s *silentStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if err := s.deliver(ctx); err != nil {
		return "", err
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s *silentStore) CanScan() error { return nil }

func (s *silentStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := s.deliver(ctx); err != nil {
		return nil, err
	}
	return s.Store.(lock.Scanner).Scan(ctx, dir)
}

func (s *silentStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	if err := s.deliver(ctx); err != nil {
		return err
	}
	return s.Store.Delete(ctx, key, old)
}

// silence makes the store of the jobs that start from now on lose requests for d, when it is called.
func (f *fleet) silence() func(d time.Duration) {
	store := &silentStore{Store: f.store}
	f.store = store
	return func(d time.Duration) { store.until.Store(new(time.Now().Add(d))) }
}

func TestJobSurvivesOutageOfHalfTTL(t *testing.T) {
	for _, ttl := range []time.Duration{minTTL, 14 * time.Second, defaultTTL, time.Hour} {
		renewEvery := min(ttl/renewalsPerTTL, maxRenewEvery)
		for _, begin := range []time.Duration{0, renewEvery / 2, renewEvery - time.Millisecond} {
			for _, flags := range []string{"", "--shared"} {
				inFleet(t, func(f *fleet) {
					hang, plan := f.silence(), schedule{ttl: ttl, grace: ttl / defaultGraceDivisor}
					lease := f.hold(flags + " --ttl " + ttl.String()).lease
					time.Sleep(begin)
					hang(ttl / 2)
					for end := f.rt.Now() + 2*ttl; f.rt.Now() < end; {
						left := plan.terminateAt(lease.ValidUntil()) - f.rt.Now()
						if left <= 0 {
							f.Fatalf("ttl %s %s: SIGTERM in an outage that began after %s", ttl, flags, begin)
						}
						time.Sleep(left)
					}
				})
			}
		}
	}
}

func TestAcquireGivesUpOnHungStore(t *testing.T) {
	for _, c := range []struct {
		flags      string
		hang, most time.Duration // from the start of the job
	}{
		{"--wait=3s", 0, 8 * time.Second},
		{"--wait=3s", time.Second, 8 * time.Second},
		{"--wait=3s --ttl=12s", 0, 5 * time.Second},
		{"--wait=3s --ttl=12s", 2999 * time.Millisecond, 5 * time.Second},
		{"--wait=3s --ttl=1h", time.Second, 8 * time.Second},
		{"--wait=3s --semaphore=2", time.Second, 8 * time.Second},
		{"--try", 0, 5 * time.Second},
	} {
		inBothOrders(t, func(f *fleet) {
			f.hold("")
			f.hold("--semaphore=2")
			hang, began := f.silence(), time.Now()
			if c.hang == 0 {
				hang(time.Minute)
			}
			job := f.start(c.flags)
			time.Sleep(c.hang)
			hang(time.Minute)
			<-job.done
			if took := time.Since(began); took >= c.most || !errors.Is(job.err, errSilent) || errors.Is(job.err, lock.ErrHeld) {
				f.Errorf("%s, hung after %s: ended after %s with %v", c.flags, c.hang, took, job.err)
			}
			time.Sleep(time.Minute)
		})
	}
}

func TestFairSurvivorsRunInOrder(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.flags = "--fair"
		last := f.hold("")
		var survivors []*contender
		for i := range 15 {
			if waiter := f.start(""); i < 5 || i%5 == 0 {
				waiter.crash()
			} else {
				survivors = append(survivors, waiter)
			}
		}
		for i, next := range survivors {
			f.release(last)
			if last = f.granted(next); last.lease.Token() != uint64(i+2) {
				f.Errorf("survivor %d has token %d", i, last.lease.Token())
			}
		}
		if keys := f.keys(); keys != "a" {
			f.Errorf("the store has %s", keys)
		}
	})
}

func TestFairTryClearsDeadWaiters(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.flags = "--fair"
		holder := f.hold("")
		for range 10 {
			f.start("").crash()
		}
		f.release(holder)
		time.Sleep(2 * defaultTTL)
		began := time.Now()
		f.release(f.hold("--try"))
		if keys, took := f.keys(), time.Since(began); keys != "a" || took > defaultTTL+2*time.Second {
			f.Errorf("after %s the store has %s", took, keys)
		}
	})
}

func TestFairNeedsScanner(t *testing.T) {
	store := struct{ lock.Store }{memory.New()}
	if _, err := (&options{fair: true}).config(store); err == nil || exitCode(err) != exitInternal || !strings.Contains(err.Error(), "--fair") {
		t.Errorf("with --fair: %v", err)
	}
	if _, err := new(options).config(store); err != nil {
		t.Errorf("without --fair: %v", err)
	}
}

// oneKeyStore fails the test if any key but "a" is used.
type oneKeyStore struct {
	*memory.Store
	t *testing.T
}

func (s oneKeyStore) check(key string) {
	if key != "a" {
		s.t.Errorf("a request for %q", key)
	}
}

func (s oneKeyStore) Get(ctx context.Context, key string) (lock.Record, error) {
	s.check(key)
	return s.Store.Get(ctx, key)
}

func (s oneKeyStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.check(key)
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s oneKeyStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	s.check(dir)
	return s.Store.Scan(ctx, dir)
}

func TestAcquireUsesOneKey(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.store = oneKeyStore{memory.New(), f.T}
		holder, waiter := f.hold(""), f.start("")
		f.refused(f.start("--try"))
		f.refused(f.start("--wait=1s"))
		f.release(holder)
		f.granted(waiter).crash()
		f.release(f.holdLater("--try"))
	})
}
