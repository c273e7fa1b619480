package replica

// This file runs one probe from beginning to end. It has the executor open a server and create the
// replicas, runs the set-up command, the load and the probe's script, and completes the result.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Hooks are the parts of a probe that depend on the kind of application. A workload supplies them to
// [Group.Play]. The fields are required unless they are said to be optional.
type Hooks struct {
	// Classifier decides which requests are the lock's. The probe's result keeps those requests,
	// and State.Asked has the time at which a replica last sent one.
	Classifier *Classifier
	// ClassOf returns the class of a request. The proxies call it, because a fault may be aimed at
	// the requests of one class.
	ClassOf func(wire.Request) fault.Class
	// Script starts the replicas and injects the fault. It is called once the set-up command has
	// succeeded, and the load runs until Script returns.
	Script func()

	// Line is called for each line that a process of r prints, on the goroutine that reads the output
	// of that process. It returns history.OpWork if the line is a unit of work, and history.OpOutput if
	// it is not. If "record" is true, the line is passed to Replica.Note as an event of that type,
	// unless it is blank. A hook that has already added its own event for the line returns false for
	// "record".
	Line func(r *Replica, line string) (op history.Op, record bool)
	// Request records in the history what a request means. The hook is called on the script's
	// goroutine for each request whose outcome is known, except those that only maintain a
	// connection. If the hook returns false, it is called again later for the same request.
	Request func(wire.Request) (done bool)
	// Event is optional. It is called for each event that a replica records, with the group locked;
	// see Group.Lock.
	Event func(history.Event)

	// Variables is optional. It has further environment variables for all commands, as NAME=VALUE with
	// placeholders.
	Variables []string

	// LoadLine is optional. It is called for each line that the load prints.
	LoadLine func(line string)
	// LoadMustWait is optional. It is polled, and the load is suspended while it returns true.
	LoadMustWait func() bool

	// Complete is optional. It is called with the probe's result after the script has ended. At that
	// point the result has all logged requests; Play later drops most that are not the lock's.
	// Complete may change the history and the probe's profile. If it returns an error, so does Play.
	Complete func(*executor.Result) error
	// Assess looks for reasons, known only to the workload, why the probe did not test what it was
	// meant to. It records any such reason in the result's status or history. Assess is not called
	// if a replica started too slowly or the fault did not fire.
	Assess func(*executor.Result)
}

// Play runs the group's probe on an empty server, and returns the result, which the caller must still
// pass to the checker. Play's errors are those of executor.Lab.Run, and include set-up errors. With an
// error, the result has what happened until then, or is nil. A group can be played only once.
//
// The result also says if the probe did not test what it was meant to, for example because its
// fault did not fire; see Group.record.
func (g *Group) Play(ctx context.Context, backends []backend.Kind, hooks Hooks) (r *executor.Result, err error) {
	s := g.scenario
	g.hooks = hooks
	g.variables = hooks.Variables
	dir, err := tempdir.New("replicas")
	if err != nil {
		return nil, err
	}
	g.dir = dir.Path()
	lab := &executor.Lab{Backends: backends}
	err = lab.Run(ctx, executor.RunSpec{
		Subject:  subjects.Subject{Spec: subject.Spec{Name: s.Subject, RealServer: true}, Application: g.app},
		Scenario: s,
		Fault:    s.Probe.Fault,
		Boot:     g.boot,
		Classify: hooks.ClassOf,
		Cold:     true,
		Play: func(d *executor.Driver) (err error) {
			g.d = d
			r, err = g.generate()
			return err
		},
	})
	// To give a replica a wrong clock, its process is traced, and some applications do not run that way,
	// such as one that is started with sudo. The failure looks like a set-up error. But the user's
	// command cannot be to blame, because it has worked in the first run, without a tracer. So report
	// that the probe is unsupported.
	traced := s.Probe.Fault.Impact() == fault.Skews && !faketime.Skipping() // which traces every run
	if traced && errors.Is(err, executor.ErrSetup) {
		err = faketime.Unsupportedf("the program does not run under a tracer")
	}
	return r, errors.Join(err, lab.Close(), dir.Remove())
}

