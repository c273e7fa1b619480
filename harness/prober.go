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

// Prober runs the probes of one subject on one backend. It is safe for concurrent use.
//
// In the simulator, each probe has a world of its own. Live probes share one server, and reuse clients,
// because a process can take longer to start than a probe to run. Each gets new lock names, and clients
// that a probe has left in doubt are replaced.
type Prober struct {
	subject  subjects.Subject
	scenario scenario.Scenario
	backends []backend.Kind

	// For live probes:
	instance  backend.Instance
	namespace string
	secrets   *redact.Redactor
	names     atomic.Int64 // lock names used so far
	// server is held exclusively by a probe that disturbs the server.
	server sync.RWMutex
	// starts limits the number of sessions that start at once, which takes much CPU time.
	starts chan struct{}
	memory atomic.Uint64

	mu   sync.Mutex
	idle []*session
}

// NewProber opens the backend of s, which gives the settings of all probes. The caller must call Close.
func NewProber(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends ...backend.Kind) (*Prober, error) {
	if err := s.ValidateFor(subject); err != nil {
		return nil, err
	}
	// Of the workload's random choices, a probe makes only one: it always asks a lease for its validity.
	s.Workload = scenario.Workload{Ask: 1000}
	p := &Prober{subject: subject, scenario: s, backends: backends, secrets: redact.FromProcess(), starts: make(chan struct{}, 1)}
	if scenario.Simulated(s.Backend) {
		return p, nil
	}
	kind, err := backend.Find(backends, s.Backend)
	if err == nil {
		p.instance, p.namespace, err = openBackend(ctx, subject, s, kind)
	}
	if err != nil {
		return nil, p.secrets.Error(err)
	}
	return p, nil
}

// Run runs the probe of s, which must differ from the Prober's scenario only in Probe. If the fault
// cannot be injected here, the error wraps errors.ErrUnsupported. If the lock does not work at all, it
// wraps ErrSetup.
func (p *Prober) Run(ctx context.Context, s scenario.Scenario) (*Result, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	script, err := findScript(s.Probe.Script)
	if err != nil {
		return nil, err
	}
	if p.instance == nil {
		return p.simulate(ctx, s, script)
	}
	r, err := p.runLive(ctx, s, script)
	return r, p.secrets.Error(err)
}

// SessionMemory returns the most memory, in bytes, that the processes of one probe were seen to use. It
// is 0 if the clients are not processes.
func (p *Prober) SessionMemory() uint64 { return p.memory.Load() }

// Close stops all clients and closes the backend. No Run may be in progress.
func (p *Prober) Close() error {
	p.closeIdle()
	if p.instance != nil {
		if err := p.instance.Close(); err != nil {
			return p.secrets.Error(fmt.Errorf("backend %s: %w", p.scenario.Backend, err))
		}
	}
	return nil
}

// runOneProbe runs a scenario that has a probe.
func runOneProbe(ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind) (*Result, error) {
	p, err := NewProber(ctx, subject, s, backends...)
	if err != nil {
		return nil, err
	}
	r, err := p.Run(ctx, s)
	if err := errors.Join(err, p.Close()); err != nil {
		return nil, err
	}
	return r, nil
}

// forProbes makes r play probes in place of the random workload. It returns the notifier of their
// directors.
func (r *run) forProbes(now func() time.Duration, sendsRequests bool) *notifier {
	changed := new(notifier)
	r.dispatcher, r.requests, r.sendsRequests = newDispatcher(), wire.NewLog(now, changed.notify), sendsRequests
	return changed
}

// nameLocks gives the run n new lock names. They have a fixed length, so that requests in an unknown
// protocol have the same size in every probe.
func (r *run) nameLocks(names *atomic.Int64, n int) {
	r.locks = make([]string, n)
	for i := range r.locks {
		r.locks[i] = fmt.Sprintf("lock-%05d", names.Add(1))
	}
}

// play warms up the cold clients and runs a probe, on a task of d's runtime.
func (d *director) play(script func(*director), names *atomic.Int64, cold []int) {
	if len(cold) > 0 {
		d.run.nameLocks(names, d.run.scenario.Clients)
		d.warmUp(cold)
		d.claims = nil
	}
	var locks []string
	if !d.halted() { // or calls of the warm-up may still be looking up their locks
		d.run.nameLocks(names, d.run.scenario.Locks)
		locks = d.run.locks
	}
	d.began = d.now()
	if script != nil {
		d.direct(script)
	}
	for i := range d.run.scenario.Clients {
		if c := d.run.dispatcher.client(i); c != nil {
			c.flushGrants()
		}
	}
	d.history = d.run.rec.take(d.began, locks)
	d.ended = d.now()
}

func allClients(s scenario.Scenario) []int {
	all := make([]int, s.Clients)
	for i := range all {
		all[i] = i
	}
	return all
}

// simProbeWorld is the simulator as a probeWorld.
type simProbeWorld struct{ w *sim.World }

func (s simProbeWorld) inject(f fault.Fault, fired func()) (end func() error, err error) {
	return s.w.Inject(f, fired)
}

