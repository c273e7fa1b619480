package world

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/wire/simlog"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// Sim is the simulated world. Its clients, network, store and clocks are those of package sim, so a
// scenario always gives the same run. Sim injects the faults of the scenario's plan by itself. Run
// may be called only once.
type Sim struct {
	*sim.World
	config Config
	// log is the log of requests.
	log *wire.Log
	// fail cancels the context that Run passes to its parameter main(). It is nil until Run is called.
	fail context.CancelCauseFunc
	// facts collects two things that the simulator reports during the run: the clients' writes, and
	// any tampering with records.
	facts Facts
	// stuck is set if the simulator gave up on a task (a simulated goroutine) that never yielded.
	// That task may still be running.
	stuck bool
}

// NewSim returns a simulated world. c.Scenario.World must not be nil. stuckAfter is how long, in
// real time, a task may run without yielding before Run gives up; 0 selects the default of
// sim.Config.StuckAfter.
func NewSim(c Config, stuckAfter time.Duration) (_ *Sim, err error) {
	s := c.Scenario
	config := variantConfig(s.World)
	config.Chooser = sim.NewRandom(s.Seed)
	config.Plan = s.Plan
	config.StuckAfter = stuckAfter
	config.PassiveLog = c.Log == LogOutline && c.OnRequest == nil
	// The simulator has a node for each client, and one more for the main function of Run.
	config.Clients = s.Clients + 1
	if c.Subject.BucketTTL {
		config.Store.BucketTTL = s.TTL.D()
	}
	w := &Sim{config: c}
	if w.World, err = sim.New(config); err != nil {
		return nil, err
	}
	w.OnTamper(func(x sim.Tamper) { w.facts.Tampered = append(w.facts.Tampered, x) })
	w.OnWrite(func(x sim.Write) { w.facts.Writes = append(w.facts.Writes, x) })
	w.log = wire.NewLog(w.Now, c.OnRequest)
	if c.Log == LogOutline {
		w.LogRequests(simlog.OutlineTo(w.log))
	} else {
		w.LogRequests(simlog.To(w.log))
	}
	return w, nil
}

// variantConfig returns the part of the simulator's configuration that depends on v.
func variantConfig(v *scenario.Variant) sim.Config {
	latency := sim.LatencyConfig{Handshake: v.Handshake}
	for _, p := range v.Clients {
		latency.Distances = append(latency.Distances, p.Distance.D())
	}
	return sim.Config{
		PreemptEvery: v.PreemptEvery,
		Latency:      latency,
		Store: sim.StoreConfig{
			Watch:                  v.Watch,
			ConflictReturnsCurrent: v.ConflictReturnsCurrent,
			RevisionsPerKey:        v.RevisionsPerKey,
			Retry:                  v.Retry.D(),
			WatchLag:               v.WatchLag.D(),
			ScanSpread:             v.ScanSpread.D(),
			ServiceTime:            v.ServiceTime.D(),
		},
	}
}

// ctxCheckInterval is the longest simulated time for which Run goes on without checking whether its
// context has ended. Simulating that long takes a few milliseconds of real time.
const ctxCheckInterval = 5 * time.Minute

// Run implements World. The simulator runs one goroutine at a time, and can switch to another only
// when the subject calls its lock.Runtime or its Store. If the subject loops forever or blocks on
// anything else, the simulation cannot go on. Run then returns an error that wraps sim.ErrStuck,
// without waiting for main() to return.
func (w *Sim) Run(ctx context.Context, main func(context.Context, lock.Runtime)) error {
	s := w.config.Scenario
	running, fail := context.WithCancelCause(ctx)
	w.fail = fail
	node := w.Node(s.Clients) // the extra node, which is not a client
	returned := false
	node.Go(func() {
		for i := range s.Clients {
			w.startClient(i)
		}
		main(running, node.Runtime())
		returned = true
		w.Stop()
	})
	if len(s.Plan) > 0 {
		w.At(s.HealAt(), w.Heal)
	}
	// Simulate one short interval at a time, and check ctx between the intervals. A run with more
	// clients or shorter leases needs more computation for each simulated second, so it gets
	// shorter intervals. Their length has no effect on the outcome of the run.
	step := max(time.Millisecond, min(ctxCheckInterval, 100*s.TTL.D())/time.Duration(s.Clients))
	for !returned {
		// If ctx is canceled, that happens outside the simulation, and so wakes no sleeping task. Pass
		// the cancellation on through Fail. It schedules a simulated event, which does wake "main".
		if ctx.Err() != nil {
			w.Fail(context.Cause(ctx))
		}
		if err := w.World.Run(w.Now() + step); err != nil {
			w.stuck = errors.Is(err, sim.ErrStuck)
			return err
		}
	}
	return nil
}

