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
// proxy. The parameter points lists the requests that the proxy has seen from an acquire of a free
// lock.
//
// checkProxied tests whether those requests are really what takes the lock. It plays two probes of
// the victim's acquire:
//
//   - In the first, the proxy holds back the first request. The server then knows nothing of the
//     acquire, so the contender must find the lock free.
//   - In the second, the proxy holds back the reply to the last request. The server has then given
//     the lock to the victim, so the contender must find the lock taken.
func (e *planner) checkProxied(ctx context.Context, points []request) error {
	// Only a live subject that opens its own connections can bypass the proxy.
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
		results, err := e.playSamples(ctx, []script.Probe{
			at(1, fault.DelayRequest, script.CutsIn),
			at(len(points), fault.DelayReply, script.Stays),
		}, retry)
		if workload.IsProgramError(err) || errors.Is(err, errors.ErrUnsupported) {
			return nil // the planned probes will meet the same error, and report it
		}
		if err != nil {
			return err
		}
		// In the second probe, a grant to the contender shows a bypass only if it comes promptly,
		// before the victim's request can time out. A later grant may be correct, because after a
		// timeout the victim may give up its acquire and free the lock.
		last := results[1]
		from, to, overtaken := overtakenUnseen(last)
		prompt := timing.BeforeTimeout(last.Params.RequestTimeout)
		if takenUnseen(results[0]) || overtaken && to-from < prompt {
			return e.bypassed()
		}
		// The probes show no bypass. But a grant may have been late only because the host stalled. If
		// it would have been prompt without the stalls, play the probes again.
		if !overtaken || to-from-last.Params.Stalled(from, to) >= prompt {
			return nil
		}
	}
	e.Incomplete = cmp.Or(e.Incomplete, tooBusy)
	return nil
}

// bypassed returns the set-up error for a lock that seems to bypass the proxy, or nil if a bug in
// the lock may be the real cause.
func (e *planner) bypassed() error {
	// A lock that allows two holders at once can look like a bypass to checkProxied. If a
	// sample has shown that bug, only mark the exploration as incomplete, because a set-up error
	// would hide the bug.
	showsTwoHolders := func(sample *executor.Result) bool {
		r := sample.Clone()
		Workload{}.Revise(r, e.Profile)
		return workload.Shows(r, verdict.TwoHolders)
	}
	if slices.ContainsFunc(e.samples, showsTwoHolders) {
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

// takenUnseen reports whether the victim seems to have taken the lock without the proxy seeing it.
// That is, the contender was told that the lock is held before the proxy had delivered any request
// of the victim. Requests that only set up or maintain a connection are ignored. The result is
// false for a run with a violation, because a bug in the lock may explain the refusal.
func takenUnseen(r *executor.Result) bool {
	try := firstReturn(r, script.Contender)
	return try.Held && r.Outcome.Status != executor.ProbeViolation && !slices.ContainsFunc(r.Requests, func(q wire.Request) bool {
		arrived := q.Delivered > 0 && int64(q.Delivered) <= try.At
		return arrived && q.Client == script.Victim && !q.Background
	})
}

// overtakenUnseen reports whether the contender was granted the lock before the victim's acquire
// returned. The run r is that of checkProxied's second probe, so such a grant suggests that the
// requests which the proxy saw did not take the lock. A run with a violation does not count, because
// a bug in the lock may explain it.
//
// The interval begins when the fault fired, and ends when the contender was granted the lock.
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
