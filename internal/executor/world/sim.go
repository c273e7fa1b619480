package world

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// Sim is the simulated world. It plays the scenario's plan by itself, and can be run once.
type Sim struct {
	*sim.World
	config Config
	log    *wire.Log
	fail   context.CancelCauseFunc
	facts  Facts
	stuck  bool // a task has been abandoned, and may still run
}

// NewSim returns a simulated world. The scenario must have a variant. stuckAfter is as in sim.Config.
func NewSim(c Config, stuckAfter time.Duration) (_ *Sim, err error) {
	s := c.Scenario
	config := variantConfig(s.World)
	config.Chooser, config.Plan, config.StuckAfter = sim.NewRandom(s.Seed), s.Plan, stuckAfter
	config.Clients = s.Clients + 1 // the last node runs main
	if c.Subject.BucketTTL {
		config.Store.BucketTTL = s.TTL.D()
	}
	w := &Sim{config: c}
	if w.World, err = sim.New(config); err != nil {
		return nil, err
	}
	w.OnTamper(func(x sim.Tamper) { w.facts.Tampered = append(w.facts.Tampered, x) })
	w.OnWrite(func(x sim.Write) { w.facts.Writes = append(w.facts.Writes, x) })
	if c.Log != LogNothing {
		w.log = wire.NewLog(w.Now, c.OnRequest)
		w.LogRequests(w.log)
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
		PreemptEvery: v.PreemptEvery, Latency: latency,
		Store: sim.StoreConfig{
			Watch: v.Watch, ConflictReturnsCurrent: v.ConflictReturnsCurrent, RevisionsPerKey: v.RevisionsPerKey,
			Retry: v.Retry.D(), WatchLag: v.WatchLag.D(), ScanSpread: v.ScanSpread.D(), ServiceTime: v.ServiceTime.D(),
		},
	}
}

// ctxCheckInterval is the simulated time between checks of the context: a few milliseconds of work.
const ctxCheckInterval = 5 * time.Minute

// Run implements World. If the subject loops forever, or blocks outside of its Runtime and Store, the error wraps
// sim.ErrStuck and main never returns.
func (w *Sim) Run(ctx context.Context, main func(context.Context, lock.Runtime)) error {
	s := w.config.Scenario
	running, fail := context.WithCancelCause(ctx)
	w.fail = fail
	node, returned := w.Node(s.Clients), false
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
	// More clients and shorter leases mean more work in the same time. The step has no effect on the run.
	step := max(time.Millisecond, min(ctxCheckInterval, 100*s.TTL.D())/time.Duration(s.Clients))
	for !returned {
		if ctx.Err() != nil { // main may sleep until the next event of its own
			w.Fail(context.Cause(ctx))
		}
		if err := w.World.Run(w.Now() + step); err != nil {
			w.stuck = errors.Is(err, sim.ErrStuck)
			return err
		}
	}
	return nil
}

// startClient boots a client now, and again after each crash.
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

// Stalled implements World.
func (w *Sim) Stalled(time.Duration) time.Duration { return 0 }

// Server implements World.
func (w *Sim) Server() string { return "simulated" }

// Mask implements World.
func (w *Sim) Mask(text string) string { return redact.String(text) }

// Facts implements World. If a task is stuck, they lack the counters and the hash, which it may still change.
func (w *Sim) Facts() Facts {
	f := w.facts
	f.AmbiguousWrites = w.AmbiguousWrites()
	if len(w.config.Scenario.Plan) > 0 {
		f.Planned = w.Firings()
	}
	if !w.stuck {
		counters := w.Counters()
		f.StoreOps, f.Indefinite, f.Events = int64(counters.StoreOps), int64(counters.Indefinite), int64(counters.Events)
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

// simMachine is the Machine of a simulated node.
type simMachine struct {
	w *Sim
	*sim.Node
}

func (m *simMachine) Env() subjects.Env {
	return subjects.Env{
		Client: m.Index(), Owner: OwnerName(m.Index()), Store: m.Store(), Runtime: m.Runtime(),
		Monotonic: m.Monotonic, Wall: m.Wall, Settings: m.w.config.Scenario.Settings(m.Index()), Node: m.Node,
	}
}

func (m *simMachine) Open(env subjects.Env) (subjects.Locker, error) {
	return m.w.config.Subject.New(env)
}

func (m *simMachine) Choose(stream string, n uint64) uint64 { return m.w.Choose(stream, n) }

func (m *simMachine) Access(ctx context.Context, f func()) error { return m.RoundTrip(ctx, f) }

// Watch sets an alarm that polls at the exact instant of expiry, even if the process is paused. A task polls when the
// lock reports a loss, and ends with the lease.
func (m *simMachine) Watch(l subjects.Lease, poll func() bool, nextExpiry func() (time.Duration, bool)) Watch {
	armed := false
	var alarm sim.Alarm
	var arm func(until time.Duration)
	arm = func(until time.Duration) {
		if armed {
			return // the alarm rearms itself for the later expiry
		}
		armed = true
		alarm = m.AtLocal(until, func() {
			armed = false
			poll()
			if until, ok := nextExpiry(); ok {
				arm(until)
			}
		})
	}
	arm(m.Local()) // this task could be preempted, and then paused, while it asks for the expiry
	rt, lost := m.Runtime(), l.Lost()
	rt.Go(func() {
		_ = rt.Sleep(lost, Forever)
		poll()
	})
	return Watch{Rearm: arm, Stop: func() { alarm.Stop() }}
}

// ReachedAt returns now, which is exact because the alarm polls at the instant of expiry.
func (m *simMachine) ReachedAt(local, now time.Duration) (at time.Duration, ok bool) {
	return now, m.Local() >= local
}

// CertainUntil returns now, because everything is noticed when it happens.
func (m *simMachine) CertainUntil(_, now time.Duration) time.Duration { return now }
