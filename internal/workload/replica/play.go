package replica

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

// Play plays the probe of s on a new server, and returns its unchecked record. Its status is executor.ProbeNotReached,
// executor.ProbeNoTakeover or empty. The errors are those of executor.Lab.Run. A probe without a profile measures one, as
// far as a run without faults can, and the record's scenario has that. A seed other than 0 delays the fault by a part
// of a lease.
func Play(ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind, l *Limiter) (r *executor.Result, err error) {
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
	g.started, g.dir = started, dir.Path()
	classify := g.requests.classOf
	if g.tasks != nil {
		classify = chooseRequests(g.probe, g.secrets)
	}
	lab := &executor.Lab{Backends: backends}
	err = lab.Run(ctx, executor.Script{
		Subject: subjects.Subject{Name: s.Subject, Application: app, RealServer: true}, Scenario: s, Fault: s.Probe.Fault,
		Boot: g.boot, Classify: classify, Cold: true,
		Play: func(d *executor.Driver) (err error) {
			g.d = d
			if l.memory.Load() == 0 {
				defer l.weigh()
			}
			r, err = g.generate()
			return err
		},
	})
	if s.Probe.Fault.Impact() == fault.Skews && errors.Is(err, executor.ErrSetup) {
		err = faketime.Unsupportedf("the program does not run under libfaketime")
	}
	if err := errors.Join(err, lab.Close(), dir.Remove()); err != nil {
		return nil, err
	}
	return r, nil
}

func newGroup(app *subjects.Application, s scenario.Scenario) (g *group, err error) {
	switch {
	case scenario.Simulated(s.Backend):
		return nil, setupError("an application needs a real server; select one with --backend")
	case app.Work == "" && app.Task == "" && s.Backend != kubernetes:
		return nil, setupError("on this backend, --work must say which lines of output, or which requests, are work; for a scheduler or a queue, use --task")
	}
	g = &group{probe: *s.Probe, lease: Params(s).TTL, site: site{app: app, scenario: s, lock: fmt.Sprintf("lock-%09d", rand.IntN(1e9))}}
	g.secrets, g.advances = secretsOf(app), s.Probe.Profile.Work.Progress()
	if app.Task != "" {
		return g, g.trackTasks()
	}
	if g.requests, err = newClassifier(app.Work, s.Probe.Profile.Work, g.secrets); err != nil {
		return nil, err
	}
	g.work = g.requests.pattern
	return g, validate(g.probe, Starting, Takeover, Leader, Standby, Server)
}

// boot returns the replica of a machine. The world calls it once for each, in their order.
func (g *group) boot(m world.Machine) (_ world.Client, err error) {
	r := &replica{journal: &g.journal, index: m.Env().Client, host: m.(world.Host), command: g.app.Command, delay: restartDelay, wake: make(chan struct{}, 1)}
	if g.probe.Profile.Work.Job {
		r.delay = repeatDelay
	}
	g.replicas, g.direct = append(g.replicas, r), r.host.Direct()
	r.env, err = g.newEnvironment(fmt.Sprintf("replica-%d", r.index), m.Env().Server)
	return r, err
}

// generate is the generator: it runs the set-up command, and takes the probe's steps while the load runs.
func (g *group) generate() (*executor.Result, error) {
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

// shell runs a command beside the replicas, until it exits or ctx ends.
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
	g.command.CompareAndSwap(nil, p)
	g.throttle(p)
	g.command.Store(p)
	return p.Result()
}

// record returns the executor's record. It keeps the requests of the lock, and those that a fault has hit.
func (g *group) record() (*executor.Result, error) {
	slow := errors.Is(g.stopped, errSlowStart)
	if g.stopped != nil && !slow && !errors.Is(g.stopped, errStuck) {
		return nil, g.stopped
	}
	g.scan()
	r, c := g.d.Record(0, nil, false), g.requests
	if g.tasks == nil {
		if err := g.addLeases(r); err != nil {
			return nil, err
		}
	}
	r.Requests = slices.DeleteFunc(r.Requests, func(q wire.Request) bool { return !c.isLockRequest(q) && q.Fault == "" })
	r.Scenario.Probe = new(g.probe)
	r.Outcome.StandbyTookLock = standbyTookLock(r)
	p := Params(r.Scenario)
	p.End, p.Stalls = r.Params.End, r.Params.Stalls
	r.Params, r.Counters.Wall = p, p.End
	worked := func(r *replica) bool { return r.status().progress > 0 }
	switch {
	case slow:
		if !slices.ContainsFunc(g.replicas, worked) {
			r.History = nil // there is nothing to check
		}
		r.History = append(r.History, history.Event{At: int64(p.End), Op: history.OpSkip, Phase: history.Info, Detail: errSlowStart.Error()})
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

// addLeases completes the history of an application with a leader by what its requests say about work and leases.
func (g *group) addLeases(r *executor.Result) error {
	c := g.requests
	r.History = c.withoutFalseWork(r.History, r.Requests)
	steady := r.Counters.Stalled < limits.LongStall(g.lease) // or a leader may have been replaced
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
	if w := &g.probe.Profile.Work; w.Job && c.failsIfHeldLater(r.History, r.Requests, w.Startup.D()) {
		w.FailsIfHeld = true
	}
	c.addDelays(r.History, r.Requests)
	r.AddEvents(c.leaseEvents(r.History, r.Requests))
	return nil
}

// Params returns the parameters of the probe of s, apart from those that depend on its run. Its ttl is the lease that the
// program's requests state, or else the one that is declared. Without either it only sets the pace: it is the longer of
// the ttl of s and the time of a takeover, and the contract declares no lease.
func Params(s scenario.Scenario) history.Params {
	m := s.Probe.Profile
	ttl, contract := max(s.TTL, m.Takeover), history.Contract{}
	if a := s.Application; a != nil && a.Task != "" { // a redelivery may take much longer than a lease
		ttl, contract.Delivery = s.TTL, cmp.Or(a.Delivery, history.AtLeastOnce)
	}
	switch {
	case m.Deadline:
		ttl, contract.Lease = m.Lease, history.Renewed
	case s.Application != nil && s.Application.TTL > 0:
		ttl, contract.Lease = s.Application.TTL, history.Renewed
	}
	return history.Params{TTL: ttl.D(), Contract: contract, Clients: script.Roles, Profile: &m, Strict: s.Probe.Strict, RequestTimeout: ttl.D()}
}
