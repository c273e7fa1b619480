package harness

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/internal/stopwatch"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// simulatedServer is the Result.Server of a simulated run.
const simulatedServer = "simulated"

// simMachine is one incarnation of a simulated node.
type simMachine struct {
	w       *sim.World
	n       *sim.Node
	index   int
	setting subjects.Settings
}

func (m *simMachine) env() subjects.Env {
	return subjects.Env{
		Client: m.index, Owner: ownerName(m.index), Store: m.n.Store(), Runtime: m.n.Runtime(),
		Monotonic: m.n.Monotonic, Wall: m.n.Wall, Settings: m.setting, Node: m.n,
	}
}

func (m *simMachine) choose(stream string, n uint64) uint64 { return m.w.Choose(stream, n) }

func (m *simMachine) access(ctx context.Context, f func()) error { return m.n.RoundTrip(ctx, f) }

// watch implements machine. An alarm polls at the exact instant of expiry, even if the process is
// paused. A task polls when the lock reports a loss, and ends with the lease.
func (m *simMachine) watch(g *grant) {
	armed := false
	var alarm sim.Alarm
	var arm func(until time.Duration)
	arm = func(until time.Duration) {
		if armed {
			return // the alarm rearms itself for the later expiry
		}
		armed = true
		alarm = m.n.AtLocal(until, func() {
			armed = false
			g.poll()
			if until, ok := g.nextExpiry(); ok {
				arm(until)
			}
		})
	}
	arm(m.n.Local()) // this task could be preempted, and then paused, while it asks for the expiry
	g.rearm, g.stop = arm, func() { alarm.Stop() }
	rt, lost := m.n.Runtime(), g.lease.Lost()
	rt.Go(func() {
		_ = rt.Sleep(lost, forever)
		g.poll()
	})
}

// reachedAt implements machine. Returning now is exact, because the alarm polls at the instant of
// expiry.
func (m *simMachine) reachedAt(local, now time.Duration) (at time.Duration, ok bool) {
	return now, m.n.Local() >= local
}

// trueAt implements machine.
func (m *simMachine) trueAt(local time.Duration) time.Duration { return m.n.TrueAt(local) }

// certainUntil implements machine: everything is noticed when it happens.
func (m *simMachine) certainUntil(_, now time.Duration) time.Duration { return now }

// bytesSent implements machine: the simulator has no proxies.
func (m *simMachine) bytesSent() (n uint64, ok bool) { return 0, false }

func (m *simMachine) die(d time.Duration) { m.n.Crash(d) }

// launch implements machine. Scenario.ValidateFor refuses such a subject.
func (m *simMachine) launch(subjects.Env) (subjects.Locker, error) {
	return nil, errors.New("a program cannot run in the simulator")
}

// newWorld creates the world of a scenario.
func (rn *Runner) newWorld(subject subjects.Subject, s scenario.Scenario) (*sim.World, error) {
	cfg := variantConfig(s.World)
	cfg.Chooser, cfg.Plan, cfg.Clients = sim.NewRandom(s.Seed), s.Plan, s.Clients
	cfg.StuckAfter = rn.StuckAfter
	if subject.BucketTTL {
		cfg.Store.BucketTTL = s.TTL.D()
	}
	return sim.New(cfg)
}

func (rn *Runner) simulate(ctx context.Context, subject subjects.Subject, s scenario.Scenario, log LogLevel) (*Result, error) {
	watch := stopwatch.Start()
	s = s.WithVariant(subject)
	w, err := rn.newWorld(subject, s)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	r := newRun(s, subject, w.Now)
	r.control = rn.control
	w.OnTamper(r.recordTamper)
	var writes []sim.Write
	if log >= LogWrites {
		w.OnWrite(func(x sim.Write) { writes = append(writes, x) })
	}
	if log == LogRequests {
		r.requests = wire.NewLog(w.Now, nil)
		w.LogRequests(r.requests)
	}
	r.rec.history = rn.history[:0]
	if err := r.startClients(w); err != nil {
		return nil, err
	}
	if err = r.runTo(ctx, w, s.HealAt()); err == nil {
		w.Heal()
		err = r.runTo(ctx, w, s.Length())
	}
	if errors.Is(err, sim.ErrStuck) {
		rn.history = nil
		return r.stuckResult(ctx, err), nil
	}
	if err != nil {
		return nil, err
	}
	r.rec.close()
	rn.history = r.rec.history
	result := &Result{Scenario: s, Server: simulatedServer, Params: r.params(w.Now()), History: r.rec.history, TraceHash: w.Hash()}
	result.Firings = slices.DeleteFunc(w.Firings(), func(x sim.Firing) bool { return !isTargeted(x.Fault) })
	result.Params.LostWrites = append(result.Params.LostWrites, w.AmbiguousWrites()...)
	allowForVariant(s.World, &result.Params, result.Firings)
	setOutages(&result.Params, s, result.Firings)
	r.setDisturbed(&result.Params, s.Plan, result.Firings)
	counters := w.Counters()
	if w.Now() < s.Length() {
		result.markInterrupted()
		ctx = context.WithoutCancel(ctx)
	}
	r.check(ctx, result)
	result.Counters = Counters{
		StoreOps: int64(counters.StoreOps), Events: int64(counters.Events), Indefinite: int64(counters.Indefinite),
		Virtual: w.Now(),
	}
	result.Counters.Wall, _ = watch.Read(1)
	result.Cause = cause(result, writes)
	result.Requests = requestsLeadingTo(result, r.requests, redact.String)
	return result, nil
}

