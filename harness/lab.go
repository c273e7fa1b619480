package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// Lab runs scripts, and keeps the server open between them. Scripts may run concurrently, or reuse clients,
// if they differ only in their probe. The caller must call Close.
type Lab struct {
	// Backends must contain the backend of each script, unless that is scenario.BackendSim.
	Backends []backend.Kind

	names atomic.Int64 // lock names used so far
	// server is held exclusively by a script that disturbs the server.
	server sync.RWMutex
	pool   pool
	// closing counts the worlds that wait to close their proxies.
	closing sync.WaitGroup
	memory  atomic.Uint64

	opening   sync.Mutex
	instance  backend.Instance // nil if none is open
	openedFor labKey
	namespace string
	secrets   *redact.Redactor
	// starts limits the number of scripts whose clients start at once, which takes much CPU time.
	starts chan struct{}

	mu   sync.Mutex
	idle []*liveRun
}

// maxStarts is the capacity of Lab.starts. With more than one, a client that hangs does not hold up all.
const maxStarts = 2

// labKey is what an open backend depends on.
type labKey struct {
	backend    string
	realServer bool
	ttl        scenario.Duration // 0 if the backend does not use it
}

// Script is a run whose calls and faults are chosen by its Play function: a benchmark or a probe.
type Script struct {
	Subject subjects.Subject
	// Scenario gives the backend, the number of clients and the lease settings. Its workload and plan are
	// not used.
	Scenario  scenario.Scenario
	Placement Placement
	// Skewed lists the clients whose wall clock Play may offset. A program must be started for that.
	Skewed []int
	// Fault, if set, is a fault of client 0 or of the server that Play may inject, and that the Lab prepares.
	Fault fault.Fault
	// KeepsVictim lets client 0 come from, and go on to, other such scripts. They must not disturb it.
	KeepsVictim bool
	// Play makes the calls, after each client has acquired and released a lock. It may block only in the
	// Driver's methods, since it may run in the simulator, and must wait for the tasks that it starts.
	Play func(*Driver) error
}

// Placement says where the clients of a live script come from. Client 0 is new, unless KeepsVictim is set.
type Placement int

// The placements, from the most to the least expensive.
const (
	// Fresh gives each client a new process.
	Fresh Placement = iota
	// Reused is like Fresh for client 0. The others may have served earlier scripts.
	Reused
	// Shared is like Reused, but the clients with the same index share a process. The program must have
	// protocol.CanHostMany.
	Shared
)

// Run starts the clients of s, plays it, and stops them. If ctx ends, the Driver's waits return at once, and
// Run returns the cause when Play has returned. If the lock does not work at all, the error wraps ErrSetup.
// If s.Fault cannot be injected, it wraps errors.ErrUnsupported.
func (lab *Lab) Run(ctx context.Context, s Script) error {
	if err := s.Scenario.ValidateFor(s.Subject); err != nil {
		return err
	}
	s.Scenario.Workload = scenario.Workload{Ask: 1000} // no random choices
	if scenario.Simulated(s.Scenario.Backend) {
		return simulateScript(ctx, s)
	}
	if err := lab.open(ctx, s); err != nil {
		return redact.FromProcess().Error(err)
	}
	return lab.secrets.Error(lab.runLive(ctx, s))
}

// Memory returns the memory, in bytes, that the process of the first client used after its first turn.
func (lab *Lab) Memory() uint64 { return lab.memory.Load() }

// Close stops all clients and closes the backend, if one is open. No Run may be in progress.
func (lab *Lab) Close() error {
	lab.StopIdle()
	lab.pool.close()
	lab.closing.Wait()
	instance := lab.instance
	lab.instance = nil
	if instance == nil {
		return nil
	}
	if err := instance.Close(); err != nil {
		return lab.secrets.Error(fmt.Errorf("backend %s: %w", lab.openedFor.backend, err))
	}
	return nil
}

// StopIdle stops the clients that wait for another script.
func (lab *Lab) StopIdle() {
	var all sync.WaitGroup
	for l := lab.takeIdle(nil); l != nil; l = lab.takeIdle(nil) {
		all.Go(func() { _ = lab.stop(l) }) // a script has seen any error
	}
	all.Wait()
}

