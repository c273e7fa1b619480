package bench

// This file has what all benchmarks share: the lock to measure (Target), the result that is being
// built (benchmark), and the running clients (session).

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
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/locktest/subject"
)

// DefaultTTL is the ttl of a Target that sets none. A short ttl saves time, because measuring a
// failover takes about one ttl. Two seconds is the shortest lease that etcd grants by default.
const DefaultTTL = 2 * time.Second

// DefaultSamples is the default number of acquires in a cell. It is enough for a 99th percentile. A
// [result.Distribution] reports a percentile only if it can give it a confidence interval, and for
// the 99th that takes 368 samples.
const DefaultSamples = 400

// A Target is the lock to measure, with its backend and its lease settings.
type Target struct {
	// Subject is the lock.
	Subject subjects.Subject
	// Backend selects the server. It is the name of one of Backends, a tcp:// address, or
	// scenario.BackendSim for the simulator.
	Backend string
	// Backends lists the kinds of server that are available.
	Backends []backend.Kind
	// Lab, if not nil, plays the benchmark on the server that it has open, and is left open. By
	// default, the benchmark starts and stops a server of its own.
	Lab *executor.Lab
	// TTL is the length of the lease that the lock is asked for. Zero means DefaultTTL.
	TTL time.Duration
	// RenewEvery is how often the lock is asked to renew its lease. Zero means a third of the ttl.
	RenewEvery time.Duration
	// Progress, if not nil, is called whenever a new part of the benchmark begins.
	Progress func(Step)
	// round numbers the repetitions of a measurement, each of which makes other random choices.
	round int
}

// A Step is a part of a benchmark that has just begun.
type Step struct {
	// Text describes it briefly.
	Text string
	// Done of Total similar steps are finished. Both are 0 for a step that stands alone.
	Done, Total int
	// More is set if further work follows those steps.
	More bool
	// Limit is the sum of the time limits of this step and those that follow, or 0 if it is unknown.
	Limit time.Duration
	// Left is the expected length of this step and all that follow, or 0 if there is no new estimate.
	Left time.Duration
	// started is set in the step with which a part of Failover says that its server and clients are running.
	started bool
}

// rowStep returns the step that measures row i of n. The time limit of each row may be 0, for none.
func rowStep(i, n int, name string, limit time.Duration) Step {
	return Step{Text: fmt.Sprintf("%d of %d: %s", i+1, n, name), Done: i, Total: n, Limit: time.Duration(n-i) * limit}
}