// ctxCheckInterval is the simulated time between checks of the context: a few milliseconds of work.
const ctxCheckInterval = 5 * time.Minute

// runTo runs the world until end, or until ctx ends. How often it checks ctx has no effect on the
// run.
func (r *run) runTo(ctx context.Context, w *sim.World, end time.Duration) error {
	// More clients and shorter leases mean more work in the same time.
	step := max(time.Millisecond, min(ctxCheckInterval, 100*r.scenario.TTL.D())/time.Duration(r.scenario.Clients))
	for w.Now() < end && ctx.Err() == nil && r.failure() == nil {
		if err := w.Run(min(w.Now()+step, end)); err != nil {
			return err
		}
	}
	return r.failure()
}

// startClients starts a client on each node, and again after each crash. If the subject cannot be
// opened, the run ends with an error.
func (r *run) startClients(w *sim.World) error {
	for i := range r.scenario.Clients {
		n := w.Node(i)
		var current *client
		n.OnCrash(func() {
			if current != nil {
				current.crash()
			}
		})
		n.OnStart(func() {
			c, err := r.start(i, &simMachine{w: w, n: n, index: i, setting: r.scenario.Settings(i)})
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
			Retry: v.Retry.D(), WatchLag: v.WatchLag.D(), ServiceTime: v.ServiceTime.D(),
		},
	}
}

// allowForVariant extends the limits in p by the delays that v causes, and adds the targeted pauses
// that fired.
func allowForVariant(v *scenario.Variant, p *history.Params, firings []sim.Firing) {
	if p.Promises.HandOff > 0 {
		p.Promises.HandOff += 2 * v.WatchLag.D() // a late response with a stale record
	}
	if v.PreemptEvery > 0 {
		p.NoticeSlack += 4 * sim.MaxPreempt
	}
	allowForPauses(p, firings)
}

// setOutages states in p what the simulated network and store did to each client, if a promise
// depends on it.
func setOutages(p *history.Params, s scenario.Scenario, firings []sim.Firing) {
	if p.Promises.MaxRoundTrip == 0 && p.Promises.WaitRoundTrips == 0 {
		return
	}
	for i := range s.Clients {
		p.RoundTrips = append(p.RoundTrips, sim.MaxRoundTrip+s.World.Client(i).Distance.D()+s.World.ServiceTime.D())
	}
	p.Reconnect = time.Duration(s.World.Handshake) * slices.Max(p.RoundTrips)
	for _, i := range faultIntervals(s.Plan, firings, s.MaxClockDriftPPM, p.HealAt) {
		i.To += p.Reconnect + s.Backlog()
		p.Outages = append(p.Outages, i)
	}
}

// allowForPauses adds the targeted pauses that fired to p.
func allowForPauses(p *history.Params, firings []sim.Firing) {
	for _, x := range firings {
		if x.Fault.Effect == fault.Pause {
			p.Paused = append(p.Paused, history.Interval{Client: x.Fault.Target, From: x.At, To: x.Until})
		}
	}
}

// recordTamper records that a record was changed from outside.
func (r *run) recordTamper(x sim.Tamper) {
	if name := r.lockForKey(x.Key); name != "" {
		r.rec.addAt(x.At, history.Event{Op: history.OpTamper, Phase: history.Info, Lock: name})
	}
}

// lockForKey returns the lock whose record has the given key, or "". The key is the lock's name,
// possibly with a prefix added by the subject.
func (r *run) lockForKey(key string) string {
	i := slices.IndexFunc(r.locks, func(name string) bool { return key == name })
	if i < 0 {
		i = slices.IndexFunc(r.locks, func(name string) bool { return strings.HasSuffix(key, name) })
	}
	if i < 0 {
		return ""
	}
	return r.locks[i]
}

// stuckResult returns the result of a run in which the subject got stuck: it loops forever, or blocks
// outside of its Runtime and Store. That is a violation by the subject, and not an error that
// would end a sweep.
//
// The stuck goroutine cannot be stopped and may still record events. So the memory of this run is
// not reused, and the world is not accessed any more.
func (r *run) stuckResult(ctx context.Context, cause error) *Result {
	r.rec.close()
	end := time.Duration(0)
	if last := len(r.rec.history) - 1; last >= 0 {
		end = time.Duration(r.rec.history[last].At)
	}
	result := &Result{
		Scenario: r.scenario, Server: simulatedServer, Params: r.params(end), History: r.rec.history, Stuck: cause.Error(),
	}
	result.Params.HealAt = min(result.Params.HealAt, end)
	r.check(ctx, result)
	result.override(verdict.CallReturns, verdict.Violation, "a call of the subject got stuck at "+end.String()+
		": it loops forever or blocks outside of its Runtime and Store, "+innermostFrame(result.Stuck))
	result.Counters = Counters{Events: int64(len(result.History)), Virtual: end}
	return result
}

// innermostFrame names the first function on a stack that is not part of the standard library.
func innermostFrame(stack string) string {
	for line := range strings.Lines(stack) {
		line = strings.TrimSpace(line)
		name, _, call := strings.Cut(line, "(")
		if call && strings.Contains(name, "/") && !strings.Contains(line, " ") {
			return "in " + line[:strings.LastIndex(line, "(")]
		}
	}
	return "in an unknown function"
}