// open opens the backend of s, unless a suitable one is open.
func (lab *Lab) open(ctx context.Context, s Script) error {
	lab.opening.Lock()
	defer lab.opening.Unlock()
	key := labKey{backend: s.Scenario.Backend, realServer: s.Subject.RealServer}
	if s.Subject.BucketTTL || !s.Subject.RealServer {
		key.ttl = s.Scenario.TTL
	}
	if lab.instance != nil && key == lab.openedFor {
		return nil
	}
	kind, err := backend.Find(lab.Backends, key.backend)
	if err := errors.Join(err, lab.Close()); err != nil {
		return err
	}
	lab.openedFor, lab.secrets, lab.starts = key, redact.FromProcess(), make(chan struct{}, maxStarts)
	lab.instance, lab.namespace, err = openBackend(ctx, s.Subject, s.Scenario, kind)
	return err
}

func (lab *Lab) runLive(ctx context.Context, s Script) error {
	if s.Fault.Target == fault.Store {
		lab.server.Lock()
		defer lab.server.Unlock()
		server := live.Targets{Clients: make([]live.Client, 1), Server: lab.instance.Faults().Server()}
		if err := server.Check(s.Fault); err != nil {
			return err
		}
		defer lab.StopIdle() // their connections are broken
	} else {
		lab.server.RLock()
		defer lab.server.RUnlock()
	}
	select {
	case lab.starts <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	l, cold, err := lab.prepare(ctx, s)
	rt := live.NewRuntime(live.NewClock(l.now, live.ClockConfig{}))
	l.onFailure(func() { rt.Kill(nil) })
	defer context.AfterFunc(ctx, func() { rt.Kill(nil) })()
	d := &Driver{run: l.run, live: l, rt: rt, ctx: ctx, lab: lab, server: lab.secrets.String(lab.instance.Describe()), clients: len(l.slots)}
	if err == nil {
		err = d.WarmUp(0, cold...)
	}
	<-lab.starts
	if err == nil {
		err = d.playLive(s)
	}
	rt.Kill(nil)
	if ended := d.Err(); ended != nil {
		err = ended // any other error is a consequence
	}
	if err == nil && s.Placement != Fresh && !d.abandoned {
		l.keptVictim = s.KeepsVictim
		if !l.keptVictim {
			l.slots[0].crash(nil)
		}
		lab.mu.Lock()
		defer lab.mu.Unlock()
		lab.idle = append(lab.idle, l)
		return err
	}
	return errors.Join(err, lab.stop(l))
}

// playLive plays a script whose clients are ready.
func (d *Driver) playLive(s Script) (err error) {
	if process := d.live.slots[0].program.ownProcess(); process != nil && d.lab.Memory() == 0 {
		d.lab.memory.Store(process.Memory())
	}
	return s.Play(d)
}

// takeIdle removes an idle world and returns it, or nil. If s is not nil, the world suits it.
func (lab *Lab) takeIdle(s *Script) *liveRun {
	lab.mu.Lock()
	defer lab.mu.Unlock()
	for i, l := range slices.Backward(lab.idle) {
		if s == nil || s.Placement != Fresh && (s.Placement == Shared) == (l.pool != nil) && l.failure() == nil {
			lab.idle = slices.Delete(lab.idle, i, i+1)
			return l
		}
	}
	return nil
}

// prepare returns a world for s, even with an error, and its clients that have just started.
func (lab *Lab) prepare(ctx context.Context, s Script) (l *liveRun, cold []int, err error) {
	if l = lab.takeIdle(&s); l == nil {
		l = lab.newWorld(ctx, s)
		if err := l.connect(ctx); err != nil {
			return l, nil, err
		}
		for i := 1; i < s.Scenario.Clients; i++ {
			cold = append(cold, i)
		}
	}
	if l.keptVictim && s.KeepsVictim {
		l.slots[0].program.serve(s)
		return l, []int{0}, nil // its turn holds up the start of further scripts while the host is busy
	}
	if l.keptVictim {
		l.slots[0].crash(nil)
	}
	err = l.slots[0].placeFor(s)
	if l.begun.Load() {
		l.slots[0].restart()
		return l, []int{0}, errors.Join(err, l.slots[0].failure())
	}
	return l, append([]int{0}, cold...), errors.Join(err, l.begin())
}

func (lab *Lab) newWorld(ctx context.Context, s Script) *liveRun {
	l := &liveRun{
		instance: lab.instance, secrets: lab.secrets, namespace: lab.namespace, started: time.Now(),
		choices: live.NewSyncChooser(sim.NewRandom(s.Scenario.Seed)), skewed: s.Skewed,
	}
	l.run = newRun(s.Scenario, s.Subject, l.now)
	l.health.now, l.health.lease = l.now, s.Scenario.TTL.D()
	// A probe aims at the calls of a Store, and a benchmark counts what goes over the network.
	proxied := lab.instance.Address(0) != ""
	l.logsAtProxies = proxied && s.Scenario.Probe == nil
	l.forScripts(l.requestTime, proxied || !l.external())
	l.ctx, l.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	if s.Placement == Shared {
		l.pool = &lab.pool
	}
	return l
}

// forScripts makes r play scripts in place of the random workload.
func (r *run) forScripts(now func() time.Duration, sendsRequests bool) {
	var changed func()
	if r.scenario.Probe != nil {
		changed = r.changed.notify
	}
	r.dispatcher, r.requests, r.sendsRequests = newDispatcher(), wire.NewLog(now, changed), sendsRequests
}

// placeFor decides in what process the client's next incarnation runs. It fails if no such process can be
// given the script's fault.
func (s *slot) placeFor(script Script) error {
	p, op := &s.program, script.Fault.Impact()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.described, p.fakeClock = script.Subject.Program, op == fault.Skews
	var err error
	if p.fakeClock && p.described != nil {
		err = p.clockError()
	} else if p.fakeClock && script.Subject.RealServer {
		err = unsupported("a library in this process reads the host's clock; run it as a program")
	}
	p.fakeClock = p.fakeClock && err == nil
	p.lane = lane{alone: p.fakeClock || op == fault.Pauses, fakeClock: p.fakeClock}
	if script.Scenario.Probe != nil {
		p.lane.probe = script.Scenario.Probe.Name()
	}
	return err
}

// serve notes that the client goes on to another script.
func (p *programState) serve(s Script) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.Scenario.Probe != nil {
		p.earlier, p.lane.probe = append(p.earlier, p.lane.probe), s.Scenario.Probe.Name()
	}
}