func (simProbeWorld) breakContract(scenario.ProbeFault, time.Duration) (begin, end func() error, err error) {
	return nil, nil, unsupported("the simulated servers keep their contract in probes")
}

func (simProbeWorld) stalledSince(time.Duration) time.Duration { return 0 }

// unsupported is the reason why a fault cannot be injected.
type unsupported string

func (u unsupported) Error() string { return string(u) }

// Unwrap returns errors.ErrUnsupported.
func (unsupported) Unwrap() error { return errors.ErrUnsupported }

// simulate runs a probe in a new simulated world. The director is a task of the observer.
func (p *Prober) simulate(ctx context.Context, s scenario.Scenario, script func(*director)) (*Result, error) {
	s = s.WithVariant(p.subject)
	settings := p.scenario
	settings.World = s.World
	w, service, err := (&Runner{Backends: p.backends}).newWorld(ctx, p.subject, settings)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	r := newRun(settings, p.subject, w.Now)
	r.service = service
	d := &director{run: r, probe: *s.Probe, world: simProbeWorld{w}, ctx: ctx, changed: r.forProbes(w.Now, true)}
	w.LogRequests(r.requests)
	r.dispatcher.submit(observer, func(_ context.Context, c *client) {
		d.rt = c.rt
		d.play(script, new(atomic.Int64), allClients(s))
	})
	if err := r.startService(w); err != nil {
		return nil, err
	}
	err = r.startClients(w)
	for err == nil && d.ended == 0 && ctx.Err() == nil {
		err = r.runTo(ctx, w, w.Now()+d.period()/checksPerLease)
	}
	if errors.Is(err, sim.ErrStuck) {
		return r.stuckProbe(ctx, s, err), nil
	}
	if err := errors.Join(ctx.Err(), d.err); err != nil {
		return nil, err
	}
	if err != nil && !d.hasFired() {
		return nil, err
	}
	if err != nil {
		return d.failed(s, r.serverDescription(), err), nil
	}
	result := d.result(s, r.serverDescription())
	result.TraceHash = w.Hash()
	allowForVariant(s.World, &result.Params, nil)
	d.check(ctx, result)
	return result, nil
}

// session is the clients of live probes, with their proxies and processes. It runs one probe at a time.
type session struct {
	*liveRun
	changed *notifier
	cold    []int // clients that have not taken a turn since they started
	// faulted reports that a fault has hit the victim since it started. restartVictim makes the next probe
	// begin with a new one.
	faulted, restartVictim bool
}

func (p *Prober) runLive(ctx context.Context, s scenario.Scenario, script func(*director)) (*Result, error) {
	if s.Probe.Fault.OnServer() {
		if err := serverSupports(p.instance.Faults(), s.Probe.Fault); err != nil {
			return nil, err
		}
		p.server.Lock()
		defer p.server.Unlock()
		defer p.closeIdle() // their connections are broken
	} else {
		p.server.RLock()
		defer p.server.RUnlock()
	}
	ss, err := p.takeSession(ctx)
	if err != nil {
		return nil, err
	}
	d, err := ss.play(ctx, &p.names, *s.Probe, script)
	if missed := s.Probe.Fault != "" && !d.hasFired(); missed && ss.faulted && err == nil && !d.aborted {
		// An earlier fault may have changed the victim's requests for good, for example to a fallback.
		ss.restartVictim = true
		d, err = ss.play(ctx, &p.names, *s.Probe, script)
	}
	if err = errors.Join(ctx.Err(), err); err != nil {
		p.putSession(ss, errors.Is(err, errors.ErrUnsupported) && !d.hasFired())
		return nil, err
	}
	server := p.secrets.String(p.instance.Describe())
	if err := ss.failure(); err != nil {
		p.putSession(ss, false)
		if !d.hasFired() {
			return nil, err
		}
		return d.failed(s, server, p.secrets.Error(err)), nil
	}
	r := d.result(s, server)
	ss.addHostDelays(r, d.began)
	p.redact(r, d.symptoms)
	p.noteMemory(ss)
	p.putSession(ss, !d.aborted)
	d.check(ctx, r)
	return r, nil
}

// serverSupports returns an error if the backend cannot inject f.
func serverSupports(can backend.Faults, f scenario.ProbeFault) error {
	switch {
	case f == scenario.ServerRestart && can.Stop == nil:
		return unsupported("this server is not ours to stop")
	case f == scenario.ServerFailover && can.Failover == nil, f == scenario.ServerLosesWrites && can.LoseWrites == nil:
		return unsupported("this backend has no such replica")
	case f == scenario.ServerClockAhead && can.Clock == nil:
		return unsupported("the clock of this server cannot be set")
	}
	return nil
}

func (p *Prober) redact(r *Result, symptoms []Symptom) {
	for i := range r.History {
		r.History[i].Detail = p.secrets.String(r.History[i].Detail)
	}
	for i := range r.Requests {
		q := &r.Requests[i]
		q.Text, q.Reply = p.secrets.String(q.Text), p.secrets.String(q.Reply)
	}
	for i := range symptoms {
		symptoms[i].Detail = p.secrets.String(symptoms[i].Detail)
	}
}

