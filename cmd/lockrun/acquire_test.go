package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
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
