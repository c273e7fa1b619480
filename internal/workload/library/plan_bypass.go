package library

// This file checks that the lock really goes through the proxy. The lock might reach its server in
// some other way, or use another server. No fault would then hit the lock, and every probe would
// pass without testing anything.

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
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// checkProxied returns an error if the lock seems to reach its server without going through the
// proxy. The argument "points" lists the requests that an acquire of a free lock sends. Only a live
// subject that opens its own connections and sends such requests is checked.
//
// It plays two probes. In one, the first request of the victim's acquire is held back, so the
// contender must find the lock free. In the other, the last request is applied and only its reply is
// held back, so the contender must find the lock taken.
func (e *planner) checkProxied(ctx context.Context, points []request) error {
	if len(points) == 0 || e.Simulated() || !e.Subject.RealServer {
		return nil
	}
	at := func(index int, effect fault.Effect, r script.Reaction) script.Probe {
		return script.Probe{
			Script:   e.scriptOf[script.StepAcquire],
			Point:    script.Point{Step: script.StepAcquire, Index: index},
			Fault:    fault.Fault{Effect: effect, Trigger: points[index-1].trigger()},
			Reaction: r,
		}
	}
	for retry := range workload.Attempts {
		results, err := e.Measure(ctx, []script.Probe{
			at(1, fault.DelayRequest, script.CutsIn),
			at(len(points), fault.DelayReply, script.Stays),
		}, retry)
		if workload.IsProgramError(err) || errors.Is(err, errors.ErrUnsupported) {
			return nil // the planned probes will meet the same error, and report it
		}
		if err != nil {
			return err
		}
		// In the second probe, only a prompt grant to the contender shows that the proxy is
		// bypassed. Before a late grant, the victim's request may have timed out, and the victim may
		// have undone its acquire.
		last := results[1]
		from, to, overtaken := overtakenUnseen(last)
		prompt := timing.BeforeTimeout(last.Params.RequestTimeout)
		if takenUnseen(results[0]) || overtaken && to-from < prompt {
			return e.bypassed()
		}
		// Play the probes again only if the grant would have been prompt without the host's stalls.
		if !overtaken || to-from-last.Params.Stalled(from, to) >= prompt {
			return nil
		}
	}
	e.Incomplete = cmp.Or(e.Incomplete, tooBusy)
	return nil
}

// bypassed handles a lock that seems to bypass the proxy. It normally returns a set-up error.
func (e *planner) bypassed() error {
	// A lock that has two holders even without faults can fail checkProxied although it uses the
	// proxy. For such a lock, only mark the exploration as incomplete, so that the two holders are
	// reported.
	if slices.ContainsFunc(e.samples, func(r *executor.Result) bool { return workload.Shows(r, verdict.TwoHolders) }) {
		e.Incomplete = executor.ErrBypassed.Error()
		return nil
	}
	return fmt.Errorf("%w: %w", executor.ErrSetup, executor.ErrBypassed)
}

// firstReturn returns the event with which the first acquire of a client returned, or the zero Event
// if none did.
func firstReturn(r *executor.Result, client int) history.Event {
	for _, e := range r.History {
		if e.Op == history.OpAcquire && e.Phase != history.Invoke && e.Client == client {
			return e
		}
	}
	return history.Event{}
}

// takenUnseen reports whether the contender was told that the lock is held before the proxy had
// delivered any request of the victim. It returns false for a run with a violation.
func takenUnseen(r *executor.Result) bool {
	try := firstReturn(r, script.Contender)
	return try.Held && r.Outcome.Status != executor.ProbeViolation && !slices.ContainsFunc(r.Requests, func(q wire.Request) bool {
		arrived := q.Delivered > 0 && int64(q.Delivered) <= try.At
		return arrived && q.Client == script.Victim && !q.Background
	})
}

// overtakenUnseen reports whether the contender was granted the lock before the victim's acquire
// returned. It returns false for a run with a violation. The results "from" and "to" are the times
// of the fault and of the contender's grant.
func overtakenUnseen(r *executor.Result) (from, to time.Duration, ok bool) {
	rival := firstReturn(r, script.Contender)
	own := firstReturn(r, script.Victim)
	if len(r.Firings) == 0 || !isGrant(rival) || r.Outcome.Status == executor.ProbeViolation {
		return 0, 0, false
	}
	return r.Firings[0].At, time.Duration(rival.At), own.At > rival.At
}

// usesFiles reports whether the requests of a run are system calls on files.
func usesFiles(r *executor.Result) bool {
	return slices.ContainsFunc(r.Requests, func(q wire.Request) bool { return q.File })
}
