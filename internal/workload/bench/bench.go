// Package bench measures any subject of package harness: acquire latency, failover time, and the lease
// settings that meet given needs. Its command is lockbench.
//
// Every benchmark is a executor.Script. So it has the clients, proxies and faults of a locksim run, works in
// the simulator too, and has its history checked for mutual exclusion. Benchmarks print nothing. They return
// a result even with an error: what was measured until then, marked as incomplete.
package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// DefaultTTL is short, to save time, and the shortest that etcd grants.
const DefaultTTL = 2 * time.Second

// DefaultSamples is a round number of samples that bounds a p99; see result.Distribution.
const DefaultSamples = 400

// Target is a lock on a backend.
type Target struct {
	Subject subjects.Subject
	// Backend is the name of one of Backends, a tcp:// address, or scenario.BackendSim.
	Backend  string
	Backends []backend.Kind
	// TTL and RenewEvery are what the lock is asked for. The defaults are DefaultTTL and a third of the TTL.
	TTL, RenewEvery time.Duration
	// Progress, if not nil, is told of each step as it begins.
	Progress func(step string)
}

func (t Target) scenario(clients int) scenario.Scenario {
	return scenario.Scenario{
		Subject: t.Subject.Name, Backend: t.Backend, Clients: clients, Seed: 1, Processes: t.Subject.Program != nil,
		TTL: scenario.Duration(cmp.Or(t.TTL, DefaultTTL)), RenewEvery: scenario.Duration(t.RenewEvery),
	}.WithDefaults()
}

// Validate returns an error if the lock cannot be measured with these settings. It starts no server.
func (t Target) Validate() error {
	s := t.scenario(2)
	if err := s.ValidateFor(t.Subject); err != nil {
		return err
	}
	if n := s.Promises(t.Subject).Holders; n > 1 {
		return fmt.Errorf("subject %s admits %d holders; only exclusive locks can be measured", t.Subject.Name, n)
	}
	return nil
}

// name returns the name of the lock for people: for a program, what it calls itself.
func (t Target) name() string {
	if t.scenario(1).ImpliesProcesses() || t.Subject.Application != nil {
		return cmp.Or(t.Subject.Summary, t.Subject.Name)
	}
	return t.Subject.Name
}

func (t Target) progress(format string, args ...any) {
	if t.Progress != nil {
		t.Progress(fmt.Sprintf(format, args...))
	}
}

// benchmark is a result in the making, and the server on which it is measured.
type benchmark struct {
	*result.Result
	lab executor.Lab
}

func newBenchmark(kind result.Kind, t Target) *benchmark {
	b := &benchmark{Result: result.New(kind), lab: executor.Lab{Backends: t.Backends}}
	b.Subject = t.name()
	return b
}

// run starts n clients and plays a script. skewed lists those whose wall clock it may offset.
func (b *benchmark) run(ctx context.Context, t Target, n int, skewed []int, play func(*session) error) error {
	t.progress("starting %s", humanize.Counted(n, "client"))
	return b.lab.Run(ctx, executor.Script{Subject: t.Subject, Scenario: t.scenario(n), Skewed: skewed, Log: world.LogTraffic, Play: func(d *executor.Driver) error {
		b.Server = d.Server()
		if scenario.Simulated(t.Backend) {
			b.Server = "the simulated store"
			b.Notef("All figures are predicted by the simulator, where a round trip takes 1 to 3ms.")
		}
		s := &session{Driver: d, Settings: d.Settings(), target: t, clients: n}
		err := play(s)
		if s.blind {
			b.Notef("The lease is not renewed, and the adapter gives it no deadline (valid_for), so a holder cannot know when it ends.")
		}
		return err
	}})
}

// finish closes the server, and returns the result. An interruption is not an error.
func (b *benchmark) finish(ctx context.Context, err error, answer string) (*result.Result, error) {
	b.Answer = answer
	if slices.ContainsFunc(b.Cells, func(c result.Cell) bool { return c.Overlaps > 0 }) {
		b.Failed = true
		if b.Kind != result.Peers { // whose answer names the lock
			b.Answer = "Two clients held the lock at once. " + b.Answer
		}
	}
	if b.Overloaded() {
		b.Notef("overloaded: the host stalled for over %.0f%% of the time. Measure when it is idle.",
			100*maxStalledShare)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		b.Answer, b.Incomplete, err = "Interrupted; the result is partial. "+b.Answer, true, nil
	case err != nil:
		b.Answer, b.Incomplete = "Stopped by an error; the result is partial. "+b.Answer, true
	}
	b.Answer = strings.TrimSpace(b.Answer)
	return b.Result, errors.Join(err, b.lab.Close())
}

// session is the clients of one script.
type session struct {
	*executor.Driver
	subjects.Settings
	target  Target
	clients int
	// blind is set once the lock has been seen to have neither renewals nor a deadline.
	blind bool
}

// timing marks the beginning of a measurement for t, and returns the function that marks its end.
func (s *session) timing(t *tally) (end func()) {
	began := s.Now()
	return func() {
		t.update(func() {
			t.timed += s.Now() - began
			t.stalled += s.Stalled(began)
		})
	}
}

// callLimit returns how long a client may take to get a lock that nobody uses, or to return from a call.
func (s *session) callLimit() time.Duration { return 5*s.TTL + 10*time.Second }

var errNotGranted = errors.New("a free lock was not granted")

func notGranted(a *executor.Acquisition, limit time.Duration) error {
	return errors.Join(fmt.Errorf("%w within %s", errNotGranted, humanize.Duration(limit)), a.Err())
}

// cycle lets a client acquire and release a lock.
func (s *session) cycle(client int, lock string, limit time.Duration) (executor.Times, error) {
	a := s.Acquire(client, lock)
	granted := a.Wait(limit)
	err := a.Release(limit)
	if !granted {
		err = notGranted(a, limit)
	}
	return a.Times(), cmp.Or(s.Err(), err)
}

// cycleTime returns the median time of an acquire and release of a new lock, over n cycles.
func (s *session) cycleTime(n int) (time.Duration, error) {
	var took []time.Duration
	for i := range n {
		times, err := s.cycle(i%2, s.NewLock(), s.callLimit())
		if times.Granted == 0 || s.Err() != nil {
			return 0, err
		}
		took = append(took, max(times.Granted, times.Released)-times.Asked)
	}
	return max(time.Microsecond, time.Duration(result.Median(took))), nil
}

// each runs f for 0 to n-1, each in a task of its own, and waits for them.
func (s *session) each(n int, f func(i int)) {
	joins := make([]func(), n)
	for i := range joins {
		joins[i] = s.Go(func() { f(i) })
	}
	for _, join := range joins {
		join()
	}
}

// upTo returns 0 to n-1.
func upTo(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}
