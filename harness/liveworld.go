package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// windDown is how long the tasks of a live run may take to end after the run. Taking longer
// is an error, for example of a request that ignores its context.
const windDown = 10 * time.Second

// liveNoticeSlack is how late a loss may be reported on a machine that is not busy. The
// additional lateness of this machine is measured during the run, and extends it.
const liveNoticeSlack = 500 * time.Millisecond

// liveRun is one run against a real server.
type liveRun struct {
	*run
	target backend.Instance
	// secrets redacts what the server, its client library and the subject say.
	secrets *redact.Redactor
	// container names the data of the run.
	container string
	protocol  live.Protocol // in which single calls of a client library go wrong
	choices   *live.SyncChooser
	started   time.Time
	slots     []*slot
	// background are the restarts in progress and the monitor for stalls.
	background tasks
	stalls     stallWatch
	healed     time.Duration // when the last fault was over
	injected   []sim.Firing  // when each fault really began and ended

	ctx  context.Context // ends with the run
	stop context.CancelCauseFunc
}

// runLive runs a scenario against a real server.
func (b *Runner) runLive(ctx context.Context, subject subjects.Subject, s scenario.Scenario, log LogLevel) (_ *Result, err error) {
	secrets := redact.FromProcess()
	defer func() { err = secrets.Error(err) }()
	kind, err := backend.Find(b.Backends, s.Backend)
	if err != nil {
		return nil, err
	}
	protocol, err := spoken(subject, s, kind)
	if err != nil {
		return nil, err
	}
	srv, container, err := openTarget(ctx, subject, s, kind)
	if err != nil {
		return nil, err
	}
	l := &liveRun{target: srv, secrets: secrets, container: container, protocol: protocol, started: time.Now(), choices: live.NewSyncChooser(sim.NewRandom(s.Seed))}
	l.run = newRun(s, subject, l.now)
	l.control = b.control
	l.answers.now, l.answers.lease = l.now, s.TTL.D()
	if log == LogOperations {
		l.run.ops = &opLog{now: l.now}
	}
	l.ctx, l.stop = context.WithCancelCause(context.WithoutCancel(ctx))
	result, err := l.perform(ctx)
	if closeErr := srv.Close(); err == nil && closeErr != nil {
		err = fmt.Errorf("backend %s: %w", s.Backend, closeErr)
	}
	if err != nil {
		return nil, err
	}
	if l.ops != nil {
		result.StoreOps = leadingTo(result, l.ops.ops)
	}
	return result, nil
}

// now is the true time: the host's monotonic clock since the start of the run.
func (l *liveRun) now() time.Duration { return time.Since(l.started) }

// perform starts the clients, injects the faults, and always stops everything at the end.
func (l *liveRun) perform(caller context.Context) (*Result, error) {
	defer l.closeProxies()
	ctx, cancel := context.WithCancel(caller)
	defer cancel()
	l.over = cancel
	if err := l.connect(ctx); err != nil {
		return nil, errors.Join(err, l.windDown())
	}
	l.started = time.Now()
	if l.subject.Program != nil {
		if err := l.startPrograms(); err != nil {
			return nil, errors.Join(err, l.windDown())
		}
	}
	l.stalls.now = l.now
	l.stalls.watch(l.ctx, l.background.Go)
	for _, s := range l.slots {
		if err := s.current.start(); err != nil {
			return nil, errors.Join(err, l.windDown())
		}
	}
	timed := l.awaitOpening(ctx)
	err := l.inject(ctx, timed)
	l.healed = max(l.now(), timed.HealAt())
	if err == nil {
		l.awaitEnd(ctx)
	}
	end := l.rec.cut()
	for _, s := range l.slots {
		s.settle()
	}
	l.rec.close()
	interrupted := caller.Err() != nil
	if err := errors.Join(err, l.windDown(), l.failure(), l.misread()); err != nil && !interrupted {
		return nil, err
	}
	l.scenario = timed // the clients, which read it, have ended
	return l.result(caller, end, interrupted), nil
}

