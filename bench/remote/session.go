package remote

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// sentinelLock is held by the coordinator while agents connect. An agent that can acquire
// it is connected to a different store.
const sentinelLock = "sentinel"

// session is an agent's state during one measurement.
type session struct {
	now     func() time.Duration
	spec    spec
	subject subjects.Subject
	clients map[int]*client // hand-off clients, by number
	trials  map[int]*trial
}

func newSession(now func() time.Duration) *session {
	return &session{now: now, clients: map[int]*client{}, trials: map[int]*trial{}}
}

func (s *session) do(ctx context.Context, o command) (response, error) {
	switch o.Do {
	case doPrepare:
		return response{}, s.prepare(ctx, o)
	case doRound:
		grants, err := s.round(ctx, o.Lock, o.Length)
		return response{Grants: grants}, err
	case doHold:
		return response{}, s.setUpTrials(ctx, o)
	case doWait:
		return response{}, s.startWaiters(ctx)
	case doFail:
		return s.fail(ctx)
	}
	return response{}, fmt.Errorf("unknown command %q", o.Do)
}

func (s *session) close() {
	var all sync.WaitGroup
	for _, c := range s.clients {
		all.Go(c.close)
	}
	all.Wait()
	s.closeTrials()
}

// prepare connects the hand-off clients.
func (s *session) prepare(ctx context.Context, o command) (err error) {
	if o.Spec == nil || len(o.Clients) == 0 {
		return errors.New("the prepare command has no spec or no clients")
	}
	if err := o.Spec.check(); err != nil {
		return err
	}
	subject, err := findSubject(o.Spec.Subject)
	if err != nil {
		return err
	}
	s.spec, s.subject = *o.Spec, subject
	for _, n := range o.Clients {
		if s.clients[n], err = s.connect(ctx, n); err != nil {
			delete(s.clients, n)
			return err
		}
	}
	l, err := s.clients[o.Clients[0]].Acquire(ctx, sentinelLock, subjects.Options{Try: true})
	if err != nil {
		return nil // expected: the coordinator holds it
	}
	return errors.Join(fmt.Errorf("it is connected to a different %s server than the coordinator", s.spec.Backend), l.Release(ctx))
}

// check refuses a spec that would use this machine's files or credentials for anything
// but a benchmark on a server that its user named.
func (s *spec) check() error {
	kind, err := connect.Find(s.Backend)
	switch {
	case err != nil:
		return err
	case kind.Variable == "":
		return fmt.Errorf("backend %s is local to this host", s.Backend)
	case os.Getenv(kind.Variable) == "":
		return fmt.Errorf("no server of %s is named; set %s", s.Backend, kind.Variable)
	case !validNamespace.MatchString(s.Namespace):
		return fmt.Errorf("namespace %q does not belong to a benchmark", s.Namespace)
	case s.Think < 0 || s.Hold < 0:
		return fmt.Errorf("think time %s and hold time %s must not be negative", s.Think, s.Hold)
	}
	return nil
}

// connect opens a client on the store that this host's environment names.
func (s *session) connect(ctx context.Context, number int) (*client, error) {
	kind, err := connect.Find(s.spec.Backend)
	if err != nil {
		return nil, err
	}
	store, closeStore, err := kind.Open(ctx, connect.Options{
		Logger:    slog.New(slog.DiscardHandler),
		Namespace: s.spec.Namespace, Existing: true, PingEvery: pingInterval(s.spec.Settings.TTL),
	})
	if errors.Is(err, lock.ErrRefused) {
		return nil, fmt.Errorf("the coordinator's namespace is missing on %s; is it the same server? %w", s.spec.Backend, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.spec.Backend, err)
	}
	return newClient(s.subject, s.spec.Settings, number, store, closeStore)
}

// acquireTimeout bounds the wait for a held lock.
func (s *session) acquireTimeout() time.Duration { return 3*s.spec.Settings.TTL + 15*time.Second }

var errNotGranted = errors.New("a lock was not granted within three ttls and 15s")

// round runs the clients against one lock and returns their grants.
func (s *session) round(ctx context.Context, name string, length time.Duration) ([]grant, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, length+s.acquireTimeout(), errNotGranted)
	defer cancel()
	var mu sync.Mutex
	var grants []grant
	var firstErr error
	var all sync.WaitGroup
	until := time.Now().Add(length)
	for n, c := range s.clients {
		all.Go(func() { // exits after the round, or with ctx
			for sleep(ctx, jitter(s.spec.Think)) == nil && time.Now().Before(until) {
				g, err := s.acquireOnce(ctx, c, name)
				g.Client = n
				mu.Lock()
				if err == nil {
					grants = append(grants, g)
				} else if firstErr == nil {
					firstErr = err
				}
				mu.Unlock()
				if err != nil {
					cancel()
					return
				}
			}
		})
	}
	all.Wait()
	return grants, firstErr
}

// acquireOnce acquires, holds and releases the lock.
func (s *session) acquireOnce(ctx context.Context, c *client, name string) (grant, error) {
	g := grant{Asked: s.now()}
	l, err := c.Acquire(ctx, name, subjects.Options{})
	if err != nil {
		return g, fmt.Errorf("acquire %s: %w", name, err)
	}
	g.Granted, g.Token = s.now(), l.Token()
	_ = sleep(ctx, jitter(s.spec.Hold))
	g.Releasing = s.now()
	err = l.Release(ctx)
	if errors.Is(err, lock.ErrRefused) {
		return g, fmt.Errorf("release %s: %w", name, err)
	}
	g.Unconfirmed = err != nil
	return g, nil
}

// jitter returns a random duration between d/2 and 3d/2.
func jitter(d time.Duration) time.Duration { return d/2 + time.Duration(rand.Int64N(int64(d)+1)) }

// trial is this agent's side of one failover: either the holder or the waiter.
type trial struct {
	number   int
	client   *client
	lease    subjects.Lease // nil on the waiter's side
	acquired chan error     // receives the result of the waiter's Acquire; nil until it starts
	at       time.Duration  // when Acquire returned
}

func (t *trial) lock() string { return "failover-" + strconv.Itoa(t.number) }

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
			if t.client, errs[i] = s.connect(ctx, client); errs[i] != nil {
				return
			}
			trials[i] = t
			if r.holds {
				if t.lease, errs[i] = t.client.Acquire(ctx, t.lock(), subjects.Options{}); errs[i] != nil {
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
		all.Go(t.client.close)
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
			_, err := t.client.Acquire(ctx, t.lock(), subjects.Options{})
			t.at = s.now()
			t.acquired <- err
		}()
	}
	for _, t := range s.trials {
		for t.acquired != nil && t.client.faults.Counts().Operations == 0 {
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
	now := t.client.runtime.Now()
	c := crash{Trial: t.number, Phase: now - time.Duration(t.client.lastWrite.Load()), Invalid: t.lease.Lost().Err() != nil || bounded && now >= until}
	c.At = s.now()
	t.client.kill()
	return c, nil
}
