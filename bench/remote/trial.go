package remote

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/subjects"
)

// trial is this agent's side of one failover: either the holder or the waiter.
type trial struct {
	number   int
	client   *bench.Client
	lease    subjects.Lease // nil on the waiter's side
	acquired chan error     // receives the result of the waiter's Acquire; nil until it starts
	at       time.Duration  // when Acquire returned

	mu          sync.Mutex
	lastRenewal time.Time // when the last write that succeeded was sent
}

func (t *trial) lock() string { return "failover-" + strconv.Itoa(t.number) }

// trace records the client's last successful write.
func (t *trial) trace(c bench.Call) {
	if !c.Op.Writes() || c.Err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastRenewal = c.Invoked
}

// setUpTrials connects the clients of a batch of trials and acquires the holders' locks.
func (s *session) setUpTrials(ctx context.Context, o command) error {
	s.closeTrials()
	ctx, cancel := context.WithTimeoutCause(ctx, s.acquireTimeout(), errNotGranted)
	defer cancel()
	type role struct {
		number int
		holds  bool
	}
	var roles []role
	for _, n := range o.Hold {
		roles = append(roles, role{n, true})
	}
	for _, n := range o.Wait {
		roles = append(roles, role{n, false})
	}
	errs := make([]error, len(roles))
	trials := make([]*trial, len(roles))
	var all sync.WaitGroup
	for i, r := range roles {
		all.Go(func() {
			t := &trial{number: r.number}
			client := 2 * r.number
			if !r.holds {
				client++
			}
			if t.client, errs[i] = s.connect(ctx, client, t.trace); errs[i] != nil {
				return
			}
			trials[i] = t
			if r.holds {
				if t.lease, errs[i] = t.client.Locker.Acquire(ctx, t.lock(), subjects.Options{}); errs[i] != nil {
					errs[i] = fmt.Errorf("acquire %s: %w", t.lock(), errs[i])
				}
			}
		})
	}
	all.Wait()
	for _, t := range trials {
		if t != nil {
			s.trials[t.number] = t
		}
	}
	return errors.Join(errs...)
}

// closeTrials closes the clients of the previous batch.
func (s *session) closeTrials() {
	var all sync.WaitGroup
	for _, t := range s.trials {
		all.Go(t.client.Close)
	}
	all.Wait()
	clear(s.trials)
}

// startWaiters starts the waiters' acquires and returns once each has sent a request.
func (s *session) startWaiters(ctx context.Context) error {
	for _, t := range s.trials {
		if t.lease != nil {
			continue
		}
		t.acquired = make(chan error, 1)
		go func() { // exits on the grant, or when the client is closed
			_, err := t.client.Locker.Acquire(ctx, t.lock(), subjects.Options{})
			t.at = s.now()
			t.acquired <- err
		}()
	}
	for _, t := range s.trials {
		for t.acquired != nil && t.client.Counts().Requests == 0 {
			if err := sleep(ctx, time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

// fail crashes each holder at a random phase of its renewal interval and waits for the
// waiters' grants.
func (s *session) fail(ctx context.Context) (response, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.acquireTimeout(), errNotGranted)
	defer cancel()
	var mu sync.Mutex
	var a response
	var firstErr error
	var all sync.WaitGroup
	for _, t := range s.trials {
		all.Go(func() {
			var c crash
			var err error
			if t.lease != nil {
				c, err = s.crash(ctx, t)
			} else {
				select {
				case err = <-t.acquired:
				case <-ctx.Done():
					err = context.Cause(ctx)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				firstErr = fmt.Errorf("lock %s: %w", t.lock(), err)
			case t.lease != nil:
				a.Crashes = append(a.Crashes, c)
			default:
				a.Takeovers = append(a.Takeovers, takeover{t.number, t.at})
			}
		})
	}
	all.Wait()
	return a, firstErr
}

func (s *session) crash(ctx context.Context, t *trial) (crash, error) {
	renew := int64(s.spec.Settings.RenewEvery)
	if err := sleep(ctx, time.Duration(renew+rand.Int64N(renew))); err != nil {
		return crash{}, err
	}
	until, bounded := t.lease.ValidUntil()
	c := crash{Trial: t.number, Invalid: t.lease.Lost().Err() != nil || bounded && t.client.Now() >= until}
	t.mu.Lock()
	c.Phase = time.Since(t.lastRenewal)
	t.mu.Unlock()
	c.At = s.now()
	t.client.Kill()
	return c, nil
}
