package harness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
)

// ErrSetup is wrapped by the error of a run or sweep whose adapter or settings do not fit the lock, for
// example because a table does not exist. Such a run has no verdict.
var ErrSetup = errors.New("set-up error")

// maxFixedLease is how long a control run waits for a takeover. Libraries with their own lease setting
// default to a minute or less.
const maxFixedLease = 70 * time.Second

// maxWarmUp is how long a control run allows for its clients to connect.
const maxWarmUp = 30 * time.Second

// CheckSetup returns an error that wraps ErrSetup if r's verdict is caused by the set-up. A symptom
// alone could be a bug in the lock, so it confirms the cause with control runs. properties are the
// results of r or of its sweep; they ensure that a set-up error never hides two concurrent holders.
func CheckSetup(ctx context.Context, subject subjects.Subject, r *Result, properties []verdict.Property, backends []backend.Kind) error {
	s := r.Scenario
	if r.Interrupted || r.Stuck != "" {
		return nil
	}
	if _, err := registry.Find(s.Subject); err == nil {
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
			ErrSetup, lease, s.TTL)
	case len(unsafe) > 0:
		return nil
	case r.Bypassed:
		return fmt.Errorf("%w: the lock was granted without a request to the client's proxy, so no network fault reaches it; "+
			"connect only to the server address that the harness gives, or limit the faults to pause and crash", ErrSetup)
	case r.Coverage.Grants == 0 && s.Opening == nil:
		_, err := c.run(ctx, s.TTL, 0, s.TTL.D())
		return err
	case releaseError(r.History) != "":
		if err := c.failingReleases(ctx); err != nil {
			return err
		}
	}
	if r.Coverage.Grants > 0 && (status(verdict.Progress) == verdict.Violation || noTakeoverInOpening(r)) {
		if err := c.fixedLease(ctx, time.Duration(r.Params.LivenessTTLs)*s.TTL.D()); err != nil {
			return err
		}
	}
	if status(verdict.RenewalInterval) == verdict.Violation && !reportsRenewals(r.History) {
		return c.unreportedRenewals(ctx)
	}
	return nil
}

// noTakeoverInOpening reports whether no client took over from the holder that the opening cut off.
func noTakeoverInOpening(r *Result) bool {
	s := r.Scenario
	if len(s.Plan) == 0 || s.Plan[0].Start >= s.Opening.End() {
		return false
	}
	return !slices.ContainsFunc(r.History, func(e history.Event) bool {
		at := time.Duration(e.At)
		return e.Op == history.OpAcquire && e.Phase == history.OK && e.Client != 0 && at > s.Opening.HoldAt.D() && at < s.Opening.HoldEnd()
	})
}

func reportsRenewals(h history.Events) bool {
	return slices.ContainsFunc(h, func(e history.Event) bool { return e.Op == history.OpRenew })
}

// releaseError returns the error of the last release that failed, or "" if any succeeded.
func releaseError(h history.Events) (last string) {
	for _, e := range h {
		switch {
		case e.Op != history.OpRelease || e.Phase == history.Invoke || e.Detail == byClose:
		case e.Phase == history.OK:
			return ""
		default:
			last = e.Detail
		}
	}
	return last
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
		ErrSetup, first.takeover.Round(time.Millisecond), ttl, second.takeover.Round(time.Millisecond), 2*ttl)
}

// failingReleases returns an error if no release succeeds even without faults.
func (c controlRunner) failingReleases(ctx context.Context) error {
	found, err := c.run(ctx, c.scenario.TTL, 0, c.scenario.TTL.D())
	if err != nil || found.releaseError == "" {
		return err
	}
	return fmt.Errorf("%w: every release fails, even without faults: %s", ErrSetup, found.releaseError)
}

// unreportedRenewals returns an error if a lease outlasts several ttl without a reported renewal.
func (c controlRunner) unreportedRenewals(ctx context.Context) error {
	ttl := c.scenario.TTL
	hold := 3 * ttl
	found, err := c.run(ctx, ttl, hold, (hold + ttl).D())
	if err != nil || !found.held || found.stolen || found.renewed {
		return err
	}
	return fmt.Errorf("%w: the lock promises renew_every and kept a lease of %s for %s, but reported no renewal; "+
		`report renewals (Env.Observe, or "renewing" and "renewed"), or drop the promise`, ErrSetup, ttl, hold)
}

// run makes a control run in which c0 holds the lock for hold, and c1 waits for at most wait. It returns only
// errors that wrap ErrSetup: a control run that fails otherwise has no findings, and the verdict stands.
func (c controlRunner) run(ctx context.Context, ttl, hold scenario.Duration, wait time.Duration) (*control, error) {
	found := &control{wait: wait}
	s := c.scenario
	s.Clients, s.Locks, s.TTL, s.Leases, s.Kinds, s.Plan = 2, 1, ttl, nil, nil, nil
	s.Opening, s.Duration = &scenario.Opening{HoldFor: hold}, scenario.Duration(wait+maxWarmUp)
	s.Workload.Renew = 0
	r, err := (&Runner{Backends: c.stores, control: found}).Run(ctx, c.subject, s, LogWrites)
	switch {
	case errors.Is(err, ErrSetup):
		return nil, err
	case err == nil && !r.Interrupted && r.Stuck == "":
		found.renewed, found.releaseError = reportsRenewals(r.History), releaseError(r.History)
		return found, nil
	}
	return &control{}, nil
}

// control is the state of a control run, which plays only the opening, without faults. c0 crashes at
// the end of its hold, and the run ends when c1 has taken over.
type control struct {
	wait    time.Duration // how long c1 waits
	crashed atomic.Int64  // true time; 0 before the crash

	// The findings are read after the run.
	held     bool          // c0 considered its lease valid until it crashed
	stolen   bool          // c1 was granted the lock before that
	renewed  bool          // a renewal was reported
	takeover time.Duration // from the crash to c1's grant; 0 if there was none

	releaseError string // if no release succeeded
}

func (k *control) crashHolder(c *client, kept bool) {
	k.held = kept
	k.crashed.Store(int64(c.run.rec.now()))
	c.m.die(c.run.scenario.Length())
	_ = c.rt.Sleep(context.Background(), forever)
}

func (k *control) takeOver(ctx context.Context, t *task) {
	r := t.c.run
	if g, _ := t.acquireWithin(ctx, subjects.Options{WaitLimit: k.wait}); g != nil {
		crashed := time.Duration(k.crashed.Load())
		k.stolen = crashed == 0
		if !k.stolen {
			k.takeover = r.rec.now() - crashed
		}
		t.release(ctx, g)
	}
	if r.endEarly != nil {
		r.endEarly()
	}
}