// NewGroup returns the group for the probe of s, or a set-up error if the backend is simulated. The
// group has no replicas and no driver until it is played.
//
// The params argument is the workload's function that returns the checker's parameters for a
// scenario; see [Params].
func NewGroup(app *subjects.Application, s scenario.Scenario, params func(scenario.Scenario) history.Params) (*Group, error) {
	if scenario.Simulated(s.Backend) {
		return nil, setupError("an application needs a real server; select one with --backend")
	}
	g := &Group{
		probe:    *s.Probe,
		paramsOf: params,
		lease:    params(s).TTL,
		app:      app, scenario: s, lock: fmt.Sprintf("lock-%09d", rand.IntN(1e9)),
	}
	g.secrets = secretsOf(app)
	return g, nil
}

// boot creates a replica, without starting the application. The parameter m is what the executor
// provides to one client, such as a proxy and a way to start processes. The executor calls boot once
// for each client, in the order of their numbers, so g.replicas is indexed by client number.
func (g *Group) boot(m world.Machine) (_ world.Client, err error) {
	r := &Replica{
		journal: &g.journal,
		index:   m.Env().Client,
		host:    m.(world.Host),
		command: g.app.Command,
		delay:   RestartDelay,
		wake:    make(chan struct{}, 1),
	}
	if g.probe.Profile.Work.Job {
		r.delay = repeatDelay
	}
	if g.probe.Profile.Work.Tasks.Finite() {
		r.backoff = repeatDelay
	}
	g.replicas = append(g.replicas, r)
	g.direct = r.host.Direct()
	r.env, err = g.newEnvironment(r.Name(), m.Env().Server)
	return r, err
}

// generate runs the set-up command, plays the probe's script while the load runs, and returns the
// result. The executor calls it once the server is up and the replicas have been created.
func (g *Group) generate() (*executor.Result, error) {
	// The set-up command and the load reach the server without a proxy, so that the replicas' faults
	// do not hit them and their requests are not logged.
	env, err := g.newEnvironment("load", g.direct)
	if err := cmp.Or(g.d.Err(), err); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(g.d.Context(), 10*FirstStartLimit)
	defer cancel()
	if err := g.shell(ctx, env, g.app.Setup, func(string) {}); err != nil {
		return nil, setupError("the set-up command failed: %v%s%s", err, EnvironmentNote, lastOutput("command", g.commandProcess.Load()))
	}
	g.commandProcess.Store(nil)
	// On return, stop the load, and then wait for its goroutine.
	loading, stopLoad := context.WithCancel(g.d.Context())
	defer g.d.Go(func() { g.runLoad(loading, env) })()
	defer stopLoad()
	defer g.watchPatterns()()
	g.hooks.Script()
	return g.record()
}

// shell runs line, which is the set-up command or the load, with "sh -c", and calls onLine for each
// line of its output. It waits until the command exits, and kills the command if ctx ends first. It
// returns nil if the exit status is 0, or if line is empty.
func (g *Group) shell(ctx context.Context, env *environment, line string, onLine func(string)) error {
	if line == "" {
		return nil
	}
	command, variables := env.command("sh", "-c", line)
	p, err := live.StartProgram(command, variables, onLine)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, p.Kill)()
	// A set-up error shows the last output of the process in g.commandProcess. The load is run again and
	// again, so an earlier process may be there. Replace it only once p has exited. For example, if
	// the load always fails, the earlier process has printed why, while p may have printed nothing
	// yet.
	g.commandProcess.CompareAndSwap(nil, p)
	g.throttle(p) // returns when p has exited
	g.commandProcess.Store(p)
	return p.Result()
}

