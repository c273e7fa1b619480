package replica

// This file runs one probe from beginning to end. It has the executor start a server and create the
// replicas, runs the set-up command, the load and the probe's script, and completes the record.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/internal/wire"
)

// Play runs the probe s.Probe of the application app on a new server, and returns the record of the
// run, which the caller must still check. It first waits until l admits the probe. Play's errors are
// those of executor.Lab.Run, and include set-up errors.
//
// The status of the result is executor.ProbeNotReached if the fault did not fire or missed its task,
// and executor.ProbeNoTakeover if no standby took over from a leader that the fault stopped.
// Otherwise the status is empty.
//
// If the probe has no profile, Play makes the application's first run, and returns the measured
// profile in the result's Scenario.Probe. That profile lacks the time of a takeover, which only a run
// with a crash can show.
//
// A seed other than 0 in s delays the fault by a part of a lease, so that repetitions of a probe hit
// the program at different moments.
func Play(
	ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind, l *Limiter,
) (r *executor.Result, err error) {
	g, err := newGroup(app, s)
	if err != nil {
		return nil, err
	}
	started, done := l.admit(ctx)
	defer done()
	dir, err := tempdir.New("replicas")
	if err != nil {
		return nil, err
	}
	g.started = started
	g.dir = dir.Path()
	// classify tells the proxies which requests a fault is aimed at.
	classify := g.requests.classOf
	if g.tasks != nil {
		classify = chooseRequests(g.probe, g.secrets)
	}
	lab := &executor.Lab{Backends: backends}
	err = lab.Run(ctx, executor.Script{
		Subject:  subjects.Subject{Name: s.Subject, Application: app, RealServer: true},
		Scenario: s,
		Fault:    s.Probe.Fault,
		Boot:     g.boot,
		Classify: classify,
		Cold:     true,
		Play: func(d *executor.Driver) (err error) {
			g.d = d
			if l.memory.Load() == 0 {
				defer l.weigh()
			}
			r, err = g.generate()
			return err
		},
	})
	// A probe with a wrong clock runs the program under libfaketime. The same set-up has worked in
	// the first run, so a set-up error here means that this probe is unsupported, not that the user
	// erred.
	if s.Probe.Fault.Impact() == fault.Skews && errors.Is(err, executor.ErrSetup) {
		err = faketime.Unsupportedf("the program does not run under libfaketime")
	}
	if err := errors.Join(err, lab.Close(), dir.Remove()); err != nil {
		return nil, err
	}
	return r, nil
}

// newGroup returns the group for the probe of s, which has no replicas and no driver yet. It returns
// an error if the application cannot run on the backend, or if a pattern or the probe is invalid.
func newGroup(app *subjects.Application, s scenario.Scenario) (g *group, err error) {
	switch {
	case scenario.Simulated(s.Backend):
		return nil, setupError("an application needs a real server; select one with --backend")
	case app.Work == "" && app.Task == "" && s.Backend != kubernetes:
		return nil, setupError("on this backend, --work must say which lines of output, or which requests, are work; " +
			"for a scheduler or a queue, use --task")
	}
	g = &group{
		probe: *s.Probe,
		lease: Params(s).TTL,
		site:  site{app: app, scenario: s, lock: fmt.Sprintf("lock-%09d", rand.IntN(1e9))},
	}
	g.secrets = secretsOf(app)
	g.advances = s.Probe.Profile.Work.Progress()
	if app.Task != "" {
		return g, g.trackTasks()
	}
	if g.requests, err = newClassifier(app.Work, s.Probe.Profile.Work, g.secrets); err != nil {
		return nil, err
	}
	g.work = g.requests.pattern
	return g, validate(g.probe, Starting, Takeover, Leader, Standby, Server)
}

// boot creates the replica for the machine m, without starting the program. The world calls boot once
// for each machine, in the order of their client numbers, so g.replicas is indexed by client number.
func (g *group) boot(m world.Machine) (_ world.Client, err error) {
	r := &replica{
		journal: &g.journal,
		index:   m.Env().Client,
		host:    m.(world.Host),
		command: g.app.Command,
		delay:   restartDelay,
		wake:    make(chan struct{}, 1),
	}
	if g.probe.Profile.Work.Job {
		r.delay = repeatDelay
	}
	g.replicas = append(g.replicas, r)
	g.direct = r.host.Direct()
	r.env, err = g.newEnvironment(fmt.Sprintf("replica-%d", r.index), m.Env().Server)
	return r, err
}

// generate runs the set-up command, plays the probe's script while the load runs, and returns the
// record. The executor calls it once the server is up and the replicas have been created.
func (g *group) generate() (*executor.Result, error) {
	// The set-up command and the load reach the server without a proxy, so that the replicas' faults
	// do not hit them and their requests are not logged.
	env, err := g.newEnvironment("load", g.direct)
	if err := cmp.Or(g.d.Err(), err); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(g.d.Context(), 10*firstStartLimit)
	defer cancel()
	if err := g.shell(ctx, env, g.app.Setup, func(string) {}); err != nil {
		return nil, setupError("the set-up command failed: %v%s%s", err, reduced, lastOutput("command", g.command.Load()))
	}
	g.command.Store(nil)
	// On return, stop the load, and then wait for its goroutine.
	loading, stopLoad := context.WithCancel(g.d.Context())
	defer g.d.Go(func() { g.runLoad(loading, env) })()
	defer stopLoad()
	switch {
	case g.tasks != nil:
		g.playTasks()
	case g.measures():
		g.firstRun()
	default:
		g.steps()
	}
	return g.record()
}

