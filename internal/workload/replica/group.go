package replica

// This file has the building blocks of a script: ways to start and kill replicas, to inject faults,
// and to wait until replicas have done something.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A Group is the replicas of one probe, together with the state of the script that directs them.
//
// The methods that make up a script return no errors. When a method cannot go on, it calls Stop. From
// then on, Until and Wait return at once and no fault is injected, so the script quickly runs to its
// end, where Play reports the reason.
//
// Only the script's goroutine may wait, inject faults or stop the script.
type Group struct {
	journal
	site
	// paramsOf is the workload's function that returns the checker's parameters for a scenario.
	paramsOf func(scenario.Scenario) history.Params
	// probe is the probe that is being played. The application's first run fills in its Profile;
	// see Measures.
	probe script.Probe
	// lease is the length of the application's lease. If that is unknown, it is a substitute that the
	// workload has chosen; see the function Params. Many waits of a script are derived from it.
	lease time.Duration
	// replicas has the replicas by their client numbers, such as script.Victim.
	replicas []*Replica
	// commandProcess is the process of the set-up command while that runs. Later it is a process of the
	// load, which may have exited; see the shell method. It is nil before either has started, and
	// between the two. If the probe ends with a set-up error, the error's message includes the last
	// output of this process.
	commandProcess atomic.Pointer[live.Process]
	// The replicas' proxies write all requests to one log, which the scan method reads in order.
	// lastScanned is the ID of the last request that it has read.
	lastScanned wire.ID
	// pendingRequests has the requests that have been read from that log, but are not yet recorded in
	// the history. Either their outcome is still unknown, or the workload has asked to see them again
	// later (see Hooks.Request).
	pendingRequests []wire.ID
	// fired reports whether the probe's fault has begun. A fault that is aimed at a request begins
	// only when the replica sends that request, which may be never.
	fired atomic.Bool
	// stopped is the reason why the script has stopped early, or nil.
	stopped error
}

// These are two of the reasons for which a script may stop; see Stop. After either, the probe still
// has a result. Any other reason makes Play return an error.
var (
	// ErrStuck means that no replica worked in time. The checker decides whether that is a violation.
	ErrStuck = errors.New("nobody works")
	// ErrSlowStart means that a replica did not start in the time that the profile allows, usually
	// because the host is busy. The history then says that the rest of the probe was skipped.
	ErrSlowStart = errors.New("a replica took much longer to start than it did at first")
)

// Probe returns the probe that is being played. In the first run, the workload stores its
// measurements in the probe's Profile, and Play returns them in the result.
func (g *Group) Probe() *script.Probe { return &g.probe }

// Secrets returns the redactor that masks the application's secrets.
func (g *Group) Secrets() *redact.Redactor { return g.secrets }

// Driver returns the executor's driver, which keeps the probe's clock and history. It is nil until
// Play has started the server, so only the functions in Hooks may use it.
func (g *Group) Driver() *executor.Driver { return g.d }

// Now returns the time since the start of the probe.
func (g *Group) Now() time.Duration { return g.d.Now() }

// Replicas returns the replicas by their client numbers, such as script.Victim. The caller must not
// modify the slice.
func (g *Group) Replicas() []*Replica { return g.replicas }

// Lock keeps the replicas from recording events until Unlock is called. Hooks.Event runs under the
// same mutex. A workload can therefore use Lock to guard the data that its Hooks.Event updates, and
// to read that data and the replicas' states at the same instant.
func (g *Group) Lock() { g.mu.Lock() }

// Unlock undoes Lock.
func (g *Group) Unlock() { g.mu.Unlock() }

// Fired reports whether the probe's fault has begun; see Arm.
func (g *Group) Fired() bool { return g.fired.Load() }

// SetFired overrides what Fired reports. For example, a script that calls Arm several times calls
// SetFired(false) before each call, so that Fired does not report an earlier fault.
func (g *Group) SetFired(fired bool) { g.fired.Store(fired) }

// Stopped returns the reason why the script has stopped early, or nil.
func (g *Group) Stopped() error { return g.stopped }

// Stop stops the script for the given reason. It does nothing if why is nil, or if the script has
// stopped already.
func (g *Group) Stop(why error) { g.stopped = cmp.Or(g.stopped, why) }

// Failure returns a set-up error whose message ends with the last output of r and of the load, to
// help the user find the mistake. If a process of r has failed, the output is that one's.
func (g *Group) Failure(r *Replica, format string, args ...any) error {
	var hint string
	if log := g.d.World().Requests(); log != nil {
		if why := whyUnreadable(log.Since(0)); why != "" {
			hint = "; its requests cannot all be seen, because " + why
		}
	}
	return setupError("%s%s%s%s", fmt.Sprintf(format, args...), hint,
		lastOutput("program", cmp.Or(r.failed.Load(), r.process.Load())), lastOutput("command", g.commandProcess.Load()))
}

