package explore

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
)

// A job is one run of a probe that is waiting in the queue or in progress.
type job struct {
	workload.Assignment
	// order is the job's place in the queue, for slices.Compare.
	order []int
	// limit is how many jobs of its lane may run side by side, including this one.
	limit int
	// wanted, if set, is called just before the job starts. If it returns false, the job is dropped.
	wanted func() bool
	// started is when the job of a planned probe started. It is zero while the job waits.
	started time.Time
	// play plays the probe, on a goroutine of its own.
	play func(context.Context) report
	// done gets the results of play, on the goroutine that runs the queue. An error from done ends the
	// present call of queue.step.
	done func(*executor.Result, error) error
	// The function "late", if set, gets the results in place of done if the job was still running
	// when the exploration ended or was reset; see queue.endLate.
	late func(report)
}

// A report has the results of a job.
type report struct {
	// result is the checked run. With an error, it has what happened until then, or is nil.
	result *executor.Result
	err    error
	// overloaded is set by a Worker whose host was overloaded when the job ended.
	overloaded bool
	// played is set by a Worker, and says which job it has played; see describeJob.
	played string
}

// A player plays the probes of one subject on this host, and checks them.
type player struct{ workload.Player }

// newPlayer returns the player of the workload w, for the subject and the backend of s.
func newPlayer(w workload.Workload, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind) player {
	setting := workload.Setting{Subject: subject, Backend: s.Backend, Backends: backends, Busy: BusyHost()}
	return player{w.NewPlayer(setting)}
}

// play plays and checks the probe of s. With an error, the result has what happened until then, or
// is nil. If the end of ctx has interrupted the probe, the result keeps only the harm that came
// before; see cutShort.
func (p player) play(ctx context.Context, s scenario.Scenario, a workload.Assignment) (*executor.Result, error) {
	interrupt := make(chan time.Time, 1)
	defer context.AfterFunc(ctx, func() { interrupt <- time.Now() })()
	r, err := p.Play(ctx, s, a)
	interrupted := ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
	if r != nil {
		if r.Params.Profile == nil {
			r.Params.Profile = new(s.Probe.Profile)
		}
		workload.Judge(ctx, r)
		if interrupted {
			cutShort(r, time.Since(<-interrupt))
		}
	}
	return r, err
}

// workers returns how many probes like that of s may run side by side on this host.
func (p player) workers(s scenario.Scenario, at executor.Placement) int {
	if scenario.Simulated(s.Backend) {
		return simulations
	}
	return p.Workers(s, at)
}

// limit returns how many jobs may run side by side in the lane of a, whose scenario is s.
func (p player) limit(s scenario.Scenario, a workload.Assignment) int {
	switch {
	case a.Samples > 0: // a measurement leaves the host room, because load would lengthen its times
		return max(1, min(a.Samples, p.workers(s, a.Placement)/2))
	case a.Lane == workload.ServerLane:
		return 1
	case a.Lane == workload.ProcessLane:
		return p.workers(s, executor.Reused)
	}
	return p.workers(s, a.Placement)
}