// shell runs line, which is the set-up command or the load, with "sh -c", and calls onLine for each
// line of its output. It waits until the command exits, and kills the command if ctx ends first. It
// returns nil if the exit status is 0, or if line is empty.
func (g *group) shell(ctx context.Context, env *environment, line string, onLine func(string)) error {
	if line == "" {
		return nil
	}
	command, variables := env.command("sh", "-c", line)
	p, err := live.StartProgram(command, variables, onLine)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, p.Kill)()
	// Set-up errors show the output of g.command. Prefer a run that has ended to a run in progress,
	// because a run that has just started may not have printed its error yet.
	g.command.CompareAndSwap(nil, p)
	g.throttle(p)
	g.command.Store(p)
	return p.Result()
}

// record returns the result of the probe after its script has ended, or the error that stopped the
// script. Of the logged requests, the result keeps only the lock's requests and the requests that a
// fault has hit.
func (g *group) record() (*executor.Result, error) {
	slow := errors.Is(g.stopped, errSlowStart)
	if g.stopped != nil && !slow && !errors.Is(g.stopped, errStuck) {
		return nil, g.stopped
	}
	g.scan()
	r := g.d.Record(0, nil, false)
	c := g.requests
	if g.tasks == nil {
		if err := g.addLeases(r); err != nil {
			return nil, err
		}
	}
	r.Requests = slices.DeleteFunc(r.Requests, func(q wire.Request) bool { return !c.isLockRequest(q) && q.Fault == "" })
	r.Scenario.Probe = new(g.probe)
	r.Outcome.StandbyTookLock = standbyTookLock(r)
	// Replace the executor's parameters by the application's, but keep what was observed in this run.
	p := Params(r.Scenario)
	p.End = r.Params.End
	p.Stalls = r.Params.Stalls
	r.Params = p
	r.Counters.Wall = p.End

	// If the probe did not test what it was meant to, say so, lest it count as a pass.
	worked := func(r *replica) bool { return r.status().progress > 0 }
	switch {
	case slow:
		if !slices.ContainsFunc(g.replicas, worked) {
			r.History = nil // no replica has worked, so there is nothing to check
		}
		r.History = append(r.History, history.Event{
			At: int64(p.End), Op: history.OpSkip, Phase: history.Info, Detail: errSlowStart.Error(),
		})
	case g.probe.HasFault() && !g.fired.Load(), missedTask(r):
		r.Outcome.Status = executor.ProbeNotReached
	case limits.StallHidesOverlap(&p, r.History):
		const why = "the host stalled so much that two replicas may only have seemed to work in turn"
		r.History = append(r.History, history.Event{At: int64(p.End), Op: history.OpSkip, Phase: history.Info, Detail: why})
	case aimsAtTakeover(g.probe) && !slices.ContainsFunc(g.replicas[script.Contender:], worked):
		r.Outcome.Status = executor.ProbeNoTakeover
	}
	return r, nil
}

// addLeases completes the history of an application with a leader, now that the outcomes of all
// requests are known. It corrects the units of work, and adds the events of the leases. In the first
// run it also measures the profile. It returns a set-up error if the replicas turn out to have no
// leader, or if the measurement shows a mistake in the set-up.
func (g *group) addLeases(r *executor.Result) error {
	c := g.requests
	r.History = c.withoutFalseWork(r.History, r.Requests)
	// If the host has stalled for long, leases may have expired, and the work may have changed hands
	// for that reason. Such a run is no evidence that the replicas take turns. The first run is
	// examined even then, because all later probes depend on it.
	steady := r.Counters.Stalled < limits.LongStall(g.lease)
	turns := (steady || g.measures()) && takesTurns(r.History, r.Requests)
	filled := steady && g.probe.HasFault() && fillsIn(*g.params(), r.History)
	if turns || filled {
		return fmt.Errorf("%w: %w", executor.ErrSetup, ErrTakesTurns)
	}
	if g.measures() {
		if err := g.measure(r); err != nil {
			return err
		}
	}
	// Any run of a job may be the first to show that the job fails when the lock is held.
	if w := &g.probe.Profile.Work; w.Job && c.failsIfHeldLater(r.History, r.Requests, w.Startup.D()) {
		w.FailsIfHeld = true
	}
	c.addDelays(r.History, r.Requests)
	r.AddEvents(c.leaseEvents(r.History, r.Requests))
	return nil
}

// Params returns the parameters with which the history of the probe s.Probe is checked, except for
// those that only the run itself can give, such as its end and its stalls.
//
// The TTL is the lease that the program's requests state, or else the lease that the user declared
// with --ttl. If neither is known, the contract declares no lease, and the TTL serves only to scale
// the probe's waits and time limits. It is then s.TTL, or for an application with a leader the
// measured time of a takeover, if that is longer.
func Params(s scenario.Scenario) history.Params {
	m := s.Probe.Profile
	ttl := max(s.TTL, m.Takeover)
	contract := history.Contract{}
	if a := s.Application; a != nil && a.Task != "" {
		// With tasks, m.Takeover is how long an interrupted task waited until it began again. That is
		// no estimate of the lease, because a queue may take much longer to hand the task out again.
		ttl = s.TTL
		contract.Delivery = cmp.Or(a.Delivery, history.AtLeastOnce)
	}
	switch {
	case m.Deadline: // the program's requests state the lease
		ttl = m.Lease
		contract.Lease = history.Renewed
	case s.Application != nil && s.Application.TTL > 0:
		ttl = s.Application.TTL
		contract.Lease = history.Renewed
	}
	return history.Params{
		Kind:           s.Kind,
		TTL:            ttl.D(),
		Contract:       contract,
		Clients:        script.Roles,
		Profile:        &m,
		Strict:         s.Probe.Strict,
		RequestTimeout: ttl.D(),
	}
}
