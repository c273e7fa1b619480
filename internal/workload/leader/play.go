package leader

// This file runs one probe. It tells package replica how to interpret the replicas' lines of output
// and their requests, and completes the result.

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// Play runs the probe s.Probe of the application app on an empty server, and returns the result, which
// the caller must still pass to the checker. Play's errors include those of replica.Group.Play.
//
// The status of the result is executor.ProbeNotReached if the fault did not fire. It is
// executor.ProbeNoTakeover if the fault killed the leader or kept it from renewing, and yet no
// standby took over. Otherwise the status is empty.
//
// If the probe has no profile, Play makes the application's first run, and returns the measured
// profile in the result's Scenario.Probe. That profile lacks the time of a takeover, which only a run
// with a crash can show.
func Play(ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind) (*executor.Result, error) {
	if s.Probe.Profile.Work == (history.Work{}) {
		return play(ctx, app, s, backends, (*group).firstRun)
	}
	return play(ctx, app, s, backends, (*group).playScript)
}

// play is like Play, but its script is the function steps.
func play(
	ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind, steps func(*group),
) (*executor.Result, error) {
	g, err := newGroup(app, s)
	if err != nil {
		return nil, err
	}
	r, err := g.Play(ctx, backends, replica.Hooks{
		Classifier: g.requests.Classifier,
		ClassOf:    g.requests.classOf,
		Script:     func() { steps(g) },
		Line:       g.lineOp,
		Request:    g.noteRequest,
		Event:      g.noteOpening,
		Complete:   g.addLeases,
		Assess:     g.assess,
	})
	if r != nil {
		r.Outcome.StandbyTookLock = standbyTookLock(r)
	}
	return r, err
}

// Params returns the parameters with which the history of the probe s.Probe is checked; see
// replica.Params. If the length of the application's lease is unknown, the TTL in the result is a
// substitute: s.TTL, or the measured time of a takeover if that is longer.
func Params(s scenario.Scenario) history.Params {
	return replica.Params(history.KindLeader, s, max(s.TTL, s.Probe.Profile.Takeover))
}

// A group is the replicas of one probe of an application with a leader. Its methods make up the
// probe's script; replica.Group says how a script deals with errors.
type group struct {
	*replica.Group
	// app is the application under test, as the user has described it.
	app *subjects.Application
	// backend is the name of the backend.
	backend string
	// probe is the probe that is being played; see replica.Group.Probe.
	probe *script.Probe
	// lease is the length of the application's lease, or a substitute if the length is unknown; see
	// Params. Many waits of a script are derived from it.
	lease time.Duration
	// This classifier decides which requests are work, and which are the lock's requests.
	requests *classifier
	// rival is nil unless the run follows a lead.
	rival *rival
	// heldRival reports that the observer's requests have been held back.
	heldRival bool
	// opening is the kind of the victim's first unit of work, and opened the time of its last unit of that kind.
	opening string
	opened  atomic.Int64
}

// newGroup returns the group for the probe of s. It returns an error if the application cannot run
// on the backend, if --work is needed but missing, or if a pattern or the probe is invalid.
func newGroup(app *subjects.Application, s scenario.Scenario) (*group, error) {
	replicas, err := replica.NewGroup(app, s, Params)
	if err != nil {
		return nil, err
	}
	if app.Work == "" && backend.StandsFor(s.Backend) != backend.Kubernetes {
		return nil, fmt.Errorf("%w: on this backend, --work must say which lines of output, or which requests, are work; "+
			"a scheduler or a queue takes neither --work nor --lease", executor.ErrSetup)
	}
	if s.Probe.Profile.Work.Job { // the scenario was saved by an earlier version
		return nil, refuseJob(app, s.Backend)
	}
	c, err := replica.NewClassifier(app.Work, s.Probe.Profile.Work, replicas.Secrets())
	if err != nil {
		return nil, err
	}
	g := &group{
		Group:    replicas,
		app:      app,
		backend:  s.Backend,
		probe:    replicas.Probe(),
		lease:    Params(s).TTL,
		requests: &classifier{Classifier: c, secrets: replicas.Secrets(), declaredLease: app.TTL.D()},
	}
	return g, replica.Validate(*g.probe, Starting, Takeover, Leader, Standby, replica.Server)
}