// stop stops the clients of a world. A shared process may go on connecting to their proxies, which must
// keep their ports until it has ended.
func (lab *Lab) stop(l *liveRun) (err error) {
	_ = l.shutdown() // it fails if a call hangs, which the script has seen
	for _, s := range l.slots {
		err = errors.Join(err, s.failure())
	}
	lab.closing.Go(func() {
		l.hosted.Wait()
		l.closeProxies()
	})
	return err
}

// simulateScript plays a script in a new simulated world, as a task of one more client, which no fault affects.
func simulateScript(ctx context.Context, s Script) error {
	clients, settings := s.Scenario.Clients, s.Scenario
	settings.Clients++
	if settings.World == nil {
		settings.World = &scenario.Variant{Watch: true, ConflictReturnsCurrent: true}
	}
	w, err := new(Runner).newWorld(s.Subject, settings)
	if err != nil {
		return err
	}
	defer w.Close()
	r := newRun(settings, s.Subject, w.Now)
	r.forScripts(w.Now, true)
	w.LogRequests(r.requests)
	// Each world has the same lock names, so that a script can be repeated exactly.
	d := &Driver{run: r, sim: w, ctx: ctx, lab: new(Lab), server: simulatedServer, clients: clients}
	var played bool
	var playErr error
	r.dispatcher.submit(clients, func(_ context.Context, c *client) {
		d.rt = c.rt
		all := make([]int, clients)
		for i := range all {
			all[i] = i
		}
		if playErr = d.WarmUp(0, all...); playErr == nil {
			playErr = s.Play(d)
		}
		played = true
	})
	err = r.startClients(w)
	for err == nil && !played { // after ctx has ended too, so that the script can finish
		err = r.runTo(context.WithoutCancel(ctx), w, w.Now()+settings.TTL.D()/4)
	}
	if err == nil {
		err = d.Err()
	}
	if err != nil {
		return err
	}
	return playErr
}
