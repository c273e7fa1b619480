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
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// shutdownTimeout is how long the tasks of a live run may take to exit after the run. Taking longer is
// an error; for example, a request may be ignoring its context.
const shutdownTimeout = 10 * time.Second

// liveNoticeSlack is how late a loss may be reported on an idle host. Timer lateness measured during
// the run extends it.
const liveNoticeSlack = 500 * time.Millisecond

// liveRun is one run against a real server.
type liveRun struct {
	*run
	// keptVictim is set if client 0 has outlasted its script.
	keptVictim bool
	instance   backend.Instance
	// secrets redacts messages from the server, its client library and the subject.
	secrets *redact.Redactor
	// namespace holds the run's data.
	namespace string
	protocol  live.Protocol // parsed by the proxies, for per-request faults
	// logsAtProxies makes the proxies log the requests of a lock that uses a Store, too.
	logsAtProxies bool
	// skewed are clients that will get wall-clock faults, besides those of the plan.
	skewed []int
	// pool is set if the clients share processes. hosted then counts those that know a proxy's address.
	pool    *pool
	hosted  sync.WaitGroup
	choices *live.SyncChooser
	started time.Time
	begun   atomic.Bool // started is final
	slots   []*slot
	// background has the restarts in progress and the stall monitor.
	background taskGroup
	stalls     stallMonitor
	healed     time.Duration // when the last fault was over
	injected   []sim.Firing  // when each fault really began and ended

	ctx  context.Context // ends with the run
	stop context.CancelCauseFunc
}

// runLive runs a scenario against a real server.
func (rn *Runner) runLive(ctx context.Context, subject subjects.Subject, s scenario.Scenario, log LogLevel) (_ *Result, err error) {
	secrets := redact.FromProcess()
	defer func() { err = secrets.Error(err) }()
	kind, err := backend.Find(rn.Backends, s.Backend)
	if err != nil {
		return nil, err
	}
	protocol := proxyProtocol(subject, s, kind)
	srv, namespace, err := openBackend(ctx, subject, s, kind)
	if err != nil {
		return nil, err
	}
	l := &liveRun{instance: srv, secrets: secrets, namespace: namespace, protocol: protocol,
		started: time.Now(), choices: live.NewSyncChooser(sim.NewRandom(s.Seed))}
	l.run = newRun(s, subject, l.now)
	l.control = rn.control
	l.health.now, l.health.lease = l.now, s.TTL.D()
	if log == LogRequests || l.external() || len(s.Plan) > 0 {
		l.requests = wire.NewLog(l.requestTime, nil)
	}
	l.ctx, l.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	result, err := l.execute(ctx)
	if closeErr := srv.Close(); err == nil && closeErr != nil {
		err = fmt.Errorf("backend %s: %w", s.Backend, closeErr)
	}
	if err != nil {
		return nil, err
	}
	result.Requests = requestsLeadingTo(result, l.requests, secrets.String)
	return result, nil
}

// now is the true time: the host's monotonic clock since the start of the run.
func (l *liveRun) now() time.Duration { return time.Since(l.started) }

// requestTime is like now, but 0 while the clients connect, before the run starts.
func (l *liveRun) requestTime() time.Duration {
	if !l.begun.Load() {
		return 0
	}
	return l.now()
}

// execute starts the clients, injects the faults, and always stops everything at the end.
func (l *liveRun) execute(caller context.Context) (*Result, error) {
	defer l.closeProxies()
	ctx, cancel := context.WithCancel(caller)
	defer cancel()
	l.endEarly = cancel
	if err := l.startAll(ctx); err != nil {
		return nil, errors.Join(err, l.shutdown())
	}
	timed := l.awaitOpening(ctx)
	err := l.inject(ctx, timed)
	l.healed = max(l.now(), timed.HealAt())
	if err == nil {
		l.awaitEnd(ctx)
	}
	end := l.rec.cut()
	for _, s := range l.slots {
		s.flushGrants()
	}
	l.rec.close()
	interrupted := caller.Err() != nil
	if err := errors.Join(err, l.shutdown(), l.failure(), l.protocolError()); err != nil && !interrupted {
		return nil, err
	}
	l.scenario = timed // the clients, which read it, have ended
	return l.result(caller, end, interrupted), nil
}

