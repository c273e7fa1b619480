package explore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A job is one run of a probe that is waiting in the queue or in progress.
type job struct {
	workload.Assignment
	// order is the job's place in the queue, for slices.Compare.
	order []int
	// request says under which conditions the job may start.
	request limiter.Request
	// wanted, if set, is called just before the job starts. If it returns false, the job is dropped.
	wanted func() bool
	// started is when the job started. It is zero while the job waits.
	started time.Time
	// began is the value of tally.ended at that time.
	began int
	// play plays the probe, on a goroutine of its own.
	play func(context.Context) report
	// done gets the results of play, on the goroutine that runs the queue. An error from done ends the
	// present call of queue.step.
	done func(report) error
	// doneLate, if set, gets the results in place of done if the job was still running
	// when the exploration ended; see queue.endLate.
	doneLate func(report)
}

// A report has the results of a job.
type report struct {
	// result is the checked run. With an error, it has what happened until then, or is nil.
	result *executor.Result
	err    error
	// overloaded is set if the host was overloaded during the job; see limiter.Place.Leave.
	overloaded bool
	// played is set by a Worker, and says which job it has played; see describeJob.
	played string
}

// hasVerdict reports whether the verdict of r counts: the run has ended without an error, or was cut
// short by an interrupt.
func (r report) hasVerdict() bool { return r.result != nil && (r.err == nil || r.result.Interrupted) }

// A checkingPlayer plays the probes of one subject on this host, and checks them.
type checkingPlayer struct{ workload.Player }

// newCheckingPlayer returns the player of the workload w, for the subject and the backend of s.
func newCheckingPlayer(w workload.Workload, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind) checkingPlayer {
	setting := workload.Setting{Subject: subject, Backend: s.Backend, Backends: backends}
	return checkingPlayer{w.NewPlayer(setting)}
}

// play plays and checks the probe of s. With an error, the result has what happened until then, or
// is nil. If the end of ctx has interrupted the probe, only what came before is checked.
func (p checkingPlayer) play(ctx context.Context, s scenario.Scenario, a workload.Assignment) (*executor.Result, error) {
	interrupt := make(chan time.Time, 1)
	defer context.AfterFunc(ctx, func() { interrupt <- time.Now() })()
	r, err := p.Play(ctx, s, a)
	interrupted := ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx)))
	if r != nil {
		if r.Params.Profile == nil {
			r.Params.Profile = new(s.Probe.Profile)
		}
		if interrupted {
			// The run ended before now, so this estimate can only be too early, which is safe. Subtract a
			// margin too, because the interrupt may have been noticed late.
			r.Interrupt(r.Params.End - time.Since(<-interrupt) - limits.LongStall(r.Params.TTL))
		}
		workload.Judge(ctx, r)
	}
	return r, err
}

// request returns what the limiter must know about the assignment a.
func (p checkingPlayer) request(a workload.Assignment) limiter.Request {
	lane := p.Lane(a.Probe)
	return limiter.Request{Alone: lane == workload.AloneLane, Serial: lane == workload.ServerLane, Retries: a.Retries}
}

// outcomeOf returns what the checked run r says about the load of the host and the server. r may be nil.
func outcomeOf(r *executor.Result) limiter.Outcome {
	if r == nil {
		return limiter.Outcome{}
	}
	unknown := r.Outcome.Status == executor.ProbeUnknown
	stalled := workload.Stalled(r)
	return limiter.Outcome{
		Starved:   unknown && (stalled || slices.ContainsFunc(r.Verdict.Symptoms, isUndecided)),
		Smooth:    !unknown && !stalled,
		Latency:   latency(r),
		Tolerance: timing.Congestion(r.Params.RequestTimeout),
	}
}

// latency returns the time within which the server answered the fastest quarter of the requests of
// r, or 0 if it answered none. The slower requests say nothing about the load, because some wait at
// the server by design, as a blocking acquire does.
func latency(r *executor.Result) time.Duration {
	var all []time.Duration
	for _, q := range r.Requests {
		if q.Fault == "" && q.Delivered > 0 && q.Answered > 0 {
			all = append(all, q.Answered-q.Delivered)
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[len(all)/4]
}
