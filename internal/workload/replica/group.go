package replica

// This file has the building blocks of the scripts in steps.go and task_steps.go: ways to start and
// kill replicas, to inject faults, and to wait until replicas have done something.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// A group is the replicas of one probe, together with the state of the script that directs them.
//
// The methods that make up a script return no errors. When a method cannot go on, it calls stop. From
// then on, waits return at once and no fault is injected, so the script quickly runs to its end,
// where record reports the reason.
type group struct {
	journal
	site
	// requests decides which requests are work, and which are the lock's.
	requests *classifier
	// probe is the probe that is being played. The first run fills in its Profile.
	probe script.Probe
	// lease is the length of the program's lease, or a substitute if the length is unknown; see
	// Params. Many waits of a script are derived from it.
	lease time.Duration
	// replicas has the replicas by their client numbers, such as script.Victim.
	replicas []*replica
	// started tells the Limiter that the replicas have started, so that another probe may start. It
	// may be called more than once.
	started func()
	// command is the process of the set-up command or the load whose output is shown in set-up
	// errors. It is nil if there is no output to show.
	command atomic.Pointer[live.Process]
	// load is the state of the user's --load command.
	load load
	// scanned is the ID of the last request that scan has read from the log.
	scanned wire.ID
	// awaited has the requests that scan has read, but whose outcome is not known yet.
	awaited []wire.ID
	// fired reports whether the probe's fault has begun. A fault at a request begins only when the
	// replica sends that request, which may be never.
	fired atomic.Bool
	// stopped is the reason why the script has stopped early, or nil.
	stopped error
}

// After these two reasons to stop a script, the probe still has a result. Any other reason makes Play
// return an error.
var (
	// errStuck means that no replica worked in time. The checker decides whether that is a violation.
	errStuck = errors.New("nobody works")
	// errSlowStart means that a replica did not start in the time that the profile allows, usually
	// because the host is busy. The history then says that the rest of the probe was skipped.
	errSlowStart = errors.New("a replica took much longer to start than it did at first")
)

// stop stops the script for the given reason. It does nothing if why is nil, or if the script has
// stopped already.
func (g *group) stop(why error) { g.stopped = cmp.Or(g.stopped, why) }

// failure returns a set-up error whose message ends with the last output of r and of the load, to
// help the user find the mistake.
func (g *group) failure(r *replica, format string, args ...any) error {
	return setupError("%s%s%s", fmt.Sprintf(format, args...),
		lastOutput("program", r.process.Load()), lastOutput("command", g.command.Load()))
}

// measures reports whether this is the application's first run, which has no profile yet and measures
// one.
func (g *group) measures() bool { return g.probe.Profile.Work == history.Work{} }

// until waits until done returns true, for at most limit, and reports whether it did. Time in which
// the host stalls does not count towards the limit. Before each call of done, until scans the new
// requests, so that done sees the current state of the replicas. If the script has stopped, until
// returns false at once.
func (g *group) until(limit time.Duration, done func() bool) bool {
	return g.stopped == nil && g.d.Await(limit, func() bool {
		g.scan()
		return done()
	})
}

// wait sleeps for t, or until the script stops, and scans the new requests meanwhile. Unlike the
// limit of until, t is not extended when the host stalls.
func (g *group) wait(t time.Duration) {
	g.d.Until(t, func() bool {
		g.scan()
		return g.stopped != nil
	})
}

// scan brings the replicas' states and the history up to date with the proxies' log of requests.
// Whether a request is work depends on its reply, so a request stays in g.awaited until its outcome
// is known. A unit of work is nevertheless dated from when its request was sent.
func (g *group) scan() {
	log := g.d.World().Requests()
	// Read the requests that were sent since the last scan.
	for log != nil && g.scanned < log.Last() {
		g.scanned++
		q := log.Get(g.scanned)
		if !q.Background {
			g.awaited = append(g.awaited, g.scanned)
		}
		if g.requests.isLockRequest(q) {
			g.mu.Lock()
			g.replicas[q.Client].state.asked = q.Sent
			g.mu.Unlock()
		}
	}
	// Record the requests whose outcome is now known, and remove them from g.awaited.
	g.awaited = slices.DeleteFunc(g.awaited, func(id wire.ID) bool {
		q := log.Get(id)
		uncommitted := q.Outcome() == wire.Applied && q.TookEffect() == 0
		switch {
		case q.Outcome() == wire.Unknown, uncommitted && g.tasks != nil:
			// Keep waiting. The event of a task also waits for its transaction to commit, because the
			// task log cannot take an event back. A unit of work need not wait, because
			// withoutFalseWork removes the unit after a rollback.
			return false
		case !g.requests.isWork(q):
		case g.tasks != nil:
			g.noteTaskRequest(q)
		default:
			g.replicas[q.Client].note(history.Event{
				At:     int64(q.Sent),
				Op:     history.OpWork,
				Phase:  history.Info,
				Detail: q.Text + arrow + q.Reply,
			})
		}
		return true
	})
}