// startAll connects and starts the clients. True time counts from when they are connected.
func (l *liveRun) startAll(ctx context.Context) error {
	if err := l.connect(ctx); err != nil {
		return err
	}
	return l.begin()
}

// begin starts the clients, which must be connected.
func (l *liveRun) begin() error {
	l.started = time.Now()
	l.begun.Store(true)
	if l.subject.Program != nil {
		if err := l.startPrograms(); err != nil {
			return err
		}
	}
	l.stalls.now = l.now
	l.stalls.watch(l.ctx, l.background.Go)
	for _, s := range l.slots {
		if err := s.current.start(); err != nil {
			return err
		}
	}
	return nil
}

// awaitEnd waits until the liveness phase is over. The phase is extended by the time for which the
// process was stalled, up to maxExtension times its length. If that is not enough, progress is
// unknown.
func (l *liveRun) awaitEnd(ctx context.Context) {
	const maxExtension = 4
	phase := l.scenario.Length() - l.scenario.HealAt()
	for ctx.Err() == nil {
		left := l.healed + phase + min(l.stalls.stalledSince(l.healed), maxExtension*phase) - l.now()
		if left <= 0 {
			return
		}
		sleep(ctx, left)
	}
}

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(max(0, d))
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// connect creates each client's clock, faults and proxy, and connects it.
func (l *liveRun) connect(ctx context.Context) error {
	for i := range l.scenario.Clients {
		s := &slot{run: l, index: i, faults: live.NewStoreFaults(ownerName(i), l.choices)}
		s.clock = live.NewClock(l.now, live.ClockConfig{
			Now: time.Duration(l.choices.Choose("boot", uint64(time.Hour))), Wall: sim.Epoch,
		})
		config := live.ProxyConfig{Name: ownerName(i), Chooser: l.choices, Protocol: l.protocol, Client: i}
		if l.external() || l.logsAtProxies {
			config.Log = l.requests
		} else {
			s.faults.LogTo(l.requests, i)
		}
		l.slots = append(l.slots, s)
		for server, address := range backend.Addresses(l.instance, i) {
			config.Server = server
			if server > 0 {
				config.Name = fmt.Sprintf("%s/%d", ownerName(i), server)
			}
			p, err := live.NewProxy(address, config)
			if err != nil {
				return err
			}
			s.proxies = append(s.proxies, p)
		}
		if l.subject.Program != nil {
			if err := s.fetchCredentials(ctx); err != nil {
				return err
			}
			continue
		}
		in, err := s.prepare(ctx)
		if err != nil {
			return err
		}
		s.install(in)
	}
	return nil
}

// fetchCredentials gets the credentials with which the client's program connects to the server.
func (s *slot) fetchCredentials(ctx context.Context) error {
	connection, err := s.run.instance.Connect(ctx, s.index, "")
	if err != nil {
		return fmt.Errorf("client c%d: %w", s.index, err)
	}
	s.access = connection.Access
	// These may come from a file, such as a kubeconfig. Throwaway servers use one word for user and password.
	s.run.secrets.Add(s.access.Token)
	if s.access.Password != s.access.User {
		s.run.secrets.Add(s.access.Password)
	}
	connection.Close()
	return nil
}

func (l *liveRun) closeProxies() {
	for _, s := range l.slots {
		for _, p := range s.proxies {
			_ = p.Close()
		}
	}
}

// shutdown stops every client and waits for everything that they started.
func (l *liveRun) shutdown() error {
	l.stop(errors.New("the run is over"))
	l.background.wait()
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	var errs []error
	for _, s := range l.slots {
		s.mu.Lock()
		all := slices.Clone(s.finished)
		if s.current != nil {
			all = append(all, s.current)
		}
		errs = append(errs, s.failed)
		s.mu.Unlock()
		for _, in := range all {
			in.end(false)
			errs = append(errs, in.wait(ctx))
		}
		if l.pool == nil { // or the clock is that of a shared process
			errs = append(errs, s.program.closeClock())
		}
	}
	return errors.Join(errs...)
}

