package remote

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
)

// rollCall is a lock that the coordinator holds while agents connect: who gets it is on another store.
const rollCall = "roll-call"

// session is what an agent does in one measurement.
type session struct {
	now     func() time.Duration
	spec    spec
	subject subjects.Subject
	clients map[int]*bench.Client // of the rounds, by number
	trials  map[int]*trial
}

func newSession(now func() time.Duration) *session {
	return &session{now: now, clients: map[int]*bench.Client{}, trials: map[int]*trial{}}
}

func (s *session) do(ctx context.Context, o order) (answer, error) {
	switch o.Do {
	case doPrepare:
		return answer{}, s.prepare(ctx, o)
	case doRound:
		grants, err := s.round(ctx, o.Lock, o.Length)
		return answer{Grants: grants}, err
	case doHold:
		return answer{}, s.arm(ctx, o)
	case doWait:
		return answer{}, s.wait(ctx)
	case doFail:
		return s.fail(ctx)
	}
	return answer{}, fmt.Errorf("the order %q is unknown", o.Do)
}

// close ends all clients.
func (s *session) close() {
	var all sync.WaitGroup
	for _, c := range s.clients {
		all.Go(c.Close)
	}
	all.Wait()
	s.disarm()
}

// prepare connects the clients of the rounds.
func (s *session) prepare(ctx context.Context, o order) (err error) {
	if o.Spec == nil || len(o.Clients) == 0 {
		return errors.New("the order to prepare names no store or no client")
	}
	if err := o.Spec.check(); err != nil {
		return err
	}
	subject, err := registry.Find(o.Spec.Lock)
	if err != nil {
		return err
	}
	s.spec, s.subject = *o.Spec, subject
	for _, n := range o.Clients {
		if s.clients[n], err = s.connect(ctx, n, nil); err != nil {
			delete(s.clients, n)
			return err
		}
	}
	l, err := s.clients[o.Clients[0]].Locker.Acquire(ctx, rollCall, subjects.Options{Try: true})
	if err != nil {
		return nil // as it should be: the coordinator holds it
	}
	return errors.Join(fmt.Errorf("it reaches another %s than the coordinator", s.spec.Backend), l.Release(ctx))
}

// check refuses a spec that would use this machine's files or credentials for anything
// but a benchmark on a server that its user named.
func (s *spec) check() error {
	kind, err := connect.Find(s.Backend)
	switch {
	case err != nil:
		return err
	case kind.Variable == "":
		return fmt.Errorf("backend %s is local to this machine", s.Backend)
	case os.Getenv(kind.Variable) == "":
		return fmt.Errorf("no server of %s is named; set %s", s.Backend, kind.Variable)
	case !bench.IsContainer(s.Container):
		return fmt.Errorf("container %q does not belong to a benchmark", s.Container)
	case s.Think < 0 || s.Hold < 0:
		return fmt.Errorf("think time %s and hold time %s must not be negative", s.Think, s.Hold)
	}
	return nil
}

// connect opens a client on the store that the environment of this machine names.
func (s *session) connect(ctx context.Context, number int, trace func(bench.Call)) (*bench.Client, error) {
	kind, err := connect.Find(s.spec.Backend)
	if err != nil {
		return nil, err
	}
	store, hangUp, err := kind.Open(ctx, connect.Options{
		Namespace: s.spec.Container, Existing: true, PingEvery: min(max(s.spec.Settings.TTL/2, 50*time.Millisecond), 5*time.Second),
	})
	if errors.Is(err, lock.ErrRefused) {
		return nil, fmt.Errorf("%s does not have what the coordinator made there; is it the same server? %w", s.spec.Backend, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.spec.Backend, err)
	}
	return bench.NewClient(s.subject, &backend.Connection{Store: store, Close: hangUp}, s.spec.Settings, bench.ClientOptions{Number: number, Trace: trace})
}

// patience bounds how long a client waits for a lock that others hold: as long as several leases, and some.
func (s *session) patience() time.Duration { return 3*s.spec.Settings.TTL + 15*time.Second }

var errNotGranted = errors.New("a lock was not granted for as long as three leases and more")

// round lets the clients compete for a lock, and returns their grants.
func (s *session) round(ctx context.Context, name string, length time.Duration) ([]grant, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, length+s.patience(), errNotGranted)
	defer cancel()
	var mu sync.Mutex
	var grants []grant
	var failure error
	var all sync.WaitGroup
	until := time.Now().Add(length)
	for n, c := range s.clients {
		all.Go(func() { // ends soon after the round, or with ctx
			for pause(ctx, about(s.spec.Think)) == nil && time.Now().Before(until) {
				g, err := s.once(ctx, c, name)
				g.Client = n
				mu.Lock()
				if err == nil {
					grants = append(grants, g)
				} else if failure == nil {
					failure = err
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
	return grants, failure
}

// once acquires, holds and releases.
func (s *session) once(ctx context.Context, c *bench.Client, name string) (grant, error) {
	g := grant{Asked: s.now()}
	l, err := c.Locker.Acquire(ctx, name, subjects.Options{})
	if err != nil {
		return g, fmt.Errorf("acquire %s: %w", name, err)
	}
	g.Granted, g.Token = s.now(), l.Token()
	_ = pause(ctx, about(s.spec.Hold))
	g.Releasing = s.now()
	err = l.Release(ctx)
	if errors.Is(err, lock.ErrRefused) {
		return g, fmt.Errorf("release %s: %w", name, err)
	}
	g.Unconfirmed = err != nil
	return g, nil
}

// about draws from half of d to one and a half of it.
func about(d time.Duration) time.Duration { return d/2 + time.Duration(rand.Int64N(int64(d)+1)) }