// Measures reports whether this is the application's first run, which has no profile yet and must
// measure the profile.
func (g *Group) Measures() bool { return g.probe.Profile.Work == history.Work{} }

// Until waits until the done function returns true, and reports whether that happened within the
// time limit. Time in which the host stalls does not count towards the limit. Before each test, Until
// reads the new requests from the proxies' log, so that the function sees the current state of the
// replicas. If the script has stopped, Until returns false at once.
func (g *Group) Until(limit time.Duration, done func() bool) bool {
	return g.stopped == nil && g.d.Await(limit, func() bool {
		g.scan()
		return done()
	})
}

// Wait sleeps for the duration t, or until the script stops, and reads the new requests from the
// proxies' log meanwhile. Unlike the limit of Until, t is not extended when the host stalls.
func (g *Group) Wait(t time.Duration) { g.WaitFor(t, func() bool { return false }) }

// WaitFor is like Wait, but returns early once done() is true.
func (g *Group) WaitFor(t time.Duration, done func() bool) {
	g.d.Until(t, func() bool {
		g.scan()
		return g.stopped != nil || done()
	})
}

// scan brings the replicas' states and the history up to date with the proxies' log of requests.
// Whether a request is work depends on its reply, so a request stays in g.pendingRequests until its
// outcome is known.
func (g *Group) scan() {
	log := g.d.World().Requests()
	// Read the requests that were sent since the last scan.
	for log != nil && g.lastScanned < log.Last() {
		g.lastScanned++
		q := log.Get(g.lastScanned)
		if !q.Background {
			g.pendingRequests = append(g.pendingRequests, g.lastScanned)
		}
		if g.hooks.Classifier.IsLockRequest(q) || q.Pushed {
			g.mu.Lock()
			g.replicas[q.Client].state.Asked = q.Sent
			g.mu.Unlock()
		}
	}
	// Record the requests whose outcome is now known, and remove them from g.pendingRequests.
	g.pendingRequests = slices.DeleteFunc(g.pendingRequests, func(id wire.ID) bool {
		q := log.Get(id)
		return q.Outcome() != wire.Unknown && g.hooks.Request(q)
	})
}

// AttemptsWork reports whether any replica has sent a request that is meant as work (see
// Classifier.Attempts), and that is not yet recorded, for example because it has no reply yet.
// AttemptsWork knows only the requests that have been read from the proxies' log so far. Until and
// Wait read that log.
func (g *Group) AttemptsWork() bool {
	return slices.ContainsFunc(g.pendingRequests, func(id wire.ID) bool {
		return g.hooks.Classifier.Attempts(g.d.World().Requests().Get(id))
	})
}

// Progressed returns a condition for Until. The condition is true once any of the given replicas has
// worked after the call of Progressed.
func (g *Group) Progressed(replicas ...*Replica) func() bool {
	since := g.d.Now()
	return func() bool {
		return slices.ContainsFunc(replicas, func(r *Replica) bool { return r.Status().Progress > since })
	}
}

// WorkLimit returns how long the checker allows until some replica works. Time in which a fault keeps
// the replicas from working does not count: the limit begins when that fault ends.
func (g *Group) WorkLimit() time.Duration { return limits.WorkLimit(g.probe.Profile, g.lease) }

const (
	// FirstStartLimit is how long the first run waits for the application to start or to work. It is
	// generous because nothing has been measured yet.
	FirstStartLimit = time.Minute
	// FirstUnits is how many units of work show that a service really works. One unit is not enough,
	// because an error message may match the pattern of work by accident.
	FirstUnits = 3
)

// StartLimit returns how long a replica may need from its start until it works or asks for the lock.
func (g *Group) StartLimit() time.Duration {
	if g.Measures() {
		return max(FirstStartLimit, timing.FirstStart(g.lease))
	}
	return g.WorkLimit()
}

// These messages belong to set-up errors that are detected in more than one place.
const (
	// BypassedMessage is the message for a replica that works although it has not reached the server
	// through its proxy.
	BypassedMessage = "the program takes no lock, or gets its lock without its proxy, where no fault reaches it; " +
		"pass it {address}, {url} or {kubeconfig}" + EnvironmentNote
	// NeverAsksMessage is the message for a second replica that neither works nor sends any of the lock's
	// requests.
	NeverAsksMessage = "the second replica never asks the server for the lock; if the replicas collide on a port or a file, " +
		"give each its own with {free-port} and {dir}, and if the lock is a file, use --backend none"
)

// AwaitAsking waits until each of the replicas has asked for the lock, worked or exited. It stops
// the script if a replica does none of these within the time limit, which applies to each replica
// separately. The reason is a set-up error in the first run, and ErrSlowStart in later runs.
func (g *Group) AwaitAsking(limit time.Duration, replicas []*Replica) {
	for _, r := range replicas {
		asked := g.Until(limit, func() bool {
			s := r.Status()
			return s.Asked > 0 || s.Units+s.Exits > 0
		})
		if !asked && g.Measures() {
			g.Stop(g.Failure(r, NeverAsksMessage))
		} else if !asked {
			g.Stop(ErrSlowStart)
		}
	}
}

