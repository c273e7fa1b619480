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

// trial is this agent's side of one failover: the client that holds the lock and will crash, or the one that
// takes it over.
type trial struct {
	number int
	client *bench.Client
	lease  subjects.Lease // of the holder; nil: this is the other side
	taken  chan error     // when the other side has the lock; nil: it does not wait yet
	at     time.Duration  // when that was

	mu   sync.Mutex
	beat time.Time // when the last write that succeeded was sent
}

func (t *trial) lock() string { return "failover-" + strconv.Itoa(t.number) }

// called sees the client's calls to the store.
func (t *trial) called(c bench.Call) {
	if !c.Op.Writes() || c.Err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.beat = c.Invoked
}

// arm connects the clients of some trials, and lets the holders acquire.
func (s *session) arm(ctx context.Context, o order) error {
	s.disarm()
	ctx, cancel := context.WithTimeoutCause(ctx, s.patience(), errNotGranted)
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
			if t.client, errs[i] = s.connect(ctx, client, t.called); errs[i] != nil {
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

// disarm ends the clients of the last trials.
func (s *session) disarm() {
	var all sync.WaitGroup
	for _, t := range s.trials {
		all.Go(t.client.Close)
	}
	all.Wait()
	clear(s.trials)
}

// wait lets the others ask for the locks, and returns when each has sent a request.
func (s *session) wait(ctx context.Context) error {
	for _, t := range s.trials {
		if t.lease != nil {
			continue
		}
		t.taken = make(chan error, 1)
		go func() { // ends with the grant, or when the client is closed
			_, err := t.client.Locker.Acquire(ctx, t.lock(), subjects.Options{})
			t.at = s.now()
			t.taken <- err
		}()
	}
	for _, t := range s.trials {
		for t.taken != nil && t.client.Counts().Requests == 0 {
			if err := pause(ctx, time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

// fail crashes each holder at a random phase of its renewals, and waits until the others have their locks.
func (s *session) fail(ctx context.Context) (answer, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.patience(), errNotGranted)
	defer cancel()
	var mu sync.Mutex
	var a answer
	var failure error
	var all sync.WaitGroup
	for _, t := range s.trials {
		all.Go(func() { // ends with ctx at the latest
			var c crash
			var err error
			if t.lease != nil {
				c, err = s.crash(ctx, t)
			} else {
				select {
				case err = <-t.taken:
				case <-ctx.Done():
					err = context.Cause(ctx)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				failure = fmt.Errorf("lock %s: %w", t.lock(), err)
			case t.lease != nil:
				a.Crashes = append(a.Crashes, c)
			default:
				a.Takeovers = append(a.Takeovers, takeover{t.number, t.at})
			}
		})
	}
	all.Wait()
	return a, failure
}

func (s *session) crash(ctx context.Context, t *trial) (crash, error) {
	renew := int64(s.spec.Settings.RenewEvery)
	if err := pause(ctx, time.Duration(renew+rand.Int64N(renew))); err != nil {
		return crash{}, err
	}
	until, bounded := t.lease.ValidUntil()
	c := crash{Trial: t.number, Void: t.lease.Lost().Err() != nil || bounded && t.client.Now() >= until}
	t.mu.Lock()
	c.Phase = time.Since(t.beat)
	t.mu.Unlock()
	c.At = s.now()
	t.client.Kill()
	return c, nil
}