// awaitEnd waits until the liveness phase is over. The phase is extended by the time in which
// the process was stalled, up to maxExtension times. If that is not enough, liveness is
// unknown.
func (l *liveRun) awaitEnd(ctx context.Context) {
	const maxExtension = 4
	phase := l.scenario.Length() - l.scenario.HealAt()
	for ctx.Err() == nil {
		left := l.healed + phase + min(l.stalls.lost(l.healed), maxExtension*phase) - l.now()
		if left <= 0 {
			return
		}
		waitUntil(ctx, left)
	}
}

func waitUntil(ctx context.Context, d time.Duration) {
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
		if address := l.target.Address(i); address != "" {
			p, err := live.NewProxy(address, live.ProxyConfig{Name: ownerName(i), Chooser: l.choices, Protocol: l.protocol, Faults: s.faults})
			if err != nil {
				return err
			}
			s.proxy = p
		}
		l.slots = append(l.slots, s)
		if l.subject.Program != nil {
			if err := s.admit(ctx); err != nil {
				return err
			}
			continue
		}
		in, err := s.prepare(ctx)
		if err != nil {
			return err
		}
		s.take(in)
	}
	return nil
}

// admit gets the credentials with which the client's program connects to the server.
func (s *slot) admit(ctx context.Context) error {
	connection, err := s.run.target.Connect(ctx, s.index, "")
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
		if s.proxy != nil {
			_ = s.proxy.Close()
		}
	}
}

// windDown ends every client and waits for everything that they started.
func (l *liveRun) windDown() error {
	l.stop(errors.New("the run is over"))
	l.background.wait()
	ctx, cancel := context.WithTimeout(context.Background(), windDown)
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
	}
	return errors.Join(errs...)
}

func (l *liveRun) result(ctx context.Context, end time.Duration, interrupted bool) *Result {
	r := &Result{
		Scenario: l.scenario, SubjectDigest: l.subject.Digest,
		Server: l.secrets.String(l.target.Describe()), Params: l.params(end), History: l.rec.history, Interrupted: interrupted,
	}
	for i, e := range r.History { // before the checkers quote them
		if e.Phase == history.Fail || e.Phase == history.Info {
			r.History[i].Detail = l.secrets.String(e.Detail)
		}
	}
	stalls, lateness := l.stalls.found()
	r.Params.Stalls, r.Params.Lateness = stalls, lateness
	r.Params.NoticeSlack = liveNoticeSlack
	r.Params.HealAt = min(l.healed, end)
	if interrupted {
		ctx = context.WithoutCancel(ctx)
	}
	if l.external() { // for other locks, the counts of requests show which calls were undisturbed
		l.disturbed(&r.Params, nil, l.injected)
	}
	l.check(ctx, r, new(linearizability.Checker))
	if l.opening.missed.Load() && r.Verdict.Verdict == linearizability.OK {
		r.overrule(linearizability.Progress, linearizability.Unknown, "c0 was not granted the lock before the faults began, so no long hold was tested")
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

// inject applies the plan and returns when the safety phase is over.
func (l *liveRun) inject(ctx context.Context, timed scenario.Scenario) error {
	targets := live.Targets{}
	can := l.target.Faults()
	targets.Server = live.Server{Stop: can.Stop, Start: can.Start, Failover: can.Failover}
	for _, s := range l.slots {
		// Connecting is slow; other faults must not wait for it.
		crash, restart := func() { s.crash(nil) }, func() { l.background.Go(s.restart) }
		c := live.Client{Clock: s.clock, Proxy: s.proxy, Store: s.faults, Crash: crash, Restart: restart}
		if l.subject.Program != nil {
			c.Clock = &s.programs
			if live.CanStop {
				c.Stop, c.Continue = s.programs.stop, s.programs.resume
			}
		}
		targets.Clients = append(targets.Clients, c)
	}
	injector, err := live.NewInjector(timed.Plan, targets)
	if err != nil {
		return err
	}
	phase, cancel := context.WithTimeout(ctx, max(0, timed.HealAt()-l.now()))
	defer cancel()
	applied, err := injector.Run(phase, l.now)
	if err != nil && ctx.Err() == nil {
		return err
	}
	for _, a := range applied {
		l.injected = append(l.injected, sim.Firing(a))
	}
	waitUntil(ctx, timed.HealAt()-l.now())
	return nil
}
