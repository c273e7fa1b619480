package explore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// attempts is how often a measurement is made, if the host stalls.
const attempts = 3

// sample runs each script without a fault: twice, or once in the simulator, where runs do not differ.
func (e *engine) sample(ctx context.Context, retry int, scripts ...string) ([]*executor.Result, error) {
	var probes []script.Probe
	for _, name := range scripts {
		probes = append(probes, script.Probe{Script: name})
	}
	if !e.simulated() {
		probes = slices.Concat(probes, probes)
	}
	results, err := e.playEach(ctx, probes, retry)
	if err != nil {
		return nil, err
	}
	e.samples, e.Server = append(e.samples, results...), results[0].Server
	return results, nil
}

func ofScript(results []*executor.Result, name string) []*executor.Result {
	return filter(results, func(r *executor.Result) bool { return r.Scenario.Probe.Script == name })
}

// measure sets the profile. It measures the lease first, because the other scripts are timed by it. A busy
// host makes every time longer, so of two samples the shorter counts. If stalls may still have made a
// bound wider, or a renewal late, it measures again.
func (e *engine) measure(ctx context.Context) error {
	for retry := range attempts {
		e.Profile = history.Profile{}
		expiries, err := e.measureExpiry(ctx, retry)
		if err != nil {
			return err
		}
		results, err := e.sample(ctx, retry, script.Hold, script.Waiter, script.Idle, script.Threads)
		if err != nil {
			return err
		}
		e.measureUse(results)
		m, ttl := e.Profile, e.Scenario.TTL
		slowTakeover := m.Takeover.D() > timing.SlowTakeover(ttl.D()) && allStalled(expiries)
		missedRenewal := !m.Renewed && allStalled(ofScript(results, script.Hold))
		slowHandOff := m.HandOff.D() > timing.SlowHandOff(ttl.D()) && allStalled(ofScript(results, script.Waiter))
		if !slowTakeover && !missedRenewal && !slowHandOff {
			e.Incomplete = e.contradiction()
			return nil
		}
	}
	e.Incomplete = tooBusy
	return nil
}

// contract returns what the lock declares.
func (e *engine) contract() history.Contract {
	return e.subject.ContractFor(e.Scenario.Promises(e.subject))
}

// contradiction says how the profile contradicts the declared kind of lease, or returns "". The checker would
// excuse harm that such a lock can avoid, so the probes can show bugs, but not that there are none. A lease that
// ends too soon, or never, needs no mention here: its history has a violation.
func (e *engine) contradiction() string {
	switch m, kind := e.Profile, e.contract().Lease; {
	case m.Permanent:
	case kind == history.Fixed && m.Renewed:
		return `the lease is declared fixed, but it did not expire while it was held; declare it "renewed" or "connection"`
	case kind == history.Connection && !m.Deadline && m.Lease.D() > timing.OutlastsCrash(e.Scenario.TTL.D()):
		return `the lease is declared to end with its connection, but it outlasted a crash; declare it "renewed" or "fixed"`
	}
	return ""
}

const tooBusy = "the host was too busy to measure the lock; try a longer --ttl"

// measureExpiry sets the lease in the profile, and returns its samples. If the lock is not freed in time, the
// scripts are timed as if it never expired. Unless it is declared permanent, script.Crashed reports that.
func (e *engine) measureExpiry(ctx context.Context, retry int) ([]*executor.Result, error) {
	kind, ttl := e.contract().Lease, e.Scenario.TTL
	longest := limits.TakeoverLimit(history.Profile{}, ttl.D())
	results, err := e.sample(ctx, retry, script.Once)
	if err != nil {
		return nil, err
	}
	if results[0].Bypassed { // its first turn may have had the requests with which it connects
		return nil, fmt.Errorf("%w: %w", executor.ErrSetup, executor.ErrBypassed)
	}
	if lease := results[0].Outcome.Validity; lease > max(longest, limits.NewTiming(history.Profile{}, ttl.D()).LivenessTimeout(limits.NoFault)) {
		return nil, fmt.Errorf("%w: the lease lasts %s, with a ttl of %s. Probing would take at least %s; pass the ttl to the library, "+
			"or accept that time with --ttl %[2]s", executor.ErrSetup, lease.Round(time.Second), ttl, estimate(lease, typicalProbes, maxWorkers))
	}
	once := results[0].Outcome
	m := history.Profile{Lease: scenario.Duration(once.Validity), Deadline: once.Validity > 0}
	e.Profile, longest = m, limits.TakeoverLimit(m, ttl.D())
	if kind != history.Permanent {
		slow := time.AfterFunc(max(limits.StartupTime, timing.OverdueExpiry(ttl.D())), func() {
			e.notify(fmt.Sprintf("A crashed holder still has the lock; waiting for up to %s. "+
				`If the lock never expires, declare its lease "permanent".`, longest))
		})
		results, err = e.sample(ctx, retry, script.Crashed)
		slow.Stop()
		for _, r := range results {
			measureLease(&m, r)
		}
	}
	if m.Takeover == 0 && kind != history.Permanent && m.Deadline { // the lock itself says that it expires
		m.Takeover = max(ttl, m.Lease)
	}
	if m.Takeover == 0 {
		m = history.Profile{Permanent: true, Renewed: true, Lease: ttl, Takeover: ttl, Tokens: e.Scenario.Promises(e.subject).Tokens}
	}
	m.Lease, m.Manual, m.Closes = min(m.Lease, m.Takeover), once.Manual, once.Closes
	m.Renewed = m.Renewed || kind == history.Renewed || kind == history.Connection
	e.Profile = m
	return results, err
}

