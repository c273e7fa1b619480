package executor

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
)

// A Lab plays runs. Starting a server or a client process is slow, so a Lab keeps the server open
// between runs, and can keep clients for reuse as well.
//
// Runs that are played concurrently, or that reuse each other's clients, must have the same
// subject. Their scenarios may differ only in Scenario.Probe.
//
// The caller must call Close when it has no more runs to play.
type Lab struct {
	// Backends are the backends that the Lab can open. They must include the backend of each
	// run, except for the simulator, which is always available.
	Backends []backend.Kind
	// StuckAfter is how long, in real time, a simulated goroutine may run without yielding before
	// the run fails with sim.ErrStuck. Zero means the default of sim.Config.
	StuckAfter time.Duration

	// Every live run holds serverMu while it uses the server. Most runs hold it for
	// reading. A run whose fault hits the server holds it exclusively, because that fault would
	// disturb every other run.
	serverMu sync.RWMutex

	// A run holds openMu while it checks which server is open, and opens another if
	// necessary.
	openMu sync.Mutex
	// server is the open server, or nil.
	server *world.Server
	// openedFor has the settings with which the server was opened.
	openedFor labKey
	// startSlots is a semaphore that limits how many runs start their clients at the same time,
	// because starting a process takes much CPU time.
	startSlots chan struct{}

	// mu guards idle.
	mu sync.Mutex
	// idle has the stages that are kept for reuse. A stage is a world with its running clients.
	idle []*stage
}

// maxStarts is how many runs may start their clients at the same time. It is the capacity of
// Lab.startSlots. With a limit of 1, a client that hangs at its start would block all other runs.
const maxStarts = 2

// A labKey has the settings that affect how a server is opened. Runs with equal keys can use the
// same open server.
type labKey struct {
	backend     string            // the name of the backend
	realServer  bool              // the subject is a library that opens its own connections
	expiresKeys bool              // the store must remove keys that were not written for a ttl
	ttl         scenario.Duration // the ttl of the scenario, or 0 if the server does not depend on it
}

// liveNames counts the lock names that live runs have used; see Driver.NewLock. All Labs share the count,
// because two of them may use the same server of the user's at once, and a subject may ignore its namespace.
var liveNames atomic.Int64

// A RunSpec is what Lab.Run plays: a generator, and a description of the clients and the world that
// the generator needs.
type RunSpec struct {
	// Subject is the lock under test.
	Subject subjects.Subject
	// Scenario gives the backend, the number of clients, the lease settings, and the faults that
	// Driver.PlayPlan injects.
	Scenario scenario.Scenario
	// Placement says whether the clients may be reused or share processes. The simulator ignores
	// it.
	Placement Placement
	// Log matters only for a subject that uses a lock.Store. It selects what is logged as the
	// subject's requests: the calls of the Store, the network traffic, or nothing.
	Log world.Log
	// Skewed lists the clients whose wall clock the generator may set to a wrong time. The world
	// must know these clients in advance, because a program's clock can be changed only if the
	// program was started with a fake clock.
	Skewed []int
	// Classify, if set, assigns a class to each request, so that a fault can be aimed at the
	// requests of one class; see world.Config.
	Classify func(wire.Request) fault.Class
	// Boot is called whenever a client starts or restarts. If it is nil, the client opens the
	// subject's lock and waits for the generator's calls.
	Boot func(world.Machine) (world.Client, error)
	// Fault is the fault that a probe is going to inject, or zero. The Lab does not inject the
	// fault, but prepares for it. For example, a victim that will be paused must not share its
	// process, and a run that stops the server must not share the server.
	Fault fault.Fault
	// KeepsVictim lets the run reuse client 0, the victim, from an earlier run that also set
	// KeepsVictim. Otherwise the run gets a new client 0. A run that sets KeepsVictim must not
	// inject a fault into client 0, because later runs may use that client too.
	KeepsVictim bool
	// Cold skips the warm-up (Driver.WarmUp) that new clients otherwise get before Play is called.
	Cold bool
	// Play is the generator. It may block only in the Driver's methods, because the simulator must
	// see every wait. Before Play returns, it must wait for the goroutines that it has started with
	// Driver.Go.
	Play func(*Driver) error
}

