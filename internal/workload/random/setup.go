package random

// This file tells a wrong set-up from a bug in the lock. For example, if an adapter does not pass
// the ttl to its library, takeovers are slow and the lock seems stuck, although the library is
// correct. If a run suggests such a mistake, a control run tests the suspicion. A control run is a
// short run with two clients and one lock, and its only fault is a crash of the holder.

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
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxFixedLease is the longest time that a control run waits for a takeover. A library may ignore
// the ttl and give all its leases a default length. Such defaults are a minute or less, so this wait
// outlasts them. In this name, "fixed" means of constant length, whether or not the lease is renewed.
const maxFixedLease = 70 * time.Second

// CheckSetup returns an error that wraps executor.ErrSetup if the verdict of the run r is caused by
// the adapter or the settings, and not by the lock. Otherwise it returns nil. If a symptom could
// come from either the set-up or the lock, CheckSetup makes control runs to find out which. The
// backends parameter must contain the scenario's backend, as for [Run].
//
// A set-up error is reported in place of the verdict, so it could hide a serious bug, such as two
// concurrent holders. CheckSetup therefore normally returns nil if a safety property is violated. It
// looks for such violations in the properties parameter, and reads everything else from r. For a
// single run, pass r.Verdict.Properties. If r is one run of a campaign, pass the properties of the
// whole campaign, because another of its runs may have such a violation.
func CheckSetup(
	ctx context.Context, subject subjects.Subject, r *executor.Result,
	properties []verdict.Property, backends []backend.Kind,
) error {
	s := r.Scenario
	if r.Interrupted || r.Stuck != "" {
		return nil // the run was canceled, or the subject hung in the simulator
	}
	if _, err := registry.Find(s.Subject); err == nil && !s.ImpliesProcesses() {
		return nil // a built-in subject that runs in this process has no adapter to get wrong
	}
	var unsafe []string // the names of the violated safety properties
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
		// This is the one safety violation that is blamed on the set-up. For example, the ttl is 2s, but
		// the adapter promises that every lease lasts at least 10s. c0 crashes, and c1 rightly takes
		// over after 2s. The checker trusts the promise, and so finds that c1 was granted a lock that c0
		// still had.
		return fmt.Errorf("%w: the lock promises a shortest_lease of %s, but the ttl is %s; "+
			"derive the promise from the settings, or raise the ttl",
			executor.ErrSetup, lease, s.TTL)
	case len(unsafe) > 0:
		return nil
	case r.Bypassed:
		return fmt.Errorf("%w: the lock was granted without a request to the client's proxy, so no network fault reaches it; "+
			"connect only to the server address that Lockproof gives, or limit the faults to pause and crash", executor.ErrSetup)
	case r.Coverage.Grants == 0 || noReleaseSucceeds(r.History):
		// The lock was never granted, or never released successfully. Test whether it works without
		// faults. A control run begins with a warm-up, and c.run returns a set-up error if that fails.
		if _, err := c.run(ctx, s.TTL, 0); err != nil {
			return err
		}
	}
	// If the lock seems stuck, the reason may be that the library ignores the ttl and uses a longer
	// lease. Every takeover then comes later than the checker expects. A permanent lease is never
	// taken over, so there is nothing to measure.
	expires := r.Params.Contract.Lease != history.Permanent
	if expires && r.Coverage.Grants > 0 && (status(verdict.Progress) == verdict.Violation || noTakeoverInPrologue(r)) {
		if err := c.fixedLease(ctx, time.Duration(r.Params.LivenessTTLs)*s.TTL.D()); err != nil {
			return err
		}
	}
	return nil
}

