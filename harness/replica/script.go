package replica

import (
	"cmp"
	"context"
	"errors"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/child"
	"github.com/lockproof/lockproof/internal/faketime"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// A Lab runs the probes of an application. Each has a server of its own, unless the backend is an address. It is
// safe for concurrent use.
type Lab struct {
	Application *subjects.Application
	// Backends must contain the backend of each scenario.
	Backends []backend.Kind
	// Busy, if set, reports whether the host has no CPU time to spare. It is called by one goroutine at a time.
	Busy func() bool

	admitting sync.Mutex
	// starting counts the probes whose processes start, which takes much CPU time, and running all.
	starting, running atomic.Int32
	memory            atomic.Uint64
	// ofLock is the pattern of the lock's requests as it was measured. In the profile, its secrets are masked.
	ofLock atomic.Pointer[regexp.Regexp]
}

// maxMemory is how many bytes the servers and replicas of all probes may use together.
const maxMemory = 6 << 30

// Workers returns how many probes may run side by side, once one has run. On a server that is named by its address,
// they would take each other's work, unless each has a lock of its own.
func (lab *Lab) Workers(backendName string) int {
	const perCPU = 16 // they mostly wait
	if strings.HasPrefix(backendName, backend.TCPPrefix) && !strings.Contains(strings.Join(lab.Application.Command, " "), "{lock}") {
		return 1
	}
	return int(max(1, min(uint64(perCPU*runtime.GOMAXPROCS(0)), maxMemory/max(1, lab.memory.Load()))))
}

// admit waits until a further probe may start. Two for each CPU run even on a busy host, since the load may not be theirs.
func (lab *Lab) admit(ctx context.Context) {
	lab.admitting.Lock()
	defer lab.admitting.Unlock()
	cpus := int32(runtime.GOMAXPROCS(0))
	for ctx.Err() == nil && (lab.starting.Load() >= 2*cpus || lab.running.Load() >= 2*cpus && lab.Busy != nil && lab.Busy()) {
		time.Sleep(5 * pollEvery)
	}
	lab.starting.Add(1)
	lab.running.Add(1)
}

// Play runs the probe of s, and returns its unchecked record. Its status is harness.ProbeNotReached if the fault did
// not fire, and otherwise empty. If the program cannot be tested, the error wraps harness.ErrSetup, and if the fault
// cannot be injected, errors.ErrUnsupported. A probe without a profile measures one, as far as a run without faults can,
// and the record's scenario has that. A seed other than 0 delays the fault by a part of a lease.
func (lab *Lab) Play(ctx context.Context, s scenario.Scenario) (*harness.Result, error) {
	f, err := FaultOf(*s.Probe)
	if err != nil {
		return nil, err
	}
	lab.admit(ctx)
	defer lab.running.Add(-1)
	w := &world{scenario: s, app: lab.Application, secrets: secretsOf(lab.Application)}
	measures := s.Probe.Profile.Work == (history.Work{})
	if !measures {
		w.ofLock = lab.ofLock.Load()
	}
	p := &player{world: w, ctx: ctx, probe: *s.Probe, fault: f, lease: Params(s).TTL}
	p.started = sync.OnceFunc(func() { lab.starting.Add(-1) })
	defer p.started()
	var r *harness.Result
	p.err = w.open(ctx, lab.Backends, f)
	if p.err == nil {
		p.play()
		if measures {
			lab.ofLock.Store(w.ofLock)
		}
		if lab.memory.Load() == 0 {
			lab.memory.Store(child.Memory(child.Tree(os.Getpid())[1:]))
		}
		// A program that worked at first may fail to start for lack of CPU time. That decides nothing.
		starved := errors.Is(p.err, harness.ErrSetup) && p.probe.Profile.Takeover > 0 && w.stalls.Since(0) > w.now()/3
		if starved {
			w.note(history.Event{Op: history.OpSkip, Phase: history.Info, Detail: "the host was so busy that a replica did not start"})
			p.err = nil
		}
		r = w.record()
		if f.Name != "" && !p.fired.Load() && !starved {
			r.Outcome.Status = harness.ProbeNotReached
		}
	}
	if f.Trigger == "clock" && errors.Is(p.err, harness.ErrSetup) {
		p.err = faketime.Unsupportedf("the program does not run under libfaketime")
	}
	if err := errors.Join(cmp.Or(context.Cause(ctx), p.err), w.close()); err != nil {
		return nil, w.secrets.Error(err)
	}
	return r, nil
}

// A player runs one probe. Once it has an error or is stuck, its waits return at once.
type player struct {
	*world
	ctx     context.Context
	probe   script.Probe
	fault   Fault
	lease   time.Duration
	started func() // lets a further probe start
	fired   atomic.Bool
	// stuck is set once nobody has worked for too long. The rest of the script would only take time.
	stuck bool
	err   error
}

const (
	// pollEvery is how soon the exit of a process is noticed.
	pollEvery = 20 * time.Millisecond
	// startLimit is how long a program may need to start, as long as nothing is known about it.
	startLimit = time.Minute
	// firstUnits is how many units show that a service works. An error message may match the pattern once.
	firstUnits = 3
	// leastWatch is for how long an application is watched whose lease is not known yet.
	leastWatch = 3 * time.Second
	// maxStretch is how many times its own length a wait is extended while the host stalls.
	maxStretch = 4
)

// until supervises the replicas until done returns true, for at most limit, and reports whether it did.
func (p *player) until(limit time.Duration, done func() bool) bool {
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	for from := p.now(); p.err == nil && !p.stuck; {
		p.err = cmp.Or(p.ctx.Err(), p.supervise())
		if p.locked(done) {
			return true
		}
		if waited := p.now() - from; waited >= limit && waited >= limit+min(p.stalls.Since(from), maxStretch*limit) {
			break
		}
		select {
		case <-p.changed:
		case <-ticker.C:
		}
	}
	return false
}

func (p *player) locked(f func() bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return f()
}

// wait lets time pass, whether or not the host stalls.
func (p *player) wait(d time.Duration) {
	end := p.now() + d
	p.until(d, func() bool { return p.now() >= end })
}

func (p *player) fail(err error) { p.err = cmp.Or(p.err, err) }

// progressed returns the condition that one of some replicas works from now on.
func (p *player) progressed(replicas ...*replica) func() bool {
	since := p.now()
	return func() bool { return slices.ContainsFunc(replicas, func(r *replica) bool { return r.progress > since }) }
}

func (p *player) play() {
	victim, contender, all := p.replicas[script.Victim], p.replicas[script.Contender], p.replicas[:load]
	p.setUp()
	switch step := p.probe.Point.Step; {
	case p.probe.Script == Together:
		p.startHeld(func() bool { return true }, all...)
		p.awaitWork(all...)
		p.wait(p.expiry())
	case step == Starting:
		p.disturbStart(victim, contender)
	case step == Standby:
		p.lead(contender)
		p.standBy(victim)
		p.disturb(victim)
		contender.kill()
		p.awaitWork(victim)
		contender.wanted.Store(true)
	case p.fault.Terminates && p.fault.Inject.Effect != "": // a third replica shows if the victim frees its successor's lock
		p.lead(victim)
		p.standBy(all[1:]...)
		p.disturb(all[1:]...)
	default:
		p.lead(victim)
		p.standBy(contender)
		p.disturb(contender)
	}
	p.started()
	if p.probe.Profile.Work == (history.Work{}) {
		p.watchFirstRun(victim, contender)
		if p.err == nil {
			p.err = p.measure(victim, contender)
		}
		return
	}
	// A replica that could know of its loss has had a lease to stop.
	p.wait(time.Duration(float64(p.lease+p.probe.Profile.Work.Every.D()) * script.Margin))
	p.awaitWork(all...)
}

// awaitWork waits until one of some replicas works, or the history shows that it does not.
func (p *player) awaitWork(replicas ...*replica) {
	p.stuck = !p.until(p.patience(), p.progressed(replicas...))
}

func (p *player) patience() time.Duration {
	return time.Duration(float64(p.probe.Profile.WorkLimit(p.lease)) * script.Margin)
}

// startLimit returns how long a replica may need to begin its work, or to ask for the lock.
func (p *player) startLimit() time.Duration {
	if p.probe.Profile.Takeover > 0 {
		return p.patience()
	}
	return max(startLimit, 10*p.lease)
}

// setUp runs the application's set-up command, and starts its load.
func (p *player) setUp() {
	r := p.replicas[load]
	if p.app.Setup != "" {
		command, variables := r.env.command("sh", "-c", p.app.Setup)
		setup, err := live.StartProgram(command, variables, func(string) {})
		if err != nil {
			p.fail(err)
			return
		}
		const limit = 10 * startLimit
		p.until(limit, func() bool { return isClosed(setup.Done()) })
		setup.Kill()
		r.output = setup.Output()
		if setup.Result() != nil {
			p.fail(p.failure(r, "the set-up command failed: %v"+reduced, setup.Result()))
		}
		r.output = ""
	}
	r.wanted.Store(p.app.Load != "")
}

// lead starts a replica, and waits until it works. A job may have finished by its third unit, or by the reply to its first.
func (p *player) lead(r *replica) {
	const exits = 3 // in a row, to tell a program that cannot start from one that was unlucky
	units, measured := firstUnits, p.probe.Profile.Work
	if measured.Job {
		units = 1
	}
	r.wanted.Store(true)
	works := func() bool {
		finished, idleJob := r.units > 0 && r.exits > 0, measured.Job && p.awaitsWork()
		return r.units >= units || finished || idleJob
	}
	limit := p.startLimit()
	p.until(limit, func() bool { return works() || r.exits >= exits })
	switch {
	case p.locked(works) && len(r.proxies) > 0 && !r.connected():
		p.fail(p.failure(r, bypassed))
	case p.locked(works):
	case p.locked(func() bool { return r.exits >= exits }):
		p.fail(p.failure(r, "the program exits before it works; it must stay in the foreground, and --work must match what it prints"+reduced))
	case len(r.proxies) > 0 && !r.connected():
		p.fail(p.failure(r, "the program has not connected to its server within %s; pass it {address}, {url} or {kubeconfig}"+reduced, limit))
	default:
		p.fail(p.failure(r, "the program has not worked %d times within %s; check --work, or give it something to do with --load"+reduced, units, limit))
	}
}

// The set-up errors that can show in several places.
const (
	bypassed = "the program takes no lock, or gets its lock without its proxy, where no fault reaches it; " +
		"pass it {address}, {url} or {kubeconfig}" + reduced
	neverAsks = "the second replica never asks the server for the lock; if the replicas collide on a port or a file, " +
		"give each its own with {free-port} and {dir}, and if the lock is a file, use --backend none"
)

func (r *replica) connected() bool {
	return slices.ContainsFunc(r.proxies, func(p *live.Proxy) bool { return p.Counts().Accepted > 0 })
}

// standBy starts replicas, and waits until they have asked for the lock. A job would be over by then, so its rivals
// start with the fault.
func (p *player) standBy(replicas ...*replica) {
	measured, since := p.probe.Profile.Work, p.now()
	for _, r := range replicas {
		r.wanted.Store(true)
	}
	if measured.Job {
		return
	}
	for _, r := range replicas {
		asked := func(q wire.Request) bool { return q.Client == r.index && p.isLockRequest(q) }
		if !p.until(p.startLimit(), func() bool {
			return len(r.proxies) == 0 && p.now()-since > measured.Startup.D() || r.units+r.exits > 0 || slices.ContainsFunc(p.log.Since(since), asked)
		}) {
			p.fail(p.failure(r, neverAsks))
		}
	}
	p.started()
	p.wait(p.lease / 3) // for a renewal
}

// startHeld starts replicas, and holds back their requests until all have connected and ready returns true.
func (p *player) startHeld(ready func() bool, replicas ...*replica) {
	for _, r := range replicas {
		r.wanted.Store(true)
		for _, proxy := range r.proxies {
			proxy.Hold()
			defer proxy.Release()
		}
	}
	p.until(p.startLimit(), func() bool {
		return ready() && !slices.ContainsFunc(replicas, func(r *replica) bool { return len(r.proxies) > 0 && !r.connected() && r.exits == 0 })
	})
	p.started()
}

// expiry returns how long a standby may need to take over.
func (p *player) expiry() time.Duration {
	m := p.probe.Profile
	return m.Timing(p.lease).Expiry + m.Work.Startup.D() + m.Work.Every.D()
}

// disturb injects the fault until one of the successors has worked for a while, or has had the time to.
func (p *player) disturb(successors ...*replica) {
	p.started()
	if p.fault.Name == "" {
		if p.probe.Profile.Takeover > 0 {
			p.wait(p.expiry())
		}
		return
	}
	if !p.probe.Profile.Work.Job {
		const goldenRatio = 0.618 // spreads consecutive seeds evenly
		p.wait(time.Duration(float64(p.scenario.Seed)*goldenRatio*float64(p.lease)) % p.lease)
	}
	heal := p.inject()
	switch {
	case p.fault.Brief:
		p.wait(p.lease / 8)
	case p.fault.Inject.Effect == fault.Crash:
		p.awaitWork(successors...)
	case p.until(p.expiry(), p.progressed(successors...)):
		p.wait(p.lease / 3)
		if victim := p.replicas[script.Victim]; p.fault.Trigger == Orphaned { // a child that is idle may work yet
			works := p.progressed(victim)
			p.until(p.patience(), func() bool { return works() || victim.process.Load() == nil })
		}
	}
	heal()
}

// disturbStart starts the victim with its fault, and the contender once that has had its effect.
func (p *player) disturbStart(victim, contender *replica) {
	measured, heal := p.probe.Profile.Work, p.inject()
	defer heal()
	victim.wanted.Store(true)
	hit := func() bool { return p.fired.Load() || victim.exits > 0 || victim.units > 0 && !measured.Job }
	switch {
	case p.fault.Name == "turn": // too briefly to cost the victim a lease that it has
		p.startHeld(hit, contender)
		works, end := p.progressed(contender), p.now()+p.lease/4
		p.until(p.lease/4, func() bool { return works() || p.now() > end })
	case p.fault.AtRequests():
		p.until(p.startLimit(), hit)
	default:
		p.until(2*measured.Startup.D()+p.lease, func() bool { return victim.units > 0 })
	}
	p.started()
	contender.wanted.Store(true)
	switch {
	case p.fault.Brief || !p.fired.Load():
	case p.fault.AtRequests():
		p.awaitWork(contender)
	case p.until(p.patience(), p.progressed(contender)):
		p.wait(p.lease / 3)
	case p.locked(func() bool { return victim.units > 0 }): // it has kept the contender out, though it never reached the server
		p.fail(p.failure(victim, bypassed))
	}
}

// inject starts the fault, or arms it, and returns the function that ends it.
func (p *player) inject() (heal func()) {
	victim, f := p.replicas[script.Victim], p.fault
	runs := func() bool { return victim.process.Load() != nil }
	if p.probe.Point.Step != Starting && !runs() && (p.probe.Profile.Work.Job || !p.until(2*restartDelay, runs)) {
		return func() {}
	}
	injected := f.Inject
	injected.Effect = cmp.Or(injected.Effect, fault.Disconnect)
	op := injected.Impact()
	note := func(phase history.Phase, text string) {
		if p.fired.Load() && op != fault.Kills && f.Begins != "" {
			p.note(history.Event{Op: history.OpFault, Fault: &injected, Phase: phase, Detail: text})
		}
	}
	terminate := sync.OnceFunc(func() {
		p.note(history.Event{Op: history.OpFault, Fault: &fault.Fault{Effect: fault.Terminate}, Phase: history.Invoke, Detail: "gets SIGTERM"})
		victim.wanted.Store(false)
		if process := victim.process.Load(); process != nil {
			process.Terminate()
		}
	})
	end, err := p.begin(victim, terminate, func() {
		p.fired.Store(true)
		note(history.Invoke, f.Begins)
	})
	if err != nil || f.Lasts {
		p.fail(err)
		return func() {}
	}
	return func() {
		if f.Terminates {
			terminate()
		}
		if op != fault.Outage {
			note(history.OK, f.Ends) // before the victim can act on it
		}
		p.fail(end())
		if op == fault.Outage {
			note(history.OK, f.Ends) // once the server answers
		}
		if f.Terminates {
			p.until(p.lease, func() bool { return !runs() }) // a supervisor's grace period
			victim.kill()
			p.note(history.Event{Op: history.OpFault, Fault: &fault.Fault{Effect: fault.Terminate}, Phase: history.OK})
		}
		victim.wanted.Store(true)
	}
}

// begin is like live.Targets.Inject, for the probe's fault.
func (p *player) begin(victim *replica, terminate, fired func()) (end func() error, err error) {
	f, process := p.fault.Inject, victim.process.Load()
	f.Amount *= int64(p.lease) / 100
	end = func() error { return nil }
	switch {
	case f.Effect == "" && p.fault.Terminates:
		fired()
		terminate()
	case p.fault.Trigger == Orphaned: // the fault is over at once: what the children do is the program's matter
		p.fired.Store(true)
		p.note(history.Event{Op: history.OpFault, Fault: &fault.Fault{Effect: fault.Terminate}, Phase: history.Invoke, Detail: p.fault.Begins})
		victim.wanted.Store(false)
		err = process.Orphan()
		p.note(history.Event{Op: history.OpFault, Fault: &fault.Fault{Effect: fault.Terminate}, Phase: history.OK})
	case f.Effect == "":
		fired()
		for _, proxy := range victim.proxies {
			proxy.ResetAll()
		}
	case f.Effect == fault.ClockOffset:
		fired()
		end = func() error { return victim.clock.Set(0) }
		err = cmp.Or(victim.clock.Reaches(process.PID()), victim.clock.Set(time.Duration(f.Amount)))
	default:
		client, can := live.Client{Proxies: victim.proxies, Crash: victim.kill, Restart: func() {}}, p.instance.Faults()
		if live.CanStop {
			client.Stop, client.Continue = process.Stop, process.Continue
		}
		targets := live.Targets{Clients: []live.Client{client}, Server: can.Server(), Classify: p.classify}
		if at := p.probe.Point; f.AtRequest() {
			f.Every = at.Step != Starting
			if !f.Every {
				f.Op, f.Nth = p.probe.Fault.Op, p.probe.Fault.Nth
			}
			if !f.Every || at.Index != AllRequests {
				f.Class = fault.LockRequests
			}
		}
		return targets.Inject(f, fired)
	}
	return end, err
}

func (p *player) classify(q wire.Request) fault.Class {
	if p.isLockRequest(q) {
		return fault.LockRequests
	}
	return fault.WorkRequests
}