// A Placement says whether the clients of a live run are new or reused, and whether they share
// processes. With every placement, client 0 is a new client, unless RunSpec.KeepsVictim is set.
type Placement int

// The placements, from the most to the least expensive.
const (
	// Fresh gives each client a new process.
	Fresh Placement = iota
	// Reused gives client 0 a new process. The other clients also have a process each, but may have
	// served earlier runs.
	Reused
	// Shared is like Reused, but runs also share processes: for example, one process hosts client 1
	// of several runs. The subject must be a program that declares protocol.CanHostMany.
	Shared
)

// Run starts the clients of s, and calls s.Play. The scenario's backend decides whether the clients
// run in the simulator or against a real server. Afterwards Run stops the clients, or keeps them
// for another run.
//
// If ctx ends, the Driver's waits return at once, and Run returns context.Cause(ctx) as soon as
// Play has returned. If the lock does not work even without faults, the error wraps ErrSetup. If
// s.Fault cannot be injected, the error wraps errors.ErrUnsupported.
func (lab *Lab) Run(ctx context.Context, s RunSpec) (err error) {
	if err := s.Scenario.ValidateFor(s.Subject); err != nil {
		return err
	}
	if s.Subject, err = s.Scenario.WithFeatures(s.Subject); err != nil {
		return err
	}
	if scenario.Simulated(s.Scenario.Backend) {
		return lab.runSim(ctx, s)
	}
	if err := lab.open(ctx, s); err != nil {
		return err
	}
	return lab.server.MaskError(lab.runLive(ctx, s))
}

// runSim plays s in a new simulated world. Each such world numbers its locks from 1. If the names
// of the locks depended on the Lab's earlier runs, a run could not be repeated exactly.
func (lab *Lab) runSim(ctx context.Context, s RunSpec) error {
	s.Scenario.World = cmp.Or(s.Scenario.World, &scenario.Variant{Watch: true, ConflictReturnsCurrent: true})
	st, err := newStage(s, func(c world.Config) (world.World, error) { return world.NewSim(c, lab.StuckAfter) })
	if err != nil {
		return err
	}
	return cmp.Or(st.play(ctx, s, new(atomic.Int64), func() {}), st.world.Close())
}

// runLive waits until s may use the open server, and plays s against it.
func (lab *Lab) runLive(ctx context.Context, s RunSpec) error {
	disturbsServer := s.Fault.Target == fault.Store
	using := lab.serverMu.RLocker()
	if disturbsServer {
		using = &lab.serverMu
	}
	using.Lock()
	defer using.Unlock()

	// Take a place in the semaphore lab.startSlots, and keep it until the clients have warmed up.
	// st.play then calls the function that is passed to it below, which frees the place.
	lab.startSlots <- struct{}{}
	st, err := lab.liveStage(ctx, s)
	if err != nil {
		<-lab.startSlots
		return err
	}
	if disturbsServer {
		// The fault will also break the connections of the idle clients, so they cannot be reused.
		defer lab.StopIdle()
		// To shut a server down and start it again can take a minute, for which an interrupt must not wait.
		defer context.AfterFunc(ctx, lab.server.Abandon)()
	}
	err = st.play(ctx, s, &liveNames, func() { <-lab.startSlots })
	return errors.Join(err, lab.putAway(st, s, err == nil && !st.abandoned.Load()))
}

