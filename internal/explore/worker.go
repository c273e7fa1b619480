package explore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/subjects"
)

// A Worker plays the probes of a [Run] in another process, on servers of its own, and as many at a time as its host can take.
// A job says only which calls and faults to play: the programs and the backend are those that were passed to Add.
type Worker struct {
	// labs and bases are keyed by the name of the subject.
	labs  map[string]labs
	bases map[string]scenario.Scenario

	mu    sync.Mutex
	host  host
	ended sync.Cond // a job has ended
}

// NewWorker returns a Worker without subjects. The caller must call Close.
func NewWorker() *Worker {
	w := &Worker{labs: map[string]labs{}, bases: map[string]scenario.Scenario{}, host: newHost()}
	w.ended.L = &w.mu
	return w
}

// Add lets w play the probes of a Run with the same arguments. It fails if the server does not start on this host, where
// every probe would then fail. It must not be called after Play.
func (w *Worker) Add(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind) error {
	s = baseScenario(subject, s)
	w.labs[subject.Name], w.bases[subject.Name] = newLabs(subject, s.Backend, backends), s
	if scenario.Simulated(s.Backend) {
		return nil
	}
	subject.RealServer = subject.RealServer || subject.Application != nil
	s.Probe = &script.Probe{Script: script.Once}
	server, err := world.OpenServer(ctx, subject, s, backends)
	if err != nil {
		return err
	}
	return server.Close()
}

// Play waits until the host has room for a job of [Remote.Do], calls started, and plays it. An error of the probe is part of
// the result, so Play fails only if the job is invalid or ctx ends. It is safe for concurrent use.
func (w *Worker) Play(ctx context.Context, job []byte, started func()) ([]byte, error) {
	var a assignment
	if err := json.Unmarshal(job, &a); err != nil {
		return nil, fmt.Errorf("decode a probe: %w", err)
	}
	l, known := w.labs[a.Subject]
	if !known {
		return nil, fmt.Errorf("a probe is for %q, which is not the subject of this worker", a.Subject)
	}
	if a.Lane < 0 || a.Lane >= lanes {
		return nil, fmt.Errorf("a probe has the unknown lane %d", a.Lane)
	}
	s := w.bases[a.Subject]
	s.Probe = &a.Probe
	w.enter(l, s, a)
	started()
	var r report
	r.result, r.err = l.play(ctx, s, a)
	r.overloaded = w.leave(a, r.result)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return r.encode()
}

// enter waits until the host admits a. An idle host admits any job.
func (w *Worker) enter(l labs, s scenario.Scenario, a assignment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.replicas != nil {
		w.host.window.startAt(l.workers(s, a.Placement))
	}
	for !w.host.window.hasRoom() || !w.host.admits(a, l.limit(s, a)) {
		w.ended.Wait()
	}
	w.host.enter(a.Lane)
}

// leave ends a job, and reports whether it ran during an overload.
func (w *Worker) leave(a assignment, r *executor.Result) (overloaded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	overloaded = w.host.window.overloaded()
	w.host.leave(a.Lane, r)
	w.ended.Broadcast()
	return overloaded
}

// Close stops the clients and servers. No Play may be in progress.
func (w *Worker) Close() (err error) {
	for _, l := range w.labs {
		err = errors.Join(err, l.close())
	}
	return err
}