// noTakeoverInPrologue reports whether the prologue has failed to bring about a takeover. In the
// prologue, c0 holds the lock for several ttls, and a fault then cuts c0 off from the store. The
// result is true if the run has such a fault, and yet no other client was granted the lock before
// the planned end of c0's hold.
func noTakeoverInPrologue(r *executor.Result) bool {
	s := r.Scenario
	if len(s.Plan) == 0 || s.Plan[0].Start >= s.Prologue.End() {
		// The run has no prologue, or no fault during the prologue.
		return false
	}
	return !slices.ContainsFunc(r.History, func(e history.Event) bool {
		at := time.Duration(e.At)
		takeover := e.Op == history.OpAcquire && e.Phase == history.OK && e.Client != 0
		return takeover && at > s.Prologue.HoldAt.D() && at < s.Prologue.HoldEnd()
	})
}

// noReleaseSucceeds reports whether at least one release in h returned, and none succeeded. It
// ignores a release that the client did not call, and that is in the history only because closing
// the client freed the lock.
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

// A controlRunner makes control runs with the subject, the backend and the settings of the run that
// is under suspicion.
type controlRunner struct {
	subject  subjects.Subject
	scenario scenario.Scenario
	stores   []backend.Kind
}

// fixedLease returns a set-up error if the subject's lease has the same length whatever the ttl.
// Whether the lease is renewed does not matter here. The bound parameter is the longest time that
// a takeover may need before the checker considers the lock stuck.
//
// fixedLease measures a takeover with the scenario's ttl, and returns nil if it is within that
// bound. Otherwise it measures again with twice the ttl. A takeover that is about as slow as before
// shows that the library ignores the ttl. If the time grows with the ttl, or no takeover happens at
// all, the lock is to blame, and fixedLease returns nil.
func (c controlRunner) fixedLease(ctx context.Context, bound time.Duration) error {
	ttl := c.scenario.TTL
	first, err := c.run(ctx, ttl, maxFixedLease)
	if err != nil || first <= bound {
		return err
	}
	// If the library ignores the ttl, the second takeover needs as long as the first. If it uses the
	// ttl, the second takeover needs twice as long. So wait one and a half times as long. A library
	// that uses the ttl then shows no takeover. The second result is 0 in that case, which is within
	// the bound, so fixedLease returns nil.
	second, err := c.run(ctx, 2*ttl, first*3/2)
	if err != nil || second <= bound {
		return err
	}
	return fmt.Errorf("%w: the lease does not follow the ttl: "+
		"a crashed holder is replaced after %s with a ttl of %s, and after %s with %s; "+
		"pass the ttl to the library, or set it to the library's lease",
		executor.ErrSetup, first.Round(time.Millisecond), ttl, second.Round(time.Millisecond), 2*ttl)
}

// run makes a control run with the given ttl. After a warm-up, c0 takes a lock, and c1 asks for
// it. Then c0 crashes, and c1 goes on waiting for at most the duration "wait". The result is the time
// from the crash to the grant of c1, or 0 if c1 did not take over.
//
// The only errors that are returned wrap executor.ErrSetup. If the control run fails in another
// way, the results are 0 and a nil error, so that the verdict of the original run
// stands.
func (c controlRunner) run(ctx context.Context, ttl scenario.Duration, wait time.Duration) (takeover time.Duration, err error) {
	s := c.scenario
	s.Clients = 2
	s.Locks = 1
	s.TTL = ttl
	// Drop the faults, the prologue, and whatever sets one client apart from another.
	s.Leases = nil
	s.Kinds = nil
	s.Plan = nil
	s.Prologue = nil
	s.World = nil
	play := func(d *executor.Driver) error {
		if err := warmUp(d); err != nil {
			return err
		}
		name := d.NewLock()
		d.Acquire(0, name).Wait(limits.StartupTime)
		waiter := d.Acquire(1, name)
		_, err := d.Inject(fault.Fault{Effect: fault.Crash}, nil) // the default target is c0
		if crashed := d.Now(); waiter.Wait(wait) {
			takeover = d.Now() - crashed
		}
		return err
	}
	lab := executor.Lab{Backends: c.stores}
	err = errors.Join(lab.Run(ctx, executor.RunSpec{Subject: c.subject, Scenario: s, Cold: true, Play: play}), lab.Close())
	if err != nil && !errors.Is(err, executor.ErrSetup) {
		return 0, nil
	}
	return takeover, err
}