// lineOp says whether a line that a replica has printed is a unit of work or ordinary output.
func (g *group) lineOp(_ *replica.Replica, line string) (op history.Op, record bool) {
	if g.requests.MatchesLine(line) {
		return history.OpWork, true
	}
	return history.OpOutput, true
}

// noteRequest records the request q in the history if it is a unit of work. The time of the unit is
// when q was sent. noteRequest always returns true, because false would make package replica call it
// again for the same request; see replica.Hooks.Request.
func (g *group) noteRequest(q wire.Request) bool {
	if g.requests.IsWork(q) {
		// Do not wait for the transaction of q to commit. After a rollback, withoutFalseWork removes the
		// unit again.
		g.Replicas()[q.Client].Note(history.Event{
			At:          int64(q.Sent),
			Conditional: q.Conditional(),
			Op:          history.OpWork,
			Phase:       history.Info,
			Detail:      q.Text + replica.Arrow + q.Reply,
		})
	}
	return true
}

// addLeases completes the history of a run, now that the outcomes of all requests are known. Above
// all, it adds events for the grants, renewals and releases of leases. In the first run it also
// measures the profile. It returns a set-up error if the replicas turn out to have no leader, or if
// the measurement shows a mistake in the set-up.
func (g *group) addLeases(r *executor.Result) error {
	c := g.requests
	// Remove the units of work that were rolled back, or were really the lock's requests.
	r.History = c.withoutFalseWork(r.History, r.Requests)
	// Look for signs that the replicas take turns at the work, and so have no leader. Do not look in
	// a run in which the host stalled for long. A stall can let a lease expire, and then the work
	// changes hands even if there is a leader.
	steady := r.Counters.Stalled < limits.LongStall(g.lease)
	if isJob(r.History, g.Measures()) && (g.Measures() || !g.probe.Profile.Permanent) {
		return refuseJob(g.app, g.backend)
	}
	// The first run is examined even if it stalled. If turns went unnoticed there, the checker could
	// report two leaders, and that false violation would end the whole test (see replica.Measure). A
	// mistaken set-up error does less harm, because it does not blame the lock.
	turns := (steady || g.Measures()) && takesTurns(r.History, r.Requests)
	// In a run with a fault there is a second sign of taking turns: while the fault held the victim up,
	// another replica did just the units of work that the victim missed. See fillsIn.
	filled := steady && g.probe.HasFault() && fillsIn(*g.Params(), r.History)
	if turns || filled {
		return fmt.Errorf("%w: %w", executor.ErrSetup, ErrTakesTurns)
	}
	if g.Measures() {
		if err := g.measure(r); err != nil {
			return err
		}
	}
	if g.heldRival {
		hideRivalDelay(r.Requests)
	}
	c.completeWork(r.History, r.Requests)
	r.AddEvents(c.leaseEvents(r.History, r.Requests))
	r.AddEvents(c.lateGrants(&r.Params, r.History, r.Requests))
	g.markRefusedRelease(r)
	return nil
}

// assess checks whether the probe tested what it was meant to. If not, assess records the reason in
// r. There are two such reasons:
//   - A stall of the host may have hidden an overlap. For example, c0 works, a stall leaves a gap in
//     its work, c1 works in that gap, and c0 works again. That looks as if the lock had changed hands
//     twice, although c0 may have acted as the leader all along.
//   - The fault should have caused a takeover, but no standby has worked.
func (g *group) assess(r *executor.Result) {
	worked := func(r *replica.Replica) bool { return r.Status().Progress > 0 }
	switch {
	case limits.StallHidesOverlap(&r.Params, r.History):
		r.Skip("the host stalled so much that two replicas may only have seemed to work in turn")
	case aimsAtTakeover(*g.probe) && !slices.ContainsFunc(g.Replicas()[script.Contender:], worked):
		r.Outcome.Status = executor.ProbeNoTakeover
	}
}