func (p *Prober) noteMemory(s *session) {
	var sum uint64
	for _, slot := range s.slots {
		slot.program.mu.Lock()
		process := slot.program.process
		slot.program.mu.Unlock()
		if process != nil {
			sum += process.Memory()
		}
	}
	for known := p.memory.Load(); known < sum && !p.memory.CompareAndSwap(known, sum); known = p.memory.Load() {
	}
}

// takeSession returns an idle session, or starts one and warms it up.
func (p *Prober) takeSession(ctx context.Context) (*session, error) {
	if s := p.popIdle(); s != nil {
		return s, nil
	}
	select {
	case p.starts <- struct{}{}:
		defer func() { <-p.starts }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s := p.popIdle(); s != nil {
		return s, nil
	}
	l := &liveRun{instance: p.instance, secrets: p.secrets, namespace: p.namespace, started: time.Now(), choices: live.NewSyncChooser(sim.NewRandom(p.scenario.Seed))}
	l.run = newRun(p.scenario, p.subject, l.now)
	l.health.now, l.health.lease = l.now, p.scenario.TTL.D()
	l.ctx, l.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	s := &session{liveRun: l, changed: l.forProbes(l.requestTime, !l.external() || p.instance.Address(0) != ""), cold: allClients(p.scenario)}
	l.endEarly = s.changed.notify
	err := l.startAll(ctx)
	if err == nil {
		_, err = s.play(ctx, &p.names, scenario.Probe{}, nil)
	}
	if err = errors.Join(l.failure(), err); err != nil {
		p.putSession(s, false)
		return nil, err
	}
	return s, nil
}

func (p *Prober) popIdle() *session {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	s := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return s
}

// putSession keeps a session for another probe if it is sound, and otherwise closes it.
func (p *Prober) putSession(s *session, sound bool) {
	if !sound {
		_ = s.shutdown() // it fails if a call hangs, which the probe has reported
		s.closeProxies()
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, s)
}

func (p *Prober) closeIdle() {
	var all sync.WaitGroup
	for s := p.popIdle(); s != nil; s = p.popIdle() {
		all.Go(func() { p.putSession(s, false) })
	}
	all.Wait()
}

// play runs a probe on the calling goroutine. If script is nil, it only warms up the clients.
func (s *session) play(ctx context.Context, names *atomic.Int64, probe scenario.Probe, script func(*director)) (*director, error) {
	rt := live.NewRuntime(live.NewClock(s.now, live.ClockConfig{}))
	d := &director{run: s.run, probe: probe, world: s, rt: rt, ctx: ctx, changed: s.changed}
	defer context.AfterFunc(ctx, s.changed.notify)()
	if probe.Fault.OnClock() {
		d.fail(s.prepareClock())
	}
	if s.restartVictim && !d.aborted {
		d.restart()
		d.firings, s.cold, s.faulted, s.restartVictim = nil, []int{victim}, false, false
	}
	d.play(script, names, s.cold)
	s.faulted = s.faulted || d.hasFired()
	s.cold = nil
	if d.reopened || slices.ContainsFunc(d.firings, func(f sim.Firing) bool { return f.Fault.Kind == fault.Crash }) {
		s.cold = []int{victim}
	}
	rt.Kill(live.ErrKilled)
	return d, errors.Join(d.err, rt.Wait(context.Background()))
}

// prepareClock makes the victim's wall clock settable, which for a program takes a new process.
func (s *session) prepareClock() error {
	switch state := &s.slots[victim].program; {
	case s.subject.Program != nil:
		if state.fakeClock {
			return nil
		}
		state.fakeClock = true
		if err := state.clockError(); err != nil {
			state.fakeClock = false
			return err
		}
		s.restartVictim = true
	case s.subject.RealServer:
		return unsupported("a library in this process reads the host's clock; run it as a program")
	}
	return nil
}

// addHostDelays adds the host's stalls since a true time to the parameters of r.
func (s *session) addHostDelays(r *Result, since time.Duration) {
	stalls, lateness := s.stalls.result()
	for _, stall := range stalls {
		if stall.To > since {
			stall.From, stall.To = max(0, stall.From-since), stall.To-since
			r.Params.Stalls = append(r.Params.Stalls, stall)
			r.Counters.Stalled += max(0, min(stall.To, r.Params.End)-stall.From)
		}
	}
	r.Params.Lateness, r.Params.NoticeSlack = lateness, liveNoticeSlack
}

func (s *session) inject(f fault.Fault, fired func()) (end func() error, err error) {
	return s.targets().Inject(f, fired)
}

func (s *session) breakContract(f scenario.ProbeFault, shift time.Duration) (begin, end func() error, err error) {
	can := s.instance.Faults()
	if f == scenario.ServerLosesWrites {
		end, err = can.LoseWrites()
		return func() error { return nil }, end, err
	}
	reset := func() error { return can.Clock(0) }
	return func() error { return can.Clock(shift) }, reset, reset()
}

func (s *session) stalledSince(from time.Duration) time.Duration { return s.stalls.stalledSince(from) }
