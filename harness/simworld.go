package harness

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/internal/stopwatch"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// simMachine is one incarnation of a simulated node.
type simMachine struct {
	w       *sim.World
	n       *sim.Node
	index   int
	setting subjects.Settings
	server  subjects.Server
}

func (m *simMachine) env() subjects.Env {
	return subjects.Env{
		Client: m.index, Owner: ownerName(m.index), Store: m.n.Store(), Runtime: m.n.Runtime(),
		Monotonic: m.n.Monotonic, Wall: m.n.Wall, Settings: m.setting, Server: m.server, Node: m.n,
	}
}

func (m *simMachine) choose(stream string, n uint64) uint64 { return m.w.Choose(stream, n) }

func (m *simMachine) access(ctx context.Context, f func()) error { return m.n.RoundTrip(ctx, f) }

// follow implements machine. An alarm looks at the very instant at which the validity ends, even
// if the process is stopped. A task looks when the lock reports a loss, and ends with the lease.
func (m *simMachine) follow(g *grant) {
	armed := false
	var alarm sim.Alarm
	var arm func(until time.Duration)
	arm = func(until time.Duration) {
		if armed {
			return // it is set again for the later end when it goes off
		}
		armed = true
		alarm = m.n.AtLocal(until, func() {
			armed = false
			g.follow()
			if until, ok := g.ahead(); ok {
				arm(until)
			}
		})
	}
	if until, bounded := g.lease.ValidUntil(); bounded {
		arm(until)
	}
	g.rearm, g.stop = arm, func() { alarm.Stop() }
	rt, lost := m.n.Runtime(), g.lease.Lost()
	rt.Go(func() {
		_ = rt.Sleep(lost, forever)
		g.follow()
	})
}

// passed implements machine: an alarm notices an earlier end at once.
func (m *simMachine) passed(local, now time.Duration) (at time.Duration, ok bool) {
	return now, m.n.Local() >= local
}

// trueAt implements machine.
func (m *simMachine) trueAt(local time.Duration) time.Duration { return m.n.TrueAt(local) }

// surely implements machine: everything is noticed when it happens.
func (m *simMachine) surely(_, now time.Duration) time.Duration { return now }

// sent implements machine: the simulator has no proxies.
func (m *simMachine) sent() (n uint64, ok bool) { return 0, false }

func (m *simMachine) die(d time.Duration) { m.n.Crash(d) }

// launch implements machine. Scenario.ValidateFor refuses such a subject.
func (m *simMachine) launch(subjects.Env) (subjects.Locker, error) {
	return nil, errors.New("a program of this machine cannot run in the simulator")
}

// world makes the world of a scenario. chooser may be nil. service is the server that runs in it, if any.
func (b *Runner) world(ctx context.Context, subject subjects.Subject, s scenario.Scenario, chooser sim.Chooser) (w *sim.World, service *backend.Service, err error) {
	switch {
	case chooser != nil:
	case s.Moves != nil:
		chooser = newSchedule(s.Moves.Schedule)
	default:
		chooser = sim.NewRandom(s.Seed)
	}
	cfg := variantConfig(s.World)
	cfg.Moves = movesConfig(s.Moves, s.TTL.D())
	cfg.Chooser, cfg.Plan, cfg.Clients = chooser, s.Plan, s.Clients
	cfg.StuckAfter = b.StuckAfter
	if subject.BucketTTL {
		cfg.Store.BucketTTL = s.TTL.D()
	}
	if subject.Expire != nil {
		cfg.Store.Expire, cfg.Store.Watch = subject.Expire, true
	}
	if service, err = loadService(ctx, s, b.Backends); err != nil {
		return nil, nil, err
	}
	if service != nil {
		cfg.Servers = len(service.Hosts)
	}
	if w, err = sim.New(cfg); err != nil {
		return nil, nil, err
	}
	return w, service, nil
}

