package harness

import (
	"context"
	"errors"
	"fmt"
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

// Lab runs scripts, one at a time, and keeps the server open between them. The caller must call Close.
type Lab struct {
	// Backends must contain the backend of each script, unless that is scenario.BackendSim.
	Backends []backend.Kind

	instance  backend.Instance // nil if none is open
	openedFor labKey
	namespace string
	names     atomic.Int64 // lock names used so far
}

// labKey is what an open backend depends on.
type labKey struct {
	backend    string
	realServer bool
	ttl        scenario.Duration // 0 if the backend does not use it
}

// Script is a run whose calls and faults are chosen by code, as in a benchmark.
type Script struct {
	Subject subjects.Subject
	// Scenario gives the backend, the number of clients and the lease settings. Its workload and plan are
	// not used.
	Scenario scenario.Scenario
	// Skewed lists the clients whose wall clock Play may offset. A program must be started for that.
	Skewed []int
	// Play makes the calls, after each client has acquired and released a lock. It may block only in the
	// Driver's methods, since it may run in the simulator, and must wait for the tasks that it starts.
	Play func(*Driver) error
}

// Run starts the clients of s, plays it, and stops them. If ctx ends, the Driver's waits return at once, and
// Run returns the cause when Play has returned. If the lock does not work at all, the error wraps ErrSetup.
func (lab *Lab) Run(ctx context.Context, s Script) error {
	if err := s.Scenario.ValidateFor(s.Subject); err != nil {
		return err
	}
	s.Scenario.Workload = scenario.Workload{Ask: 1000} // no random choices
	if scenario.Simulated(s.Scenario.Backend) {
		return lab.simulate(ctx, s)
	}
	secrets := redact.FromProcess()
	return secrets.Error(lab.runLive(ctx, s, secrets))
}

// Close closes the backend, if one is open.
func (lab *Lab) Close() error {
	instance := lab.instance
	if lab.instance = nil; instance == nil {
		return nil
	}
	if err := instance.Close(); err != nil {
		return redact.FromProcess().Error(fmt.Errorf("backend %s: %w", lab.openedFor.backend, err))
	}
	return nil
}

// open opens the backend of s, unless a suitable one is open.
func (lab *Lab) open(ctx context.Context, s Script) error {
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
	lab.openedFor = key
	lab.instance, lab.namespace, err = openBackend(ctx, s.Subject, s.Scenario, kind)
	return err
}

func (lab *Lab) runLive(ctx context.Context, s Script, secrets *redact.Redactor) error {
	if err := lab.open(ctx, s); err != nil {
		return err
	}
	l := &liveRun{
		instance: lab.instance, secrets: secrets, namespace: lab.namespace, started: time.Now(),
		choices: live.NewSyncChooser(sim.NewRandom(s.Scenario.Seed)), logsAtProxies: lab.instance.Address(0) != "", skewed: s.Skewed,
	}
	l.run = newRun(s.Scenario, s.Subject, l.now)
	l.dispatcher, l.requests, l.sendsRequests = newDispatcher(), wire.NewLog(l.requestTime, nil), l.logsAtProxies || !l.external()
	l.ctx, l.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	defer l.closeProxies()

	rt := live.NewRuntime(live.NewClock(l.now, live.ClockConfig{}))
	l.endEarly = func() { rt.Kill(nil) }
	defer context.AfterFunc(ctx, l.endEarly)()
	d := &Driver{run: l.run, live: l, rt: rt, ctx: ctx, names: &lab.names, server: secrets.String(lab.instance.Describe())}
	d.inject = func(f fault.Fault, fired func()) (func() error, error) { return l.targets().Inject(f, fired) }
	err := l.startAll(ctx)
	if err == nil {
		err = d.play(s.Play)
	}
	if ended := d.Err(); ended != nil {
		err = ended // any other error is a consequence
	}
	_ = l.shutdown() // it fails if a call hangs, which the script has seen
	for _, slot := range l.slots {
		err = errors.Join(err, slot.failed)
	}
	return err
}

// simulate plays a script in a new simulated world, as a task of one more client, which no fault affects.
func (lab *Lab) simulate(ctx context.Context, s Script) error {
	clients, settings := s.Scenario.Clients, s.Scenario
	if settings.Clients++; settings.Backend == scenario.BackendSim && settings.World == nil {
		settings.World = &scenario.Variant{Watch: true, ConflictReturnsCurrent: true}
	}
	w, service, err := (&Runner{Backends: lab.Backends}).newWorld(ctx, s.Subject, settings)
	if err != nil {
		return err
	}
	defer w.Close()
	r := newRun(settings, s.Subject, w.Now)
	r.service, r.dispatcher, r.requests, r.sendsRequests = service, newDispatcher(), wire.NewLog(w.Now, nil), true
	w.LogRequests(r.requests)
	d := &Driver{run: r, ctx: ctx, names: &lab.names, server: r.serverDescription(), inject: w.Inject}
	var played bool
	var playErr error
	r.dispatcher.submit(clients, func(_ context.Context, c *client) {
		d.rt = c.rt
		playErr, played = d.play(s.Play), true
	})
	if err = r.startService(w); err == nil {
		err = r.startClients(w)
	}
	for err == nil && !played { // after ctx has ended too, so that the script can finish
		err = r.runTo(context.WithoutCancel(ctx), w, w.Now()+settings.TTL.D())
	}
	if err == nil {
		err = d.Err()
	}
	if err != nil {
		return err
	}
	return playErr
}