func (l *liveRun) result(ctx context.Context, end time.Duration, interrupted bool) *Result {
	r := &Result{
		Scenario: l.scenario, SubjectDigest: l.subject.Digest,
		Server: l.secrets.String(l.instance.Describe()), Params: l.params(end), History: l.rec.history, Interrupted: interrupted,
	}
	for i, e := range r.History { // before the checkers quote them
		if e.Phase == history.Fail || e.Phase == history.Info {
			r.History[i].Detail = l.secrets.String(e.Detail)
		}
	}
	stalls, lateness := l.stalls.result()
	r.Params.Stalls, r.Params.Lateness = stalls, lateness
	r.Params.NoticeSlack = liveNoticeSlack
	r.Params.HealAt = min(l.healed, end)
	if interrupted {
		ctx = context.WithoutCancel(ctx)
	}
	for _, x := range l.injected {
		if isTargeted(x.Fault) {
			r.Firings = append(r.Firings, x)
		}
	}
	allowForPauses(&r.Params, r.Firings)
	if l.external() { // for other locks, the counts of requests show which calls were undisturbed
		l.setDisturbed(&r.Params, nil, l.injected)
	}
	l.check(ctx, r)
	if l.opening.missed.Load() && r.Verdict.Verdict == verdict.OK {
		r.override(verdict.Progress, verdict.Unknown,
			"c0 was not granted the lock before the faults began, so no long hold was tested")
	}
	r.Bypassed = l.bypassed(r.Coverage.Grants)
	for _, s := range l.slots {
		counts := s.faults.Counts()
		r.Counters.StoreOps += int64(counts.Operations)
		r.Counters.Indefinite += int64(counts.Indefinite)
	}
	r.Counters.Events, r.Counters.Virtual, r.Counters.Wall = int64(len(r.History)), end, end
	for _, s := range r.Params.Stalls {
		r.Counters.Stalled += max(0, min(s.To, end)-s.From)
	}
	return r
}

// targets returns the components of the run that faults are injected into.
func (l *liveRun) targets() live.Targets {
	targets := live.Targets{Server: l.instance.Faults().Server()}
	for _, s := range l.slots {
		// Connecting is slow; other faults must not wait for it.
		crash, restart := func() { s.crash(nil) }, func() { l.background.Go(s.restart) }
		c := live.Client{Clock: s.clock, Proxies: s.proxies, Store: s.faults, Crash: crash, Restart: restart}
		if l.subject.Program != nil {
			c.Clock = &s.program
			if live.CanStop {
				c.Stop, c.Continue = s.program.stop, s.program.resume
			}
		} else if l.subject.RealServer {
			c.Clock = nil // a library reads the clock of this process
		}
		targets.Clients = append(targets.Clients, c)
	}
	return targets
}

