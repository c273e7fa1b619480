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
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/registry"
)

// A Worker plays probes for a [Run] in another process. It starts servers of its own, and plays as
// many probes at a time as its host can take.
//
// A job says only which calls and faults to play. The programs and the backend are always those that
// were passed to Add, so whoever sends a job cannot choose a command.
type Worker struct {
	// players has the player of each subject, by the subject's name.
	players map[string]player
	// bases has the scenario that all probes of a subject share, by the subject's name.
	bases map[string]scenario.Scenario

	// mu guards host.
	mu   sync.Mutex
	host host
	// ended is signaled when a job has ended, so that the waiting jobs look for room again.
	ended sync.Cond
}

// NewWorker returns a Worker without subjects. The caller must call Close.
func NewWorker() *Worker {
	w := &Worker{players: map[string]player{}, bases: map[string]scenario.Scenario{}, host: newHost()}
	w.ended.L = &w.mu
	return w
}

// Add lets w play the probes of a Run that has the same arguments. It fails if the server does not
// start on this host, because every probe would then fail. It must not be called after Play.
func (w *Worker) Add(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind) error {
	chosen := registry.ForSubject(subject)
	s = baseScenario(chosen, subject, s)
	p := newPlayer(chosen, subject, s, backends)
	w.players[subject.Name] = p
	w.bases[subject.Name] = s
	if scenario.Simulated(s.Backend) {
		return nil
	}
	// Start and stop the kind of server that the probes will need.
	subject.RealServer = subject.RealServer || p.Isolated()
	s.Probe = &script.Probe{Script: script.Once}
	server, err := world.OpenServer(ctx, subject, s, backends)
	if err != nil {
		return err
	}
	return server.Close()
}

// Play waits until the host has room for job, which comes from [Remote.Do]. It then calls started,
// plays the job, and returns the encoded result. An error of the probe is part of that result, so
// Play fails only if the job is invalid or ctx ends. It is safe for concurrent use.
func (w *Worker) Play(ctx context.Context, job []byte, started func()) ([]byte, error) {
	var a workload.Assignment
	if err := json.Unmarshal(job, &a); err != nil {
		return nil, fmt.Errorf("decode a probe: %w", err)
	}
	p, known := w.players[a.Subject]
	if !known {
		return nil, fmt.Errorf("a probe is for %q, which is not the subject of this worker", a.Subject)
	}
	if a.Lane < 0 || a.Lane >= workload.Lanes {
		return nil, fmt.Errorf("a probe has the unknown lane %d", a.Lane)
	}
	s := w.bases[a.Subject]
	s.Probe = &a.Probe
	w.enter(p, s, a)
	started()
	r := report{played: describeJob(s)}
	r.result, r.err = p.play(ctx, s, a)
	r.overloaded = w.leave(a, r.result)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return r.encode()
}

// enter waits until the host admits the assignment a, whose scenario is s, and counts it as running.
// The wait ends, because an idle host admits any job.
func (w *Worker) enter(p player, s scenario.Scenario, a workload.Assignment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p.Isolated() {
		w.host.window.startAt(p.workers(s, a.Placement))
	}
	for !w.host.window.hasRoom() || !w.host.admits(a, p.limit(s, a)) {
		w.ended.Wait()
	}
	w.host.enter(a.Lane)
}

// leave ends a job, and reports whether it ran during an overload.
func (w *Worker) leave(a workload.Assignment, r *executor.Result) (overloaded bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	overloaded = w.host.window.overloaded()
	w.host.leave(a.Lane, r)
	w.ended.Broadcast()
	return overloaded
}

// Close stops the clients and servers. No Play may be in progress.
func (w *Worker) Close() (err error) {
	for _, p := range w.players {
		err = errors.Join(err, p.Close())
	}
	return err
}