// liveStage returns a stage from lab.idle that suits s, or else a new stage. If s is a probe,
// liveStage also prepares the victim for the probe's fault, for example by giving it a process of
// its own if it will be paused.
func (lab *Lab) liveStage(ctx context.Context, s RunSpec) (st *stage, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	st = lab.takeIdle(s.Placement)
	if st == nil {
		st, err = newStage(s, func(c world.Config) (world.World, error) {
			return lab.server.NewLive(ctx, c, s.Placement == Shared)
		})
	}
	if err != nil || !s.Scenario.Kind.IsProbe() {
		return st, err
	}
	l := st.world.(*world.Live)
	if !s.KeepsVictim {
		// Stop any old victim. The world starts a new one when the run begins.
		l.ParkVictim()
	}
	if err := l.PlaceVictim(s.Scenario.Probe.Name(), s.Fault); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return st, nil
}

// putAway disposes of the stage on which s was played. It keeps the stage for another run if the
// stage is reusable and the placement allows reuse. Otherwise it stops the clients.
func (lab *Lab) putAway(st *stage, s RunSpec, reusable bool) error {
	if !reusable || s.Placement == Fresh {
		err := st.world.Close()
		if errors.Is(err, world.ErrNotStopped) && !s.Cold {
			// A client could not stop, because one of its calls of the lock hangs. s.Cold serves here
			// only to tell the kinds of runs apart: it is false only for probes of libraries and for
			// benchmarks. Their generators wait for each call, so they have already seen the hang, and it
			// need not be reported again.
			return nil
		}
		return err
	}
	if !s.KeepsVictim {
		st.world.(*world.Live).ParkVictim()
	}
	// The next run on this stage warms up only client 0, because the other clients are warm already.
	//
	// A reused client 0 is warm too, but is warmed up again to keep the Lab from overloading the
	// host. A run keeps its place in the semaphore lab.startSlots during its warm-up. On a busy host the
	// warm-up takes long, so other runs have to wait before they start.
	st.cold = []int{0}
	lab.mu.Lock()
	defer lab.mu.Unlock()
	lab.idle = append(lab.idle, st)
	return nil
}

// takeIdle removes a stage that suits the placement from lab.idle, and returns it. It skips stages
// whose world has failed, and returns nil if no stage is left. It always returns nil for [Fresh],
// which reuses no clients.
func (lab *Lab) takeIdle(at Placement) *stage {
	lab.mu.Lock()
	defer lab.mu.Unlock()
	for i, st := range slices.Backward(lab.idle) {
		if at != Fresh && st.sharesProcesses == (at == Shared) && !st.world.(*world.Live).Failed() {
			lab.idle = slices.Delete(lab.idle, i, i+1)
			return st
		}
	}
	return nil
}

// open makes sure that lab.server suits s. If the open server was opened with other settings, or
// was abandoned, open closes it and opens a new one.
func (lab *Lab) open(ctx context.Context, s RunSpec) (err error) {
	lab.openMu.Lock()
	defer lab.openMu.Unlock()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	key := labKey{backend: s.Scenario.Backend, realServer: s.Subject.RealServer, expiresKeys: s.Subject.BucketTTL}
	if s.Subject.BucketTTL || !s.Subject.RealServer {
		key.ttl = s.Scenario.TTL
	}
	if lab.server != nil && key == lab.openedFor && !lab.server.Abandoned() {
		return nil
	}
	if err := lab.Close(); err != nil {
		return err
	}
	lab.openedFor = key
	lab.startSlots = make(chan struct{}, maxStarts)
	lab.server, err = world.OpenServer(ctx, s.Subject, s.Scenario, s.Fault, lab.Backends)
	return redact.FromProcess().Error(err)
}

// StopIdle stops the clients that were kept for reuse. It does not affect runs in progress.
func (lab *Lab) StopIdle() {
	lab.mu.Lock()
	idle := lab.idle
	lab.idle = nil
	lab.mu.Unlock()
	var all sync.WaitGroup
	for _, st := range idle {
		// The error is ignored, because the runs that used these clients have already reported
		// their own failures.
		all.Go(func() { _ = st.world.Close() })
	}
	all.Wait()
}

// Close stops all clients and closes the backend, if one is open. No Run may be in progress.
func (lab *Lab) Close() error {
	lab.StopIdle()
	server := lab.server
	lab.server = nil
	if server == nil {
		return nil
	}
	return server.Close()
}