// progressed returns a condition for until. The condition is true once any of the given replicas has
// worked after the call of progressed.
func (g *group) progressed(replicas ...*replica) func() bool {
	since := g.d.Now()
	return func() bool {
		return slices.ContainsFunc(replicas, func(r *replica) bool { return r.status().progress > since })
	}
}

// awaitWork waits until any of the given replicas works. If none does, awaitWork stops the script,
// but only after it has waited longer than the checker allows, so that the history shows the
// violation.
func (g *group) awaitWork(replicas ...*replica) {
	if !g.until(timing.Beyond(g.workLimit()), g.progressed(replicas...)) {
		g.stop(errStuck)
	}
}

// workLimit returns how long the checker lets it take until some replica works, once no fault is in
// the way.
func (g *group) workLimit() time.Duration { return limits.WorkLimit(g.probe.Profile, g.lease) }

// takeoverLimit returns how long a standby may need to take over and do its first unit of work, or
// the leader may need to notice a fault at its next renewal, whichever is longer.
func (g *group) takeoverLimit() time.Duration {
	m := g.probe.Profile
	return max(limits.NewTiming(m, g.lease).Expiry, m.RenewEvery.D()) + m.Work.Startup.D() + m.Work.Every.D()
}

const (
	// firstStartLimit is how long the first run waits for the program to start or to work. It is
	// generous because nothing has been measured yet.
	firstStartLimit = time.Minute
	// firstUnits is how many units of work show that a service really works. One unit is not enough,
	// because an error message may match the pattern of work by accident.
	firstUnits = 3
)

// startLimit returns how long a replica may need from its start until it works or asks for the lock.
func (g *group) startLimit() time.Duration {
	if g.measures() {
		return max(firstStartLimit, timing.FirstStart(g.lease))
	}
	return g.workLimit()
}

// The messages of the set-up errors that are detected in more than one place.
const (
	// bypassed is the message for a replica that works although it has not reached the server through
	// its proxy.
	bypassed = "the program takes no lock, or gets its lock without its proxy, where no fault reaches it; " +
		"pass it {address}, {url} or {kubeconfig}" + reduced
	// neverAsks is the message for a second replica that neither works nor sends any of the lock's
	// requests.
	neverAsks = "the second replica never asks the server for the lock; if the replicas collide on a port or a file, " +
		"give each its own with {free-port} and {dir}, and if the lock is a file, use --backend none"
)

// lead starts r as the first replica, and waits until it works and so is the leader. If r does not
// get that far, lead stops the script with the likely reason.
func (g *group) lead(r *replica) {
	// After this many exits without work, the program is taken to be unable to start. A single exit
	// may be bad luck.
	const exits = 3
	job := g.probe.Profile.Work.Job
	limit := g.startLimit()
	attempts := func(id wire.ID) bool { return g.requests.attempts(g.d.World().Requests().Get(id)) }
	works := func() bool {
		s := r.status()
		if job {
			// The fault must hit the job while it works, and a short job may be over after a few
			// units, or even when its first request for work is answered. So a request that still
			// awaits its reply is enough.
			return s.units > 0 || slices.ContainsFunc(g.awaited, attempts)
		}
		// In the first run a job is not yet known to be a job, and may exit after fewer units.
		return s.units >= firstUnits || s.units > 0 && s.exits > 0
	}
	r.start()
	g.until(limit, func() bool { return works() || r.status().exits >= exits })
	switch {
	case works() && r.unconnected():
		g.stop(g.failure(r, bypassed))
	case works():
	case r.status().exits >= exits:
		g.stop(g.failure(r, "the program exits before it works; "+
			"it must stay in the foreground, and --work must match what it prints"+reduced))
	case !g.measures():
		// The same command worked in the first run, so the set-up is not to blame.
		g.stop(errSlowStart)
	case r.unconnected():
		g.stop(g.failure(r, "the program has not connected to its server within %s; "+
			"pass it {address}, {url} or {kubeconfig}"+reduced, limit))
	default:
		g.stop(g.failure(r, "the program has not worked %d times within %s; "+
			"check --work, or give it something to do with --load"+reduced, firstUnits, limit))
	}
}

