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

// A Lab plays scripts, and keeps the server open between them. Scripts may run concurrently, or reuse clients,
// if they differ only in their probe. The caller must call Close.
type Lab struct {
	// Backends must contain the backend of each script, unless that is scenario.BackendSim.
	Backends []backend.Kind
	// StuckAfter is as in sim.Config.
	StuckAfter time.Duration

	names  atomic.Int64 // lock names used so far
	memory atomic.Uint64
	// using is held exclusively by a script that disturbs the server, and shared by the others.
	using sync.RWMutex

	opening   sync.Mutex
	server    *world.Server // nil if none is open
	openedFor labKey
	// starts limits the number of scripts whose clients start at once, which takes much CPU time.
	starts chan struct{}

	mu   sync.Mutex
	idle []*stage
}

// maxStarts is the capacity of Lab.starts. With more than one, a client that hangs does not hold up all.
const maxStarts = 2

// labKey is what an open backend depends on.
type labKey struct {
	backend     string
	realServer  bool
	expiresKeys bool
	ttl         scenario.Duration // 0 if the backend does not use it
}

// A Script is a generator, and what it needs to run.
type Script struct {
	Subject subjects.Subject
	// Scenario gives the backend, the number of clients and the lease settings, and the plan for Driver.PlayPlan.
	Scenario  scenario.Scenario
	Placement Placement
	// Log, Skewed and Classify are as in world.Config. So is Boot, which by default opens the subject's lock.
	Log      world.Log
	Skewed   []int
	Classify func(wire.Request) fault.Class
	Boot     func(world.Machine) (world.Client, error)
	// Fault, if set, is the fault of a probe, for which the Lab prepares client 0 or the server.
	Fault fault.Fault
	// KeepsVictim lets client 0 come from, and go on to, other such scripts. They must not disturb it.
	KeepsVictim bool
	// Cold skips the Driver.WarmUp of new clients.
	Cold bool
	// Play is the generator. It may block only in the Driver's methods, since it may run in the simulator, and must
	// wait for the tasks that it starts with Driver.Go.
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

// Run starts the clients of s in the world of its backend, plays it, and stops them. If ctx ends, the Driver's waits
// return at once, and Run returns the cause when Play has returned. If the lock does not work at all, the error wraps
// ErrSetup. If s.Fault cannot be injected, it wraps errors.ErrUnsupported.
func (lab *Lab) Run(ctx context.Context, s Script) (err error) {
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

// runSim plays s in a new simulated world. Each has the same lock names, so that a script can be repeated exactly.
func (lab *Lab) runSim(ctx context.Context, s Script) error {
	s.Scenario.World = cmp.Or(s.Scenario.World, &scenario.Variant{Watch: true, ConflictReturnsCurrent: true})
	st, err := newStage(s, func(c world.Config) (world.World, error) { return world.NewSim(c, lab.StuckAfter) })
	if err != nil {
		return err
	}
	return cmp.Or(st.play(ctx, s, new(atomic.Int64), func() {}), st.world.Close())
}

// runLive waits until s may use the server, and plays it there.
func (lab *Lab) runLive(ctx context.Context, s Script) error {
	disturbsServer, using := s.Fault.Target == fault.Store, lab.using.RLocker()
	if disturbsServer {
		using = &lab.using
	}
	using.Lock()
	defer using.Unlock()
	lab.starts <- struct{}{}
	st, err := lab.liveStage(ctx, s)
	if err != nil {
		<-lab.starts
		return err
	}
	if disturbsServer {
		defer lab.StopIdle() // their connections are broken
	}
	err = st.play(ctx, s, &lab.names, func() {
		<-lab.starts
		if lab.Memory() == 0 {
			lab.memory.Store(st.world.(*world.Live).Memory())
		}
	})
	return errors.Join(err, lab.putAway(st, s, err == nil && !st.abandoned.Load()))
}

// liveStage returns an idle stage that suits s, or else a new one.
func (lab *Lab) liveStage(ctx context.Context, s Script) (st *stage, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	st = lab.takeIdle(s.Placement)
	if st == nil {
		st, err = newStage(s, func(c world.Config) (world.World, error) { return lab.server.NewLive(ctx, c, s.Placement == Shared) })
	}
	if err != nil || s.Scenario.Probe == nil {
		return st, err
	}
	l := st.world.(*world.Live)
	if !s.KeepsVictim {
		l.ParkVictim()
	}
	if err := l.PlaceVictim(s.Scenario.Probe.Name(), s.Fault); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return st, nil
}

// putAway keeps a stage for the next script, or stops its clients.
func (lab *Lab) putAway(st *stage, s Script, reusable bool) error {
	if !reusable || s.Placement == Fresh {
		err := st.world.Close()
		if errors.Is(err, world.ErrNotStopped) && !s.Cold {
			return nil // a call hangs, which the script has waited for
		}
		return err
	}
	if !s.KeepsVictim {
		st.world.(*world.Live).ParkVictim()
	}
	// Even a victim that is kept takes a turn, which holds up the start of further scripts while the host is busy.
	st.cold = []int{0}
	lab.mu.Lock()
	defer lab.mu.Unlock()
	lab.idle = append(lab.idle, st)
	return nil
}

// takeIdle removes an idle stage with a placement, and returns it, or nil.
func (lab *Lab) takeIdle(at Placement) *stage {
	lab.mu.Lock()
	defer lab.mu.Unlock()
	for i, st := range slices.Backward(lab.idle) {
		if at != Fresh && st.shared == (at == Shared) && !st.world.(*world.Live).Failed() {
			lab.idle = slices.Delete(lab.idle, i, i+1)
			return st
		}
	}
	return nil
}

// open opens the backend of s, unless a suitable one is open.
func (lab *Lab) open(ctx context.Context, s Script) (err error) {
	lab.opening.Lock()
	defer lab.opening.Unlock()
	key := labKey{backend: s.Scenario.Backend, realServer: s.Subject.RealServer, expiresKeys: s.Subject.BucketTTL}
	if s.Subject.BucketTTL || !s.Subject.RealServer {
		key.ttl = s.Scenario.TTL
	}
	if lab.server != nil && key == lab.openedFor {
		return nil
	}
	if err := lab.Close(); err != nil {
		return err
	}
	lab.openedFor, lab.starts = key, make(chan struct{}, maxStarts)
	lab.server, err = world.OpenServer(ctx, s.Subject, s.Scenario, lab.Backends)
	return redact.FromProcess().Error(err)
}

// Memory returns the memory, in bytes, that the process of the first client used after its first turn.
func (lab *Lab) Memory() uint64 { return lab.memory.Load() }

// StopIdle stops the clients that wait for another script.
func (lab *Lab) StopIdle() {
	lab.mu.Lock()
	idle := lab.idle
	lab.idle = nil
	lab.mu.Unlock()
	var all sync.WaitGroup
	for _, st := range idle {
		all.Go(func() { _ = st.world.Close() }) // a script has seen any error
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