// measureUse completes the profile from runs of the other scripts.
func (e *engine) measureUse(results []*executor.Result) {
	m := &e.Profile
	e.idleOps, e.laterRenewals = map[string]bool{}, nil
	for _, r := range ofScript(results, script.Idle) {
		for _, q := range stepLog(r, script.StepIdle) {
			e.idleOps[q.Op] = true
		}
	}
	for _, r := range ofScript(results, script.Hold) {
		e.measureHold(m, r)
	}
	for _, r := range ofScript(results, script.Waiter) {
		if s, ok := findStep(r, script.StepHandOff); ok {
			m.HandOff = shorter(m.HandOff, s.To-s.From)
		}
		if e.Scenario.OtherSubject != "" && r.Outcome.ContenderLacksDeadline {
			m.OtherLacksDeadline = true
		}
	}
	m.SharedByThreads = e.contract().SharedByThreads || slices.ContainsFunc(results, showsSharing)
	m.Files = slices.ContainsFunc(results, usesFiles)
	m.LossSignal = e.subject.LossSignal || e.Scenario.Promises(e.subject).LossNotice
}

// showsSharing reports whether two threads of a client held the lock at once, though that is not declared.
func showsSharing(r *executor.Result) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Declare.SharedByThreads && !s.Undecided })
}

// noteProfile says what the profile keeps the probes from testing, and what is wrong with it.
func (e *engine) noteProfile() {
	m := e.Profile
	t := limits.NewTiming(m, e.Scenario.TTL.D())
	if t.WakeUp >= t.Period {
		e.noteNotTested(string(verdict.MissedRelease), "a hand-off takes too much of a lease to tell it from an expiry")
	}
	if m.Lease.D() < timing.MinMeasuredLease(m.Takeover.D()) && !limits.Tied(m, e.Scenario.TTL.D()) && !m.Renewed {
		e.noteNotTested("early expiry", "a try waits for the lock and is not refused, so the lease could not be measured")
	}
	if m.RenewEvery > m.Takeover && !limits.Tied(m, e.Scenario.TTL.D()) && !m.Session {
		e.note("the holder renews less often than the lock of a crashed one expires")
	}
}

// shorter returns the smaller of two durations, where 0 means unknown.
func shorter(known scenario.Duration, sample time.Duration) scenario.Duration {
	if known == 0 || sample > 0 && sample < known.D() {
		return scenario.Duration(sample)
	}
	return known
}

// succession returns the victim's first grant and the next grant to another role. ok is false if there
// are no such two.
func succession(h history.Events) (first, next history.Event, ok bool) {
	i := slices.IndexFunc(h, func(e history.Event) bool { return isGrant(e) && e.Client == script.Victim })
	if i < 0 {
		return first, next, false
	}
	j := slices.IndexFunc(h[i:], func(e history.Event) bool {
		return isGrant(e) && (e.Client == script.Contender || e.Client == script.Observer)
	})
	return h[i], h[i+max(0, j)], j > 0
}

