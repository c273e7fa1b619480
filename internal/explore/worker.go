package explore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/live/faketime"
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
	players map[string]checkingPlayer
	// bases has the scenario that all probes of a subject share, by the subject's name.
	bases map[string]scenario.Scenario
	// share admits the probes of all subjects, in the order in which they arrive.
	share *limiter.Share
}

// NewWorker returns a Worker without subjects. The caller must call Close.
func NewWorker() *Worker {
	return &Worker{players: map[string]checkingPlayer{}, bases: map[string]scenario.Scenario{}, share: limiter.New().NewShare()}
}

// Add lets w play the probes of a Run that has the same arguments. It fails if the server does not
// start on this host, because every probe would then fail. It must not be called after Play.
func (w *Worker) Add(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind) error {
	chosen := registry.ForSubject(subject)
	s = baseScenario(chosen, subject, s)
	p := newCheckingPlayer(chosen, subject, s, backends)
	w.players[subject.Name] = p
	w.bases[subject.Name] = s
	if scenario.Simulated(s.Backend) {
		return nil
	}
	// Start and stop the kind of server that the probes will need.
	subject.RealServer = subject.RealServer || subject.Application != nil
	server, err := world.OpenServer(ctx, subject, s, fault.Fault{}, backends)
	if err != nil {
		return err
	}
	return server.Close()
}

// Play waits until the host has room for job, which comes from [Remote.Do]. It then calls started,
// plays the job, and returns the encoded result. An error of the probe is part of that result, so
// Play fails only if the job is invalid or ctx ends. It is safe for concurrent use.
func (w *Worker) Play(ctx context.Context, job []byte, started func()) ([]byte, error) {
	j, err := w.decode(job)
	if err != nil {
		return nil, err
	}
	place, err := w.share.Wait(ctx, j.player.request(j.assignment))
	if err != nil {
		return nil, err
	}
	started()
	r := j.play(ctx)
	r.overloaded = place.Leave(outcomeOf(r.result))
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return r.encode()
}

// PlayFastForward is like Play, but begins at once, and skips the time in which all programs sleep. This process must
// be faketime.Skipping, and must play nothing else meanwhile.
func (w *Worker) PlayFastForward(ctx context.Context, job []byte) ([]byte, error) {
	j, err := w.decode(job)
	if err != nil {
		return nil, err
	}
	var r report
	for range workload.Attempts {
		if err = faketime.FastForward(func() { r = j.play(ctx) }); !errors.Is(err, faketime.ErrOvertaken) {
			break
		}
	}
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil: // nothing that the run shows can be trusted, not even harm
		r = report{played: r.played, err: fmt.Errorf("%w; run without --fast-forward", err)}
	case r.result != nil:
		r.result.Params.FastForward = true
	}
	return r.encode()
}

// A remoteJob is a job that a Worker has received.
type remoteJob struct {
	player     checkingPlayer
	scenario   scenario.Scenario
	assignment workload.Assignment
}

// decode decodes a job from [Remote.Do].
func (w *Worker) decode(job []byte) (j remoteJob, err error) {
	if err := json.Unmarshal(job, &j.assignment); err != nil {
		return j, fmt.Errorf("decode a probe: %w", err)
	}
	name := j.assignment.Subject
	p, known := w.players[name]
	if !known {
		return j, fmt.Errorf("a probe is for %q, which is not the subject of this worker", name)
	}
	j.player = p
	j.scenario = w.bases[name]
	return j, nil
}

func (j remoteJob) play(ctx context.Context) report {
	j.scenario.Probe = &j.assignment.Probe
	r := report{played: describeJob(j.scenario)}
	r.result, r.err = j.player.play(ctx, j.scenario, j.assignment)
	return r
}

// Close stops the clients and servers. No Play may be in progress.
func (w *Worker) Close() (err error) {
	for _, p := range w.players {
		err = errors.Join(err, p.Close())
	}
	return err
}
