package replica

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

// A group is the replicas of one probe, as its generator sees them.
type group struct {
	journal
	site
	requests *classifier
	probe    script.Probe
	lease    time.Duration
	replicas []*replica
	started  func()                       // lets a further probe start
	command  atomic.Pointer[live.Process] // the set-up or load whose output an error shows
	load     load
	scanned  wire.ID
	awaited  []wire.ID // the requests that have no outcome yet
	fired    atomic.Bool
	// stopped, once set, says why the rest of the script is left out. All waits then return at once.
	stopped error
}

// The reasons to stop that leave a result.
var (
	errStuck     = errors.New("nobody works")
	errSlowStart = errors.New("a replica took much longer to start than it did at first")
)

func (g *group) stop(why error) { g.stopped = cmp.Or(g.stopped, why) }

// failure returns a set-up error with the last output of r, and that of the load.
func (g *group) failure(r *replica, format string, args ...any) error {
	return setupError("%s%s%s", fmt.Sprintf(format, args...), lastOutput("program", r.process.Load()), lastOutput("command", g.command.Load()))
}

// measures reports whether this is the first run, in which nothing is known about the program.
func (g *group) measures() bool { return g.probe.Profile.Work == history.Work{} }

// until is like Driver.Await, and keeps the state of the replicas up to date.
func (g *group) until(limit time.Duration, done func() bool) bool {
	return g.stopped == nil && g.d.Await(limit, func() bool {
		g.scan()
		return done()
	})
}

// wait lets time pass, whether or not the host stalls.
func (g *group) wait(t time.Duration) {
	g.d.Until(t, func() bool {
		g.scan()
		return g.stopped != nil
	})
}

// scan notes the new requests of the lock, and those that have turned out to be work. A unit begins when its request is sent.
func (g *group) scan() {
	log := g.d.World().Requests()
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
	g.awaited = slices.DeleteFunc(g.awaited, func(id wire.ID) bool {
		q := log.Get(id)
		uncommitted := q.Outcome() == wire.Applied && q.TookEffect() == 0
		switch {
		case q.Outcome() == wire.Unknown, uncommitted && g.tasks != nil:
			return false
		case !g.requests.isWork(q):
		case g.tasks != nil:
			g.noteTaskRequest(q)
		default:
			g.replicas[q.Client].note(history.Event{At: int64(q.Sent), Op: history.OpWork, Phase: history.Info, Detail: q.Text + arrow + q.Reply})
		}
		return true
	})
}

// progressed returns the condition that one of some replicas works from now on.
func (g *group) progressed(replicas ...*replica) func() bool {
	since := g.d.Now()
	return func() bool {
		return slices.ContainsFunc(replicas, func(r *replica) bool { return r.status().progress > since })
	}
}

// awaitWork waits until one of some replicas works, or the history shows that none does.
func (g *group) awaitWork(replicas ...*replica) {
	if !g.until(timing.Beyond(g.workLimit()), g.progressed(replicas...)) {
		g.stop(errStuck)
	}
}

func (g *group) workLimit() time.Duration { return limits.WorkLimit(g.probe.Profile, g.lease) }

// takeoverLimit returns how long a standby may need to take over, or the leader to notice a fault.
func (g *group) takeoverLimit() time.Duration {
	m := g.probe.Profile
	return max(limits.NewTiming(m, g.lease).Expiry, m.RenewEvery.D()) + m.Work.Startup.D() + m.Work.Every.D()
}

const (
	// firstStartLimit is how long a program may need to start, as long as nothing is known about it.
	firstStartLimit = time.Minute
	// firstUnits is how many units show that a service works. An error message may match the pattern once.
	firstUnits = 3
)

// startLimit returns how long a replica may need to begin its work, or to ask for the lock.
func (g *group) startLimit() time.Duration {
	if g.measures() {
		return max(firstStartLimit, timing.FirstStart(g.lease))
	}
	return g.workLimit()
}

// The set-up errors that can show in several places.
const (
	bypassed = "the program takes no lock, or gets its lock without its proxy, where no fault reaches it; " +
		"pass it {address}, {url} or {kubeconfig}" + reduced
	neverAsks = "the second replica never asks the server for the lock; if the replicas collide on a port or a file, " +
		"give each its own with {free-port} and {dir}, and if the lock is a file, use --backend none"
)

// lead starts a replica, and waits until it works. A job may have finished by its third unit, or by the reply to its first.
func (g *group) lead(r *replica) {
	const exits = 3 // in a row, to tell a program that cannot start from one that was unlucky
	job, limit := g.probe.Profile.Work.Job, g.startLimit()
	attempts := func(id wire.ID) bool { return g.requests.attempts(g.d.World().Requests().Get(id)) }
	works := func() bool {
		s := r.status()
		if job {
			return s.units > 0 || slices.ContainsFunc(g.awaited, attempts)
		}
		return s.units >= firstUnits || s.units > 0 && s.exits > 0
	}
	r.start()
	g.until(limit, func() bool { return works() || r.status().exits >= exits })
	switch {
	case works() && r.unconnected():
		g.stop(g.failure(r, bypassed))
	case works():
	case r.status().exits >= exits:
		g.stop(g.failure(r, "the program exits before it works; it must stay in the foreground, and --work must match what it prints"+reduced))
	case !g.measures():
		g.stop(errSlowStart)
	case r.unconnected():
		g.stop(g.failure(r, "the program has not connected to its server within %s; pass it {address}, {url} or {kubeconfig}"+reduced, limit))
	default:
		g.stop(g.failure(r, "the program has not worked %d times within %s; check --work, or give it something to do with --load"+reduced, firstUnits, limit))
	}
}

// standBy starts replicas, and waits until they could take over: they have asked for the lock, and have run for as
// long as the standby that took over in the measurement. A job would be over by then, so its rivals start with the fault.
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
	g.wait(timing.RestOfAttempt(g.lease))
}

// awaitAsking waits until each replica has asked for the lock, worked or exited, and then lets a further probe start.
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

func (g *group) awaitReady(replicas ...*replica) {
	for _, r := range replicas {
		g.wait(r.status().started + g.probe.Profile.Work.Ready.D() - g.d.Now())
	}
}

// startHeld starts replicas, and holds back their requests until all have connected and ready returns true. That only
// lines them up, so the history has no fault for it, which would excuse their failures.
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
	firstCall := g.d.Timer(timing.Start(g.probe.Profile.Work.Startup.D(), g.lease)) // a program need not make any file call
	missing := func(r *replica) bool {
		noCall := g.d.TracesFiles() && firstCall() > 0 && len(g.d.Requests(r.index, 0)) == 0
		return (noCall || r.unconnected()) && r.status().exits == 0
	}
	for left := g.d.Timer(g.startLimit()); left() > 0 && g.d.Sleep(20*time.Millisecond); { // a connection is no event
		g.scan()
		if ready() && !slices.ContainsFunc(replicas, missing) {
			break
		}
	}
	g.started()
}

// inject is like Driver.Inject. An error stops the script.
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

// kill crashes r, which stays down until it is started.
func (g *group) kill(r *replica) {
	r.wanted.Store(false)
	if r.runs() {
		g.inject(fault.Fault{Effect: fault.Crash, Target: r.index}, nil)()
	}
}
