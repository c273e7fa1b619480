package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/filecall"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// checkProxied returns an error if the lock does not depend on the requests that the proxy sees. While the
// first of an acquire is held, the lock must be free. Once the last has been applied, it must be taken.
func (e *engine) checkProxied(ctx context.Context, points []request) error {
	if len(points) == 0 || e.simulated() || !e.subject.RealServer {
		return nil
	}
	at := func(index int, effect fault.Effect, r script.Reaction) script.Probe {
		return script.Probe{
			Script: e.scriptOf[script.StepAcquire], Point: script.Point{Step: script.StepAcquire, Index: index},
			Fault: fault.Fault{Effect: effect, Trigger: points[index-1].trigger()}, Reaction: r,
		}
	}
	for retry := range attempts {
		results, err := e.playEach(ctx, []script.Probe{
			at(1, fault.DelayRequest, script.CutsIn),
			at(len(points), fault.DelayReply, script.Stays),
		}, retry)
		if isProgramError(err) || errors.Is(err, errors.ErrUnsupported) {
			return nil // the probes say so
		}
		if err != nil {
			return err
		}
		// After a timeout the victim may have undone its acquire. Only the host excuses a later grant.
		last := results[1]
		from, to, overtaken := overtakenUnseen(last)
		prompt := timing.BeforeTimeout(last.Params.RequestTimeout)
		if takenUnseen(results[0]) || overtaken && to-from < prompt {
			return e.bypassed()
		}
		if !overtaken || to-from-last.Params.Stalled(from, to) >= prompt {
			return nil
		}
	}
	e.Incomplete = cmp.Or(e.Incomplete, tooBusy)
	return nil
}

// bypassed returns the error for a lock that ignores its requests. One that has two holders anyway may only seem to.
func (e *engine) bypassed() error {
	if slices.ContainsFunc(e.samples, func(r *executor.Result) bool { return shows(r, verdict.TwoHolders) }) {
		e.Incomplete = executor.ErrBypassed.Error()
		return nil
	}
	return fmt.Errorf("%w: %w", executor.ErrSetup, executor.ErrBypassed)
}

// firstReturn returns the first return of a client's acquire, which is the zero Event if there is none.
func firstReturn(r *executor.Result, client int) history.Event {
	for _, e := range r.History {
		if e.Op == history.OpAcquire && e.Phase != history.Invoke && e.Client == client {
			return e
		}
	}
	return history.Event{}
}

// takenUnseen reports whether the contender was refused before a request of the victim had arrived.
func takenUnseen(r *executor.Result) bool {
	try := firstReturn(r, script.Contender)
	return try.Held && r.Outcome.Status != executor.ProbeViolation && !slices.ContainsFunc(r.Requests, func(q wire.Request) bool {
		arrived := q.Delivered > 0 && int64(q.Delivered) <= try.At
		return arrived && q.Client == script.Victim && !q.Background
	})
}

// overtakenUnseen reports whether the contender was granted the lock while the victim's last reply was held,
// without two holders. It returns the times of the fault and of that grant.
func overtakenUnseen(r *executor.Result) (from, to time.Duration, ok bool) {
	rival, own := firstReturn(r, script.Contender), firstReturn(r, script.Victim)
	if len(r.Firings) == 0 || !isGrant(rival) || r.Outcome.Status == executor.ProbeViolation {
		return 0, 0, false
	}
	return r.Firings[0].At, time.Duration(rival.At), own.At > rival.At
}

// usesFiles reports whether the requests of a run are system calls on files.
func usesFiles(r *executor.Result) bool {
	return slices.ContainsFunc(r.Requests, func(q wire.Request) bool { return q.File })
}

// noteNoRequests lists the races of a lock as not tested if a run without faults has no requests. Such a lock has no
// server, and its file calls were not seen. dir is the name by which the user knows the shared directory.
func (e *engine) noteNoRequests(r *executor.Result, dir string) {
	if len(r.Requests) > 0 || e.simulated() {
		return
	}
	why := "the lock uses no file in " + dir
	if e.subject.Program == nil && e.subject.Application == nil {
		why = "the lock is not in a program of its own"
	} else if err := filecall.Available(); err != nil {
		why = err.Error()
	}
	e.noteNotTested("faults at file calls", why+", so only chance shows a race")
}