// measureLease adds a run of script.Crashed to m.
func measureLease(m *history.Profile, r *executor.Result) {
	first, next, ok := succession(r.History)
	if !ok {
		return
	}
	m.Takeover = shorter(m.Takeover, time.Duration(next.At-first.At))
	m.Deadline, m.Tokens = r.Outcome.Validity > 0, first.Token != 0
	lease := r.Outcome.Validity
	var invoked int64
	for _, e := range r.History {
		isTry := e.Client == script.Observer && e.Op == history.OpAcquire
		switch {
		case m.Deadline || !isTry || e.At > next.At:
		case e.Phase == history.Invoke:
			invoked = e.At
		case e.Held:
			lease = time.Duration(invoked - first.At)
		}
	}
	m.Lease = max(m.Lease, scenario.Duration(lease))
}

// measureHold adds a run of script.Hold to m. Whatever is declared, scripts must not wait for the expiry of a
// lease that lasted for the whole hold, or whose renewals the lock reports.
func (e *engine) measureHold(m *history.Profile, r *executor.Result) {
	_, next, ok := succession(r.History)
	hold, _ := findStep(r, script.StepHold)
	reports := slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpRenew && e.Background })
	kept := !ok || time.Duration(next.At) > hold.To
	if e.contract().Lease == history.Renewed || reports || kept {
		m.Renewed = true
		if every := e.interval(r, script.Victim, hold); every > 0 {
			later := filter(stepRequests(r, script.StepHold), func(q wire.Request) bool { return q.Sent > hold.From+e.Scenario.TTL.D() })
			m.RenewEvery, e.laterRenewals = shorter(m.RenewEvery, every), append(e.laterRenewals, later)
		}
		m.Session = m.Session || e.repeatsOnlyIdleOps(stepLog(r, script.StepHold))
	}
	m.PollEvery = shorter(m.PollEvery, e.interval(r, script.Contender, hold))
}

// repeatsOnlyIdleOps reports whether some operations are repeated, and an idle client sends all of those.
func (e *engine) repeatsOnlyIdleOps(requests []wire.Request) bool {
	seen, repeats := map[string]bool{}, false
	for _, q := range requests {
		if seen[q.Op] && !e.idleOps[q.Op] {
			return false
		}
		repeats, seen[q.Op] = repeats || seen[q.Op], true
	}
	return repeats
}

// interval returns the usual time between a client's most frequent requests in a step, or 0 if none is
// repeated. Requests in quick succession count as one.
func (e *engine) interval(r *executor.Result, client int, step executor.StepSpan) time.Duration {
	requests := filter(r.Requests[step.First:step.End], func(q wire.Request) bool {
		return q.Client == client && !q.Background && q.Op != "Wait" // a watch returns when others write
	})
	for i, q := range requests {
		if client == script.Victim && !e.idleOps[q.Op] { // a holder's renewals need not all be alike
			requests[i].Op = ""
		}
	}
	gaps := repetitions(requests, timing.SameCall(e.Scenario.TTL.D()))
	// A write that conflicts with another client's is retried after a round trip, which has no upper bound
	// on a busy host. Retries can be most of the gaps, but they take little of the time. So the median is
	// weighted by length.
	slices.Sort(gaps)
	left := total(gaps) / 2
	for _, gap := range gaps {
		left -= gap
		if left <= 0 {
			return gap
		}
	}
	return 0
}

// repetitions returns the gaps longer than succession between the requests with the most frequent
// operation. Operations that are repeated only briefly, as in one series of retries, are left out.
func repetitions(requests []wire.Request, succession time.Duration) (most []time.Duration) {
	last, gaps := map[string]time.Duration{}, map[string][]time.Duration{}
	var longest time.Duration
	for _, q := range requests {
		if before, ok := last[q.Op]; ok && q.Sent-before > succession {
			gaps[q.Op] = append(gaps[q.Op], q.Sent-before)
			longest = max(longest, total(gaps[q.Op]))
		}
		last[q.Op] = q.Sent
	}
	for _, q := range requests {
		if g := gaps[q.Op]; len(g) > len(most) && total(g) >= longest/2 {
			most = g
		}
	}
	return most
}

func total(gaps []time.Duration) (sum time.Duration) {
	for _, gap := range gaps {
		sum += gap
	}
	return sum
}

// typicalProbes is the number of probes of a simple lock, for an estimate before they are planned.
const typicalProbes = 600

func estimate(lease time.Duration, probes, workers int) string {
	return (timing.LibraryProbe(lease) * time.Duration(probes/workers+1)).Round(10 * time.Second).String()
}