func (b *Runner) simulate(ctx context.Context, subject subjects.Subject, s scenario.Scenario, chooser sim.Chooser, log LogLevel) (*Result, error) {
	watch := stopwatch.Start()
	s = s.WithVariant(subject)
	w, service, err := b.world(ctx, subject, s, chooser)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	r := newRun(s, subject, w.Now)
	r.service, r.control = service, b.control
	w.OnTamper(r.tampered)
	var writes []sim.Write
	if log >= LogWrites {
		w.OnWrite(func(x sim.Write) { writes = append(writes, x) })
	}
	if log == LogOperations {
		r.ops = &opLog{now: w.Now}
	}
	r.rec.history = b.history[:0]
	if err := r.serve(w); err != nil {
		return nil, err
	}
	if err := r.populate(w); err != nil {
		return nil, err
	}
	if err = r.runTo(ctx, w, s.HealAt()); err == nil {
		w.Heal()
		err = r.runTo(ctx, w, s.Length()+r.recovery())
	}
	if errors.Is(err, sim.ErrStuck) {
		b.history = nil
		return r.stuck(ctx, err), nil
	}
	if err != nil {
		return nil, err
	}
	r.rec.close()
	b.history = r.rec.history
	result := &Result{Scenario: s, SubjectDigest: r.subject.Digest, SubjectFile: r.subject.File, Server: r.server(), Params: r.params(w.Now()), History: r.rec.history, TraceHash: w.Hash()}
	allowForVariant(s.World, &result.Params, w)
	result.Strikes = w.Firings()
	r.disturbed(&result.Params, s.Plan, result.Strikes)
	counters := w.Counters()
	if w.Now() < s.Length()+r.recovery() {
		result.cutShort()
		ctx = context.WithoutCancel(ctx)
	}
	r.check(ctx, result, &b.checker)
	result.Counters = Counters{
		StoreOps: int64(counters.StoreOps), Events: int64(counters.Events), Indefinite: int64(counters.Indefinite),
		Virtual: w.Now(),
	}
	result.Counters.Wall, _ = watch.Read(1)
	result.Cause = cause(result, writes)
	if r.ops != nil {
		tellFates(r.ops.ops, writes)
		result.StoreOps = leadingTo(result, r.ops.ops)
	}
	return result, nil
}

// glance is the true time between two checks of the context: some milliseconds of work.
const glance = 5 * time.Minute

// runTo runs the world until end, or until ctx ends. How often it checks ctx has no effect on the
// run.
func (r *run) runTo(ctx context.Context, w *sim.World, end time.Duration) error {
	// More clients and shorter leases mean more work in the same time.
	step := max(time.Millisecond, min(glance, 100*r.scenario.TTL.D())/time.Duration(r.scenario.Clients))
	for w.Now() < end && ctx.Err() == nil && r.failure() == nil {
		if err := w.Run(min(w.Now()+step, end)); err != nil {
			return err
		}
	}
	return r.failure()
}

// populate starts a client on each node, and again after each crash. If the subject cannot be
// opened, the run ends with an error.
func (r *run) populate(w *sim.World) error {
	for i := range r.scenario.Clients {
		n := w.Node(i)
		var current *client
		n.OnCrash(func() {
			if current != nil {
				current.crash()
			}
		})
		n.OnStart(func() {
			c, err := r.start(i, &simMachine{w: w, n: n, index: i, setting: r.scenario.Settings(i), server: r.address(i)})
			if err != nil {
				r.fail(err)
				w.Stop()
				return
			}
			current = c
			c.loop(context.Background())
		})
	}
	if err := w.Run(w.Now()); err != nil {
		return err
	}
	return r.failure()
}

// config returns the part of the simulator's configuration that depends on the variant.
func variantConfig(v *scenario.Variant) sim.Config {
	if v == nil { // a real server runs in the simulator
		return sim.Config{}
	}
	return sim.Config{
		PreemptEvery: v.PreemptEvery,
		Store: sim.StoreConfig{
			Watch: v.Watch, ConflictReturnsCurrent: v.ConflictReturnsCurrent, RevisionsPerKey: v.RevisionsPerKey,
			Retry: v.Retry.D(), WatchLag: v.WatchLag.D(),
		},
	}
}

// allow adds to the parameters when aimed faults struck, and extends limits by the delays that the
// variant causes.
func allowForVariant(v *scenario.Variant, p *history.Params, w *sim.World) {
	if v != nil && p.Promises.HandOff > 0 {
		p.Promises.HandOff += 2 * v.WatchLag.D() // a late answer with an old record
	}
	if v != nil && v.PreemptEvery > 0 {
		p.NoticeSlack += 4 * sim.MaxPreempt
	}
	for _, x := range w.Firings() {
		if x.Fault.Kind == fault.TargetedPause {
			p.Faulty = append(p.Faulty, history.Interval{Client: x.Fault.Target, From: x.At, To: x.Until})
		}
	}
}

// tampered records that a record was changed from outside.
func (r *run) tampered(x sim.Tamper) {
	if name := r.lockUnder(x.Key); name != "" {
		r.rec.addAt(x.At, history.Event{Op: history.OpTamper, Phase: history.Info, Lock: name})
	}
}

// lockUnder returns the lock whose record has the given key: its name, perhaps with a prefix added
// by the subject.
func (r *run) lockUnder(key string) string {
	i := slices.IndexFunc(r.locks, func(name string) bool { return key == name })
	if i < 0 {
		i = slices.IndexFunc(r.locks, func(name string) bool { return strings.HasSuffix(key, name) })
	}
	if i < 0 {
		return ""
	}
	return r.locks[i]
}