// StartHeld starts the given replicas so that their first requests reach the server at the same
// moment, however long each process takes to start. It holds back the requests until every replica
// has connected or exited, and the ready function returns true. It waits no longer than
// StartLimit.
func (g *Group) StartHeld(ready func() bool, replicas ...*Replica) {
	for _, r := range replicas {
		defer g.Hold(r)()
	}
	// If the lock is kept in files, there is no proxy to connect to. So wait instead for each
	// replica's first system call on a file in the shared directory. Such a call may never come, so
	// wait for it only until this timer runs out. firstCall returns the time that is left.
	firstCall := g.d.Timer(timing.Start(g.probe.Profile.Work.Startup.D(), g.lease))
	// A replica is missing until it has connected or has exited. With a lock in files, the first system
	// call counts as connecting.
	missing := func(r *Replica) bool {
		noCall := g.d.TracesFiles() && firstCall() > 0 && len(g.d.Requests(r.index, 0)) == 0
		return (noCall || r.Unconnected()) && r.Status().Exits == 0
	}
	// Poll, and do not use g.Until. That method tests its condition again when a request is sent or a
	// replica records an event, so it would not notice a replica that has merely connected.
	for left := g.d.Timer(g.StartLimit()); left() > 0 && g.d.Sleep(20*time.Millisecond); {
		g.scan()
		if ready() && !slices.ContainsFunc(replicas, missing) {
			break
		}
	}
}

// Hold starts r, and holds back its requests until release is called.
//
// The requests are held back by a fault, which must not appear in the history. The checker would
// take it as an excuse, and might not report a failure that follows. So Hold does not use
// g.Inject, which records a fault, but injects the fault directly into the executor's world.
func (g *Group) Hold(r *Replica) (release func()) {
	defer g.Restart(r)
	if !g.d.HasServer() && !g.d.TracesFiles() {
		return func() {}
	}
	end, err := g.d.World().Inject(fault.Fault{Effect: fault.Hold, Target: r.index}, nil)
	if err != nil {
		g.Stop(err)
		return func() {}
	}
	return func() { g.Stop(end()) }
}

// Inject injects f, and returns a function that ends the fault. onFire, if not nil, is
// called when the fault begins; see executor.Driver.Inject. An error in injecting or ending the fault
// stops the script. If the script has stopped already, Inject does nothing.
func (g *Group) Inject(f fault.Fault, onFire func()) (end func()) {
	if g.stopped != nil {
		return func() {}
	}
	heal, err := g.d.Inject(f, onFire)
	if err != nil {
		g.Stop(err)
		return func() {}
	}
	return func() { g.Stop(heal()) }
}

// Kill crashes the process of r, if it has one, and keeps r down until r.Start is called. The history
// shows the crash as a fault.
func (g *Group) Kill(r *Replica) {
	r.wanted.Store(false)
	if r.Runs() {
		g.Inject(fault.Fault{Effect: fault.Crash, Target: r.index}, nil)()
	}
}

// Restart starts r again after a fault or a kill, unless the script has stopped. It has no effect on
// a replica that is still running.
func (g *Group) Restart(r *Replica) {
	if g.stopped == nil {
		r.Start()
	}
}

// Arm is like Inject, but also makes Fired report true once f has begun. A script uses it for the
// fault that the probe is meant to test. A fault that is aimed at a request begins only when that
// request is sent, which may be after Arm has returned.
func (g *Group) Arm(f fault.Fault) (end func()) {
	return g.Inject(f, func() {
		g.fired.Store(true)
		g.d.Notify()
	})
}

// WaitBySeed waits for a fraction of the given duration. The fraction depends on the scenario's seed,
// so that repetitions of a probe inject their fault at different moments. With the seed 0 it does not
// wait.
func (g *Group) WaitBySeed(period time.Duration) {
	// The fraction is seed*goldenRatio, modulo 1. The seeds 1, 2, 3 and 4 give about 0.62, 0.24, 0.85
	// and 0.47. With this factor, consecutive seeds cover the duration evenly.
	const goldenRatio = 0.618
	g.Wait(time.Duration(float64(g.scenario.Seed)*goldenRatio*float64(period)) % period)
}

// Params returns the checker's parameters for the probe. They are computed anew on each call, because
// the first run changes the profile as it goes.
func (g *Group) Params() *history.Params {
	s := g.scenario
	s.Probe = &g.probe
	return new(g.paramsOf(s))
}

// Skip records in the history that the probe could not test what it was meant to, and why. The probe
// then does not count as a pass.
func (g *Group) Skip(why string) {
	g.d.Note(history.Event{Op: history.OpSkip, Phase: history.Info, Detail: why})
}