// inject applies the plan and returns when the safety phase is over.
func (l *liveRun) inject(ctx context.Context, timed scenario.Scenario) error {
	targets := l.targets()
	targets.CutConnections = true
	for _, f := range timed.Plan {
		if err := targets.Check(f); err != nil {
			return fmt.Errorf("fault %s cannot be injected: %w", f.Effect, err)
		}
	}
	phase, cancel := context.WithTimeout(ctx, max(0, timed.HealAt()-l.now()))
	defer cancel()
	var all sync.WaitGroup
	firings, errs := make([]sim.Firing, len(timed.Plan)), make([]error, len(timed.Plan))
	for i, f := range timed.Plan {
		all.Go(func() { firings[i], errs[i] = l.playFault(phase, targets, f) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
		return err
	}
	l.injected = slices.DeleteFunc(firings, func(x sim.Firing) bool { return x.Fault.Effect == "" })
	<-phase.Done()
	return nil
}

// playFault injects a fault of the plan, until its end or that of ctx. x.Fault is zero if it did not fire.
func (l *liveRun) playFault(ctx context.Context, targets live.Targets, f fault.Fault) (x sim.Firing, err error) {
	sleep(ctx, f.Start-l.now())
	if ctx.Err() != nil {
		return x, nil
	}
	armed, fire := context.WithCancel(ctx)
	defer fire()
	end, err := targets.Inject(f, func() {
		x.Fault, x.At = f, l.now()
		fire()
	})
	switch {
	case err != nil:
		return x, err
	case f.Nth == 0:
		sleep(ctx, f.End()-l.now())
	case f.Span() == fault.Instant && !f.Instant() && l.external(): // its connection stays silent
		<-ctx.Done()
	default:
		<-armed.Done()
		sleep(ctx, f.Duration)
	}
	err = end()
	x.Until = l.now()
	return x, err
}

// openBackend opens the scenario's backend with a new namespace, and returns both.
func openBackend(ctx context.Context, subject subjects.Subject, s scenario.Scenario, k backend.Kind) (t backend.Instance, namespace string, err error) {
	o := backend.Options{Namespace: fmt.Sprintf("lockproof-%016x", lock.SystemRuntime{}.Uint64()), PingEvery: s.TTL.D() / 2}
	o.ClockFaults = s.Probe != nil && subject.RealServer // a lock.Store never depends on the server's clock
	if subject.BucketTTL {
		o.Expiry = s.TTL.D()
	}
	if k.NeedsSDK && (!subject.RealServer || k.Open == nil) {
		return nil, "", fmt.Errorf("subject %s needs the store of backend %s, which is in package testbed/sdk", s.Subject, s.Backend)
	}
	if k.NoStore && !subject.RealServer {
		return nil, "", errNeedsStore(s)
	}
	t, err = k.Open(ctx, o)
	if err != nil {
		return nil, "", fmt.Errorf("backend %s: %w", s.Backend, err)
	}
	if subject.RealServer && t.Address(0) == "" && backend.Directory(t) == "" {
		err := fmt.Errorf("backend %s has no network address for a proxy, which subject %s needs because it uses its own client library", s.Backend, s.Subject)
		return nil, "", errors.Join(err, t.Close())
	}
	return t, o.Namespace, nil
}

func errNeedsStore(s scenario.Scenario) error {
	return fmt.Errorf("subject %s needs a store, and backend %s has none: it is for a lock that makes its own connections, such as a program (exec:COMMAND)",
		s.Subject, s.Backend)
}

// rawStore returns store with the unconditional writes that the subject needs, or an error.
// If the store has none and the subject needs none, they always fail.
func rawStore(s scenario.Scenario, subject subjects.Subject, store lock.Store) (subjects.RawStore, error) {
	if store == nil {
		if !subject.RealServer {
			return nil, errNeedsStore(s)
		}
		store = noStore{}
	}
	if _, ok := store.(subjects.ConditionalStore); subject.ValueConditions && !ok {
		return nil, fmt.Errorf("backend %s has no writes that depend on the value, which subject %s needs; the simulator has them", s.Backend, s.Subject)
	}
	if raw, ok := store.(subjects.RawStore); ok {
		return raw, nil
	}
	if subject.Raw {
		return nil, fmt.Errorf("backend %s has no unconditional writes, which subject %s needs", s.Backend, s.Subject)
	}
	return subjects.CASOnly(store), nil
}

// noStore stands in for the store of a backend that has none. Every call fails.
type noStore struct{}

var errNoStore = fmt.Errorf("this backend has no store; use Env.Server: %w", lock.ErrRefused)

// Get implements lock.Store.
func (noStore) Get(context.Context, string) (lock.Record, error) { return lock.Record{}, errNoStore }

// CompareAndSwap implements lock.Store.
func (noStore) CompareAndSwap(context.Context, string, lock.Revision, []byte) (lock.Revision, error) {
	return "", errNoStore
}

// Delete implements lock.Store.
func (noStore) Delete(context.Context, string, lock.Revision) error { return errNoStore }