// standBy starts the given replicas as standbys, and waits until they could take over: each has asked
// for the lock, and has run for as long as the profile says that a standby needs to get ready.
//
// For a job, standBy does not wait, because the leader would finish its work before the fault is
// injected. The standbys of a job therefore start at about the same time as the fault.
func (g *group) standBy(replicas ...*replica) {
	for _, r := range replicas {
		r.start()
	}
	if g.probe.Profile.Work.Job {
		g.started()
		return
	}
	g.awaitAsking(g.startLimit()+g.probe.Profile.Work.Ready.D(), replicas)
	g.awaitReady(replicas...)
	// An attempt to get the lock may take several requests, so let the first attempts finish.
	g.wait(timing.RestOfAttempt(g.lease))
}

// awaitAsking waits until each of the replicas has asked for the lock, worked or exited, for at most
// limit each. It stops the script if a replica does none of these. The costly part of the probe's
// start is then over, so awaitAsking lets the Limiter admit another probe.
func (g *group) awaitAsking(limit time.Duration, replicas []*replica) {
	for _, r := range replicas {
		asked := g.until(limit, func() bool {
			s := r.status()
			return s.asked > 0 || s.units+s.exits > 0
		})
		if !asked && g.measures() {
			g.stop(g.failure(r, neverAsks))
		} else if !asked {
			g.stop(errSlowStart)
		}
	}
	g.started()
}

// awaitReady waits until the latest process of each replica has run for as long as a standby needs to
// be able to take over (history.Work.Ready).
func (g *group) awaitReady(replicas ...*replica) {
	for _, r := range replicas {
		g.wait(r.status().started + g.probe.Profile.Work.Ready.D() - g.d.Now())
	}
}

// startHeld starts the given replicas, and holds back their requests until all of them have connected
// and ready returns true. The requests then reach the server at the same moment, however long each
// process took to start.
//
// The hold is injected into the world directly, so that the history does not show it as a fault. It
// only lines the replicas up, and a fault in the history would excuse their failures.
func (g *group) startHeld(ready func() bool, replicas ...*replica) {
	for _, r := range replicas {
		if g.d.HasServer() || g.d.TracesFiles() {
			release, err := g.d.World().Inject(fault.Fault{Effect: fault.Hold, Target: r.index}, nil)
			if err != nil {
				g.stop(err)
				return
			}
			defer func() { g.stop(release()) }()
		}
		r.start()
	}
	// A replica is missing if it has not exited, and has not yet connected to its proxy or, for a
	// lock in files, made its first file call. The wait for a file call has a shorter limit, because
	// a program need not make any.
	firstCall := g.d.Timer(timing.Start(g.probe.Profile.Work.Startup.D(), g.lease))
	missing := func(r *replica) bool {
		noCall := g.d.TracesFiles() && firstCall() > 0 && len(g.d.Requests(r.index, 0)) == 0
		return (noCall || r.unconnected()) && r.status().exits == 0
	}
	// Poll, because a new connection does not wake up g.until.
	for left := g.d.Timer(g.startLimit()); left() > 0 && g.d.Sleep(20*time.Millisecond); {
		g.scan()
		if ready() && !slices.ContainsFunc(replicas, missing) {
			break
		}
	}
	g.started()
}

// inject injects f, and returns a function that ends the fault. fired, if not nil, is called when the
// fault begins; see executor.Driver.Inject. An error in injecting or ending the fault stops the
// script. If the script has stopped already, inject does nothing.
func (g *group) inject(f fault.Fault, fired func()) (end func()) {
	if g.stopped != nil {
		return func() {}
	}
	heal, err := g.d.Inject(f, fired)
	if err != nil {
		g.stop(err)
		return func() {}
	}
	return func() { g.stop(heal()) }
}

// kill crashes the process of r, if it has one, and keeps r down until r.start is called. The history
// shows the crash as a fault.
func (g *group) kill(r *replica) {
	r.wanted.Store(false)
	if r.runs() {
		g.inject(fault.Fault{Effect: fault.Crash, Target: r.index}, nil)()
	}
}