// scenario returns the executor's description of a run of t with the given number of clients.
func (t Target) scenario(clients int) scenario.Scenario {
	return scenario.Scenario{
		Subject:    t.Subject.Name,
		Backend:    t.Backend,
		Clients:    clients,
		Seed:       1 + uint64(t.round),
		Processes:  t.Subject.Program != nil,
		TTL:        scenario.Duration(cmp.Or(t.TTL, DefaultTTL)),
		RenewEvery: scenario.Duration(t.RenewEvery),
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

// displayName returns the name by which a result refers to the lock. For a program or an
// application, that is Subject.Summary, the subject's own description, if there is one. Otherwise
// it is Subject.Name, marked if the subject is only a model of a library.
func (t Target) displayName() string {
	if t.Subject.Model != "" {
		return t.Subject.Name + " model"
	}
	if t.scenario(1).ImpliesProcesses() || t.Subject.Application != nil {
		return cmp.Or(t.Subject.Summary, t.Subject.Name)
	}
	return t.Subject.Name
}

// progress passes s to t.Progress, unless t.Progress is nil.
func (t Target) progress(s Step) {
	if t.Progress != nil {
		t.Progress(s)
	}
}

// simulatedStore says what the figures of the simulator assume.
const simulatedStore = "Its store answers within 4ms, plus any latency that you add, and lets waiters watch a lock."

// A benchmark is a result that is being filled in, together with the server on which it is
// measured.
type benchmark struct {
	*result.Result
	// lab starts the server and the clients. It keeps the server running from one call of
	// benchmark.run to the next. It is not used for a Target that has a Lab.
	lab executor.Lab
}

// newBenchmark returns a benchmark with an empty result. The caller must call finish.
func newBenchmark(kind result.Kind, t Target) *benchmark {
	b := &benchmark{Result: result.New(kind), lab: executor.Lab{Backends: abruptly(t.Backends)}}
	b.Subject = t.displayName()
	return b
}

// run starts n clients of the target t, and calls the play function to drive them. The skewed
// parameter lists the clients whose wall clocks that function may offset.
func (b *benchmark) run(ctx context.Context, t Target, n int, skewed []int, play func(*session) error) error {
	t.progress(Step{Text: "starting " + humanize.Counted(n, "client")})
	return cmp.Or(t.Lab, &b.lab).Run(ctx, executor.RunSpec{
		Subject:  t.Subject,
		Scenario: t.scenario(n),
		Skewed:   skewed,
		Log:      world.LogTraffic,
		Play: func(d *executor.Driver) error {
			b.Server = d.Server()
			if scenario.Simulated(t.Backend) {
				b.Server = "the simulated store"
				if b.Kind != result.Tune { // whose answer says it
					b.Notef("All figures are predicted by the simulator. %s", simulatedStore)
				}
			}
			s := &session{Driver: d, Settings: d.Settings(), target: t, clients: n}
			err := play(s)
			if s.blind {
				b.Notef("The lease is not renewed, and the adapter gives it no deadline (valid_for), " +
					"so a holder cannot know when it ends.")
			}
			return err
		},
	})
}

// finish stops the server, and returns the completed result with the given answer. The result is
// marked as failed if Cell.Overlaps shows for any cell that two clients held a lock at once.
//
// err is the error that ended the measurements early, or nil. After an error the result is marked
// as incomplete. finish returns err too, unless ctx has ended.
func (b *benchmark) finish(ctx context.Context, err error, answer string) (*result.Result, error) {
	b.Answer = answer
	if slices.ContainsFunc(b.Cells, func(c result.Cell) bool { return c.Overlaps > 0 }) {
		b.Failed = true
		// The answer of Peers already says which of its locks had two holders.
		if b.Kind != result.Peers {
			b.Answer = "Two clients held the lock at once. " + b.Answer
		}
	}
	if b.Overloaded() {
		b.Notef("overloaded: the host stalled for over %.0f%% of the time. Measure when it is idle.",
			100*maxStalledShare)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		// The user has asked to stop, which is not an error.
		b.Answer = "Interrupted; the result is partial. " + b.Answer
		b.Incomplete = true
		err = nil
	case err != nil:
		b.Answer = "Stopped by an error; the result is partial. " + b.Answer
		b.Incomplete = true
	}
	b.Answer = strings.TrimSpace(b.Answer)
	return b.Result, errors.Join(err, b.lab.Close())
}

// A session is a set of running clients, numbered from 0. It lasts for one call of benchmark.run.
type session struct {
	// Driver makes the clients' calls, injects faults and tells the time.
	*executor.Driver
	// Settings has the clients' TTL, renewal interval (RenewEvery) and poll interval (PollEvery).
	subject.Settings
	target Target
	// clients is the number of clients.
	clients int
	// blind is true if a holder cannot know when its lease ends, because the lease is not renewed and
	// has no deadline. The method session.renewsLeases finds that out, and benchmark.run then adds a
	// note to the result.
	blind bool
}

// startStopwatch starts a stopwatch, and returns the function that stops it. That function adds two
// times to t: the time that has elapsed, and the part of it in which the host stalled. From these,
// tally.overloaded decides whether the host was too busy for the samples to be trusted.
func (s *session) startStopwatch(t *tally) (end func()) {
	began := s.Now()
	return func() {
		t.update(func() {
			t.elapsed += s.Now() - began
			t.stalled += s.Stalled(began)
		})
	}
}

// callLimit returns how long to wait for a client to acquire a free lock, or to return from any
// other call, before giving up on the call.
func (s *session) callLimit() time.Duration { return 5*s.TTL + 10*time.Second }

var errNotGranted = errors.New("a free lock was not granted")

// notGranted returns the error for an acquisition that was not granted within limit. The error
// wraps errNotGranted and the client's last error, if there is one.
func notGranted(a *executor.Acquisition, limit time.Duration) error {
	return errors.Join(fmt.Errorf("%w within %s", errNotGranted, humanize.Duration(limit)), a.Err())
}

// cycle makes a client acquire a lock and release it at once, and returns the times of both calls.
// It waits at most limit for the grant, and as long again for the release.
func (s *session) cycle(client int, lock string, limit time.Duration) (executor.Times, error) {
	a := s.Acquire(client, lock)
	granted := a.Wait(limit)
	err := a.Release(limit)
	if !granted {
		err = notGranted(a, limit)
	}
	return a.Times(), cmp.Or(s.Err(), err)
}

// cycleTime returns the median time that it takes to acquire and release a new lock. It measures n
// such cycles, alternating between clients 0 and 1. The time returned is at least a microsecond,
// because callers divide by it.
func (s *session) cycleTime(n int) (time.Duration, error) {
	var took []time.Duration
	for i := range n {
		times, err := s.cycle(i%2, s.NewLock(), s.callLimit())
		if times.Granted == 0 || s.Err() != nil {
			return 0, err
		}
		took = append(took, max(times.Granted, times.Released)-times.Asked)
	}
	return max(time.Microsecond, time.Duration(stats.Median(took))), nil
}

// runConcurrently calls f(0) to f(n-1) concurrently, and waits until all calls have returned.
func (s *session) runConcurrently(n int, f func(i int)) {
	joins := make([]func(), n)
	for i := range joins {
		joins[i] = s.Go(func() { f(i) })
	}
	for _, join := range joins {
		join()
	}
}

// upTo returns the integers from 0 to n-1.
func upTo(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}