// startClient boots client i now, and arranges for it to boot again after each crash.
func (w *Sim) startClient(i int) {
	var current Client
	w.Node(i).OnCrash(func() {
		if current != nil {
			current.Crash()
		}
	})
	w.Node(i).OnStart(func() {
		c, err := w.config.Boot(&simMachine{w, w.Node(i)})
		if err != nil {
			w.Fail(err)
			return
		}
		current = c
		c.Run(context.Background())
	})
}

// Fail implements World.
func (w *Sim) Fail(err error) { w.At(w.Now(), func() { w.fail(err) }) }

// Requests implements World.
func (w *Sim) Requests() *wire.Log { return w.log }

// Stalled implements World. It returns 0, because simulated time does not depend on the host.
func (w *Sim) Stalled(time.Duration) time.Duration { return 0 }

// Server implements World.
func (w *Sim) Server() string { return "simulated" }

// Mask implements World.
func (w *Sim) Mask(text string) string { return redact.String(text) }

// Facts implements World. If a task is stuck, the result has no counters and no trace hash, because
// the task may still be changing them.
func (w *Sim) Facts() Facts {
	f := w.facts
	f.AmbiguousWrites = w.AmbiguousWrites()
	if len(w.config.Scenario.Plan) > 0 {
		f.Planned = w.Firings()
	}
	if !w.stuck {
		counters := w.Counters()
		f.StoreOps = int64(counters.StoreOps)
		f.Indefinite = int64(counters.Indefinite)
		f.Events = int64(counters.Events)
		f.TraceHash = w.Hash()
	}
	return f
}

// Close implements World.
func (w *Sim) Close() error {
	w.World.Close()
	w.fail(errOver)
	return nil
}

// simMachine implements Machine for a client of the simulator.
type simMachine struct {
	w *Sim
	*sim.Node
}

// NodeOf returns the simulated host behind m, or nil if m is not a machine of the simulator.
func NodeOf(m Machine) *sim.Node {
	if simulated, ok := m.(*simMachine); ok {
		return simulated.Node
	}
	return nil
}

func (m *simMachine) Env() subject.Env {
	return subject.Env{
		Client:    m.Index(),
		Owner:     OwnerName(m.Index()),
		Store:     m.Store(),
		Runtime:   m.Runtime(),
		Monotonic: m.Monotonic,
		Wall:      m.Wall,
		Settings:  m.w.config.Scenario.Settings(m.Index()),
	}
}

func (m *simMachine) Open(env subject.Env) (subject.Locker, error) {
	return m.w.config.Subject.New(env)
}

func (m *simMachine) Choose(stream string, n uint64) uint64 { return m.w.Choose(stream, n) }

func (m *simMachine) Access(ctx context.Context, f func()) error { return m.RoundTrip(ctx, f) }

// Watch implements Machine. A lease can end in two ways, so poll() is called from two places.
//
// The lease may reach its deadline. For that case, Watch sets an alarm, which is a timer of the
// simulator. The alarm calls poll() at the exact instant of the deadline, even if the client is
// paused then.
//
// Or the lock may report that the lease is lost. For that case, Watch starts a task (a simulated
// goroutine) on the client, which waits for the report, calls poll() once, and exits.
func (m *simMachine) Watch(l subject.Lease, poll func() bool, nextExpiry func() (time.Duration, bool)) Watch {
	armed := false
	var stop func() bool // cancels the latest alarm
	var arm func(until time.Duration)
	arm = func(until time.Duration) {
		if armed {
			// An alarm is already pending. When it goes off, it calls nextExpiry and sets the next
			// alarm, so no new alarm is needed now.
			return
		}
		armed = true
		stop = m.AtLocal(until, func() {
			armed = false
			poll()
			if until, ok := nextExpiry(); ok {
				arm(until)
			}
		})
	}
	// Set the first alarm for the present instant, and let that alarm call nextExpiry. Do not call
	// nextExpiry here, because this code runs on the client, which a fault may pause before it has
	// set the alarm. An expiry during that pause would be noticed too late. An alarm cannot be
	// paused.
	arm(m.Local())
	rt := m.Runtime()
	lost := l.Lost()
	rt.Go(func() {
		_ = rt.Sleep(lost, Forever)
		poll()
	})
	return Watch{Rearm: arm, Stop: func() { stop() }}
}

// ReachedAt implements Machine. It does not work out when the client's clock showed the given local
// time, and simply returns "now". That is exact if the local time is the deadline of a lease,
// because Watch polls the lease at the very instant of its deadline, and that poll calls ReachedAt.
func (m *simMachine) ReachedAt(local, now time.Duration) (at time.Duration, ok bool) {
	return now, m.Local() >= local
}

// CertainUntil implements Machine. A poll at the time "now" has found that a lease has changed, for
// example by being lost. CertainUntil returns until when the lease was certainly unchanged. In the
// simulator that is "now", because Watch polls a lease at the very instant at which it changes.
func (m *simMachine) CertainUntil(_, now time.Duration) time.Duration { return now }