// record returns the result of the probe after its script has ended. If the script was stopped by
// an error other than ErrSlowStart or ErrStuck, record returns that error instead. Of the logged
// requests, the result keeps only the lock's requests, the messages that the server pushed, and the
// requests that a fault has hit.
func (g *Group) record() (*executor.Result, error) {
	slow := errors.Is(g.stopped, ErrSlowStart)
	if g.stopped != nil && !slow && !errors.Is(g.stopped, ErrStuck) {
		return nil, g.stopped
	}
	g.scan()
	r := g.d.Record(0, nil, false)
	markTimeouts(r.History, r.Requests, g.lease)
	if g.hooks.Complete != nil {
		if err := g.hooks.Complete(r); err != nil {
			return nil, err
		}
	}
	for i, e := range r.History {
		if e.Op == history.OpExit && e.Phase == history.Fail {
			r.History[i].Held = e.Held || WithoutNumbers(e.Detail) == g.probe.Profile.Work.HeldError
		}
	}
	c := g.hooks.Classifier
	worked := slices.ContainsFunc(g.replicas, func(r *Replica) bool { return r.Status().Progress > 0 })
	unread := c.unreadWork(r.Requests, worked)
	// A story needs the reply by which a replica that connects again learns that its session has expired.
	failsAnew := wire.NewErrors(r.Requests, r.FirstFault())
	r.Requests = slices.DeleteFunc(r.Requests, func(q wire.Request) bool {
		return !c.IsLockRequest(q) && !q.Pushed && q.Fault == "" && (!q.Background || !failsAnew(&q))
	})
	r.Scenario.Probe = new(g.probe)
	// The executor has filled in r.Params, the parameters for the checker. Replace them by the
	// workload's. Keep only the time at which the run ended and the stalls, because those were
	// observed during the run.
	p := g.paramsOf(r.Scenario)
	p.End = r.Params.End
	p.Stalls = r.Params.Stalls
	p.Unreadable = unread
	r.Params = p
	r.Counters.Wall = p.End

	// If the probe did not test what it was meant to, say so, so that it does not count as a pass.
	switch {
	case slow:
		if !worked {
			r.History = nil // no replica has worked, so there is nothing to check
		}
		r.Skip(ErrSlowStart.Error())
	case g.probe.HasFault() && !g.fired.Load() && unread == "":
		r.Outcome.Status = executor.ProbeNotReached
	default:
		g.hooks.Assess(r)
	}
	return r, nil
}

// LearnHeldError stores in w how the contender first failed in the history h, in which it found the lock held.
func LearnHeldError(w *history.Work, h history.Events) {
	failed := func(e history.Event) bool {
		return e.Client == script.Contender && e.Op == history.OpExit && e.Phase == history.Fail
	}
	if i := slices.IndexFunc(h, failed); i >= 0 {
		w.FailsIfHeld, w.HeldError = true, WithoutNumbers(h[i].Detail)
	}
}

// markTimeouts looks in h for the processes that exited with an error. It sets TimedOut on such an
// exit if a request of that process got its reply late, or not at all. The checker needs that to
// tell whether a stall can explain the failure. An application's own timeout is unknown, and is
// assumed to be its lease. A reply is late if it took more than limits.RequestHeadroom of that
// time.
func markTimeouts(h history.Events, requests []wire.Request, lease time.Duration) {
	started := map[int]time.Duration{} // by client: when its latest process started
	for i, e := range h {
		if e.Op == history.OpStart {
			started[e.Client] = e.Time()
		}
		if e.Op != history.OpExit || e.Phase != history.Fail {
			continue
		}
		h[i].TimedOut = slices.ContainsFunc(requests, func(q wire.Request) bool {
			ofProcess := q.Client == e.Client && started[e.Client] <= q.Sent && q.Sent <= e.Time()
			late := q.Answered == 0 || q.Answered > min(e.Time(), q.Sent+limits.RequestHeadroom(lease))
			// Some requests that maintain a connection, such as a goodbye, need no reply.
			return ofProcess && late && !q.Background
		})
	}
}

// Params returns the parameters with which the history of the probe s.Probe is checked. It leaves
// out those that are known only after the run, such as the time of its end and its stalls. A
// workload calls Params with its own kind of run, in the function that it passes to NewGroup.
//
// The result's TTL is the ttl that the profile has from the application's requests, as in "SET lock id
// PX 5000", or else the one that the user declared with --ttl. Such a lease is assumed to be renewed,
// unless the user has declared its kind. If neither ttl is known, TTL is the ttl parameter, because a
// probe still needs some duration from which to derive its waits and time limits.
func Params(kind history.Kind, s scenario.Scenario, ttl history.Duration) history.Params {
	m := s.Probe.Profile
	contract := history.Contract{}
	if s.Application != nil {
		contract = s.Application.Contract()
	}
	var known history.Duration
	switch {
	case m.Deadline:
		known = m.Lease
	case s.Application != nil:
		known = s.Application.TTL
	}
	ttl = cmp.Or(known, ttl)
	var assumed history.Contract
	if known > 0 && contract.Lease == "" {
		contract.Lease, assumed.Lease = history.Renewed, history.Renewed
	}
	return history.Params{
		Kind:           kind,
		TTL:            ttl.D(),
		Contract:       contract,
		Assumed:        assumed,
		Clients:        script.Roles,
		Profile:        &m,
		Strict:         s.Probe.Strict,
		RequestTimeout: ttl.D(),
	}
}
