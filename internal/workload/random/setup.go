package random

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxFixedLease is how long a control run waits for a takeover. Libraries with their own lease setting
// default to a minute or less.
const maxFixedLease = 70 * time.Second

// CheckSetup returns an error that wraps executor.ErrSetup if r's verdict is caused by the set-up. A symptom
// alone could be a bug in the lock, so it confirms the cause with control runs. properties are the
// results of r or of its sweep; they ensure that a set-up error never hides two concurrent holders.
func CheckSetup(ctx context.Context, subject subjects.Subject, r *executor.Result, properties []verdict.Property, backends []backend.Kind) error {
	s := r.Scenario
	if r.Interrupted || r.Stuck != "" {
		return nil
	}
	if _, err := registry.Find(s.Subject); err == nil && !s.ImpliesProcesses() {
		return nil // a built-in subject has no adapter
	}
	var unsafe []string
	for _, p := range properties {
		if p.Class == verdict.Safety && p.Verdict == verdict.Violation && !p.Informational {
			unsafe = append(unsafe, p.Name)
		}
	}
	status := func(name string) verdict.Status {
		p, _ := r.Verdict.Property(name)
		return p.Verdict
	}
	c := controlRunner{subject, s, backends}
	switch lease := r.Params.Promises.ShortestLease; {
	case lease > s.TTL.D() && lease < history.Forever && slices.Equal(unsafe, []string{verdict.LockLinearizability}):
		return fmt.Errorf("%w: the lock promises a shortest_lease of %s, but the ttl is %s; derive the promise from the settings, or raise the ttl",
			executor.ErrSetup, lease, s.TTL)
	case len(unsafe) > 0:
		return nil
	case r.Bypassed:
		return fmt.Errorf("%w: the lock was granted without a request to the client's proxy, so no network fault reaches it; "+
			"connect only to the server address that the harness gives, or limit the faults to pause and crash", executor.ErrSetup)
	case r.Coverage.Grants == 0 || noReleaseSucceeds(r.History):
		if _, err := c.run(ctx, s.TTL, 0, 0); err != nil {
			return err
		}
	}
	if r.Coverage.Grants > 0 && (status(verdict.Progress) == verdict.Violation || noTakeoverInPrologue(r)) {
		if err := c.fixedLease(ctx, time.Duration(r.Params.LivenessTTLs)*s.TTL.D()); err != nil {
			return err
		}
	}
	if status(verdict.RenewalInterval) == verdict.Violation && !reportsRenewals(r.History) {
		return c.unreportedRenewals(ctx)
	}
	return nil
}

// noTakeoverInPrologue reports whether no client took over from the holder that the prologue cut off.
func noTakeoverInPrologue(r *executor.Result) bool {
	s := r.Scenario
	if len(s.Plan) == 0 || s.Plan[0].Start >= s.Prologue.End() {
		return false
	}
	return !slices.ContainsFunc(r.History, func(e history.Event) bool {
		at := time.Duration(e.At)
		takeover := e.Op == history.OpAcquire && e.Phase == history.OK && e.Client != 0
		return takeover && at > s.Prologue.HoldAt.D() && at < s.Prologue.HoldEnd()
	})
}

// noReleaseSucceeds reports whether h has releases that returned, and all have failed.
func noReleaseSucceeds(h history.Events) (failed bool) {
	for _, e := range h {
		if e.Op != history.OpRelease || e.Phase == history.Invoke || e.Detail == call.ByClose {
			continue
		}
		if e.Phase == history.OK {
			return false
		}
		failed = true
	}
	return failed
}

// controlRunner makes control runs for a scenario.
type controlRunner struct {
	subject  subjects.Subject
	scenario scenario.Scenario
	stores   []backend.Kind
}

// fixedLease returns an error if a takeover takes longer than the liveness bound whatever the ttl is. If it
// grows with the ttl or never happens, the lock is to blame.
func (c controlRunner) fixedLease(ctx context.Context, bound time.Duration) error {
	ttl := c.scenario.TTL
	first, err := c.run(ctx, ttl, 0, maxFixedLease)
	if err != nil || first.takeover <= bound {
		return err
	}
	// With twice the ttl, wait until halfway between the same time and twice the time.
	second, err := c.run(ctx, 2*ttl, 0, first.takeover*3/2)
	if err != nil || second.takeover <= bound {
		return err
	}
	return fmt.Errorf("%w: the lease does not follow the ttl: a crashed holder is replaced after %s with a ttl of %s, and after %s with %s; "+
		"pass the ttl to the library, or set it to the library's lease",
		executor.ErrSetup, first.takeover.Round(time.Millisecond), ttl, second.takeover.Round(time.Millisecond), 2*ttl)
}

// unreportedRenewals returns an error if a lease outlasts several ttl without a reported renewal.
func (c controlRunner) unreportedRenewals(ctx context.Context) error {
	ttl := c.scenario.TTL
	hold := 3 * ttl
	found, err := c.run(ctx, ttl, hold.D(), 0)
	if err != nil || !found.held || found.renewed {
		return err
	}
	return fmt.Errorf("%w: the lock promises renew_every and kept a lease of %s for %s, but reported no renewal; "+
		`report renewals (Env.Observe, or "renewing" and "renewed"), or drop the promise`, executor.ErrSetup, ttl, hold)
}

// control is what a control run has found.
type control struct {
	held     bool          // until it crashed, c0 considered its lease valid, and c1 was not granted the lock
	renewed  bool          // a renewal was reported
	takeover time.Duration // from the crash to the grant of c1; 0 if there was none
}

// run makes a run without faults, in which c0 holds the lock for hold and crashes, and c1 then waits for at most wait.
// It returns only errors that wrap executor.ErrSetup: a run that fails otherwise finds nothing, and the verdict stands.
func (c controlRunner) run(ctx context.Context, ttl scenario.Duration, hold, wait time.Duration) (found control, err error) {
	s := c.scenario
	s.Clients, s.Locks, s.TTL, s.Leases, s.Kinds, s.Plan, s.Prologue, s.World = 2, 1, ttl, nil, nil, nil, nil, nil
	play := func(d *executor.Driver) error {
		if err := warmUp(d); err != nil {
			return err
		}
		name := d.NewLock()
		holder := d.Acquire(0, name)
		holder.Wait(limits.StartupTime)
		waiter := d.Acquire(1, name)
		stolen := waiter.Wait(hold)
		found.held = !stolen && holder.Check(limits.StartupTime)
		_, err := d.Inject(fault.Fault{Effect: fault.Crash}, nil)
		if crashed := d.Now(); !stolen && waiter.Wait(wait) {
			found.takeover = d.Now() - crashed
		}
		found.renewed = reportsRenewals(d.Record(0, []string{name}, false).History)
		return err
	}
	lab := executor.Lab{Backends: c.stores}
	err = errors.Join(lab.Run(ctx, executor.Script{Subject: c.subject, Scenario: s, Cold: true, Play: play}), lab.Close())
	if err != nil && !errors.Is(err, executor.ErrSetup) {
		return control{}, nil
	}
	return found, err
}
