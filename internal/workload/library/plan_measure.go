package library

// This file measures a lock by running a few scripts without faults. Each such run is a sample. The
// result is the profile (history.Profile), from which the probes derive their waits and the checker
// derives its time limits.

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// sample runs each of the scripts without a fault, and adds the runs to e.samples. A script runs
// twice, or once in the simulator, where runs do not differ. The retry argument is the number of
// earlier attempts at this measurement.
func (e *planner) sample(ctx context.Context, retry int, scripts ...string) ([]*executor.Result, error) {
	if retry > 0 {
		e.Replan(workload.Guess{}) // the early probes may have caused the stalls
	}
	var probes []script.Probe
	for _, name := range scripts {
		probes = append(probes, script.Probe{Script: name})
	}
	if !e.Simulated() {
		probes = slices.Concat(probes, probes)
	}
	results, err := e.playSamples(ctx, probes, retry)
	if err != nil {
		return nil, err
	}
	e.samples = append(e.samples, results...)
	e.Server = results[0].Server
	return results, nil
}

// playSamples plays the probes with what has been measured so far, and returns their runs in the same
// order. Each retry runs only a quarter as many probes side by side, to take load off the host.
func (e *planner) playSamples(ctx context.Context, probes []script.Probe, retry int) ([]*executor.Result, error) {
	at := e.Placement
	if e.isolated {
		at = executor.Fresh
	}
	var all []workload.Assignment
	for _, p := range probes {
		p.Profile = e.Profile
		all = append(all, workload.Assignment{Probe: p, Placement: at, Retries: 2 * retry})
	}
	return e.Measure(all...)(ctx)
}

// measure runs the samples that measure the lock, and stores the result in e.Profile. It sets
// e.Incomplete if the host was too busy, or if the profile contradicts the contract.
func (e *planner) measure(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			// Discard the unfinished profile. A report would take its zero fields for facts, and say that
			// the lease is not renewed, for example.
			e.Profile = history.Profile{}
		}
	}()
	for retry := range workload.Attempts {
		e.Profile = history.Profile{}
		e.Incomplete = ""
		once, err := e.measureOnce(ctx, retry)
		if err != nil {
			return err
		}
		e.planEarly(e.guess(once), once)
		expiries, results, err := e.sampleLease(ctx, retry, once)
		if err != nil {
			return err
		}
		e.measureUse(results)
		m := e.Profile
		ttl := e.Scenario.TTL
		// A stall of the host can cause a slow takeover, a missed renewal or a slow hand-off. If
		// the host stalled in all samples that show such a result, measure again.
		slowTakeover := m.Takeover.D() > timing.SlowTakeover(ttl.D()) && allStalled(expiries)
		missedRenewal := !m.Renewed && allStalled(ofScript(results, script.Hold))
		slowHandOff := m.HandOff.D() > timing.SlowHandOff(ttl.D()) && allStalled(ofScript(results, script.Waiter))
		if !slowTakeover && !missedRenewal && !slowHandOff {
			e.Contradict(e.contradiction())
			return nil
		}
	}
	e.Incomplete = tooBusy
	return nil
}

// tooBusy is the reason why an exploration is incomplete if the host stalled in every attempt at a
// measurement.
const tooBusy = "the host was too busy to measure the lock; try a longer --ttl"

// measureOnce starts a new profile with what one acquire and one release show, and returns their sample.
func (e *planner) measureOnce(ctx context.Context, retry int) (*executor.Result, error) {
	ttl := e.Scenario.TTL
	longest := limits.TakeoverLimit(history.Profile{}, ttl.D())
	// Take and release the lock once, to see which lease it reports.
	e.Measuring("an acquire and a release")
	results, err := e.sample(ctx, retry, script.Once)
	if err != nil {
		return nil, err
	}
	// A grant without any request means that the lock bypasses the proxy. The warm-up has a similar
	// test, but can be misled: a new client may send a request through the proxy as it connects, and
	// then take the lock in some other way.
	if results[0].Bypassed {
		return nil, fmt.Errorf("%w: %w", executor.ErrSetup, executor.ErrBypassed)
	}
	// A lease that is far longer than the ttl means that the library was not given the ttl.
	livenessTimeout := limits.NewTiming(history.Profile{}, ttl.D()).LivenessTimeout(limits.NoFault)
	if lease := results[0].Outcome.Validity; lease > max(longest, livenessTimeout) {
		return nil, fmt.Errorf("%w: the lease lasts %s, with a ttl of %s. Most probes would wait for it to end; "+
			"pass the ttl to the library, or accept that time with --ttl %[2]s",
			executor.ErrSetup, lease.Round(time.Second), ttl)
	}
	once := results[0].Outcome
	kind := e.contract().Lease
	e.Profile = history.Profile{
		Lease:    scenario.Duration(once.Validity),
		Deadline: once.Validity > 0,
		Manual:   once.Manual,
		Closes:   once.Closes,
		Renewed:  kind == history.Renewed || kind == history.Connection,
	}
	return results[0], nil
}

// sampleLease adds the length of the lease and the time of a takeover to the profile. It returns the
// samples that show them, and the samples for measureUse. once is the result of measureOnce.
//
// The scripts for measureUse derive their waits from the length of the lease. To save time, they first
// run beside the script Crashed, on the assumption that the lease lasts for the ttl. They run again
// only if that turns out to be wrong.
func (e *planner) sampleLease(ctx context.Context, retry int, once *executor.Result) (expiries, uses []*executor.Result, err error) {
	useScripts := []string{script.Hold, script.Waiter, script.Idle, script.Threads}
	ttl := e.Scenario.TTL.D()
	assumed := limits.NewTiming(e.Profile, ttl)
	// Crash a holder, and time the takeover. If the lease is declared permanent, that would delay all
	// probes by the longest possible wait. The script Crashed then runs only as a probe.
	if e.contract().Lease != history.Permanent {
		scripts := []string{script.Crashed}
		if retry == 0 && !e.Simulated() { // a retry spares the host, and a simulation has no time to save
			scripts = append(scripts, useScripts...)
		}
		longest := limits.TakeoverLimit(e.Profile, ttl)
		slow := time.AfterFunc(max(limits.StartupTime, timing.OverdueExpiry(ttl)+timing.LongHold(ttl)), func() {
			e.Notify(fmt.Sprintf("No client has yet got the lock of a crashed holder; waiting for up to %s.", longest))
		})
		e.Measuring("how long the lock is kept")
		results, err := e.sample(ctx, retry, scripts...)
		slow.Stop()
		if err != nil {
			return nil, nil, err
		}
		expiries = ofScript(results, script.Crashed)
		uses = filter(results, func(r *executor.Result) bool { return !slices.Contains(expiries, r) })
	}
	e.measureExpiry(once, expiries)
	if len(uses) == 0 || e.Profile.Permanent || !similarWaits(assumed, limits.NewTiming(e.Profile, ttl)) {
		e.Measuring("how the lock is renewed and handed over")
		uses, err = e.sample(ctx, retry, useScripts...)
	}
	return expiries, uses, err
}

// similarWaits reports whether a script that was played with the assumed times shows what it would
// with the measured ones.
func similarWaits(assumed, measured limits.Timing) bool {
	return measured.Period <= timing.SlowTakeover(assumed.Period) && assumed.Lease <= timing.SlowTakeover(measured.Lease)
}

// measureExpiry adds the length of the lease and the time of a takeover to the profile, given the
// result of measureOnce and the samples of script.Crashed.
func (e *planner) measureExpiry(once *executor.Result, expiries []*executor.Result) {
	kind := e.contract().Lease
	ttl := e.Scenario.TTL
	m := e.Profile
	// expires is true if the lock itself says that its lease ends, by a deadline or in its requests.
	// The requests count only if no kind of lease is declared. Such a lock would otherwise be taken
	// for permanent if its takeover is slow, and the user would be advised to declare it so.
	expires := m.Deadline || kind == "" && statedExpiry(once).Lease > 0
	var outlasted time.Duration
	for _, r := range expiries {
		measureLease(&m, r)
		outlasted = max(outlasted, takenAfterCrash(r))
	}
	// If no takeover was seen but the lock says that its lease ends, assume that the lease does expire,
	// at its deadline or after the ttl, whichever is later. The lock then does not count as permanent
	// below.
	if m.Takeover == 0 && kind != history.Permanent && expires {
		m.Takeover = max(ttl, m.Lease)
		m.Outlasted = scenario.Duration(outlasted)
	}
	if m.Takeover == 0 {
		// The lock is declared permanent, or a crashed holder's lock was not freed in time. Treat the
		// lock as permanent either way, so that no script waits for an expiry. If the lock should have
		// been freed, that is not overlooked: the script Crashed also runs as a probe, which then
		// reports a violation.
		tokens := e.Scenario.Promises(e.Subject).Tokens
		m = history.Profile{Permanent: true, Renewed: true, Lease: ttl, Takeover: ttl, Tokens: tokens}
		m.Outlasted = scenario.Duration(outlasted)
	}
	m.Lease = min(m.Lease, m.Takeover)
	m.Manual = once.Outcome.Manual
	m.Closes = once.Outcome.Closes
	e.Profile = m
}

// measureUse completes the profile from samples of the scripts Hold, Waiter, Idle and Threads.
func (e *planner) measureUse(results []*executor.Result) {
	m := &e.Profile
	e.idleOps = map[string]bool{}
	e.laterRenewals = nil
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
	m.LossSignal = e.Subject.LossSignal || e.Scenario.Promises(e.Subject).LossNotice
}

// showsSharing reports whether two threads of one client held the lock at once in r, although the
// contract does not allow that. The checker marks such a symptom with the advice to declare
// SharedByThreads.
func showsSharing(r *executor.Result) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Declare.SharedByThreads && !s.Undecided })
}

// noteProfile tells the user which checks cannot be made with the measured times. It also warns if
// the holder renews too rarely to keep its lease.
func (e *planner) noteProfile() {
	m := e.Profile
	t := limits.NewTiming(m, e.Scenario.TTL.D())
	if t.WakeUp >= t.Period {
		e.NoteNotTested(string(verdict.MissedRelease), "a hand-off takes too much of a lease to tell it from an expiry")
	}
	if m.Lease.D() < timing.MinMeasuredLease(m.Takeover.D()) && !limits.Tied(m, e.Scenario.TTL.D()) && !m.Renewed {
		e.NoteNotTested("early expiry", "a try waits for the lock and is not refused, so the lease could not be measured")
	}
	if m.RenewEvery > m.Takeover && !limits.Tied(m, e.Scenario.TTL.D()) && !m.Session {
		e.Note("the holder renews less often than the lock of a crashed one expires")
	}
}

// shorter returns the smaller of two durations, where 0 means unknown. Of two measured times, the
// shorter one is more reliable, because a busy host makes everything take longer.
func shorter(known scenario.Duration, sample time.Duration) scenario.Duration {
	if known == 0 || sample > 0 && sample < known.D() {
		return scenario.Duration(sample)
	}
	return known
}

// succession returns the victim's first grant, and the next grant to the contender or the observer.
// ok is false if either is missing.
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

// takenAfterCrash returns for how long the lock stayed taken after the victim's crash in r, a run of
// script.Crashed. It returns 0 if another client got the lock, or if the run ended before the crash.
func takenAfterCrash(r *executor.Result) time.Duration {
	crash := slices.IndexFunc(r.History, func(e history.Event) bool { return e.Op == history.OpCrash })
	if _, _, freed := succession(r.History); freed || crash < 0 {
		return 0
	}
	return r.Params.End - r.History[crash].Time()
}

// measureLease updates m from r, a sample of script.Crashed. In that script, the victim crashes
// while it holds the lock. The contender then waits and the observer keeps trying, until one of
// them gets the lock.
func measureLease(m *history.Profile, r *executor.Result) {
	first, next, ok := succession(r.History)
	if !ok {
		return
	}
	m.Takeover = shorter(m.Takeover, time.Duration(next.At-first.At))
	m.Deadline = r.Outcome.Validity > 0
	m.Tokens = first.Token != 0
	// If the lock reports a deadline, take the length of the lease from that: Validity is the time
	// from the victim's grant to its deadline.
	lease := r.Outcome.Validity
	// If the lock reports no deadline, use a lower bound instead: the time from the victim's grant
	// to the start of the observer's last refused try.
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

// measureHold updates m from r, a sample of script.Hold. The sample shows whether and how often the
// holder renews, and how often the contender polls.
func (e *planner) measureHold(m *history.Profile, r *executor.Result) {
	_, next, ok := succession(r.History)
	hold, _ := findStep(r, script.StepHold)
	reports := slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpRenew && e.Background })
	// A lease that is declared fixed and has outlasted even its holder's crash is stuck, and not renewed.
	stuck := e.contract().Lease == history.Fixed && m.Outlasted > 0
	kept := !stuck && (!ok || time.Duration(next.At) > hold.To)
	// The lease counts as renewed if it is declared so, if the lock reported renewals, or if nobody
	// took the lock over during the hold. In the last case, the lock may have sent no renewal at all.
	// That makes no difference to the scripts: they only need to know that a held lease does not
	// expire, so that they do not wait for its expiry.
	if e.contract().Lease == history.Renewed || reports || kept {
		m.Renewed = true
		if every := e.interval(r, script.Victim, hold); every > 0 {
			afterFirstLease := func(q wire.Request) bool { return q.Sent > hold.From+e.Scenario.TTL.D() }
			m.RenewEvery = shorter(m.RenewEvery, every)
			e.laterRenewals = append(e.laterRenewals, filter(stepRequests(r, script.StepHold), afterFirstLease))
		}
		for _, q := range stepLog(r, script.StepHold) {
			m.RenewalPause = max(m.RenewalPause, scenario.Duration(q.RenewalPause()))
		}
		m.Session = m.Session || e.repeatsOnlyIdleOps(stepLog(r, script.StepHold))
	}
	m.PollEvery = shorter(m.PollEvery, e.interval(r, script.Contender, hold))
}

// repeatsOnlyIdleOps is given the requests of a holder. It reports whether the holder only keeps a
// session alive, and does not renew the lock itself. That is the case if some operation occurs more
// than once, and every such operation is one that an idle client sends too, such as a ping.
func (e *planner) repeatsOnlyIdleOps(requests []wire.Request) bool {
	seen := map[string]bool{}
	repeats := false
	for _, q := range requests {
		if seen[q.Op] && !e.idleOps[q.Op] {
			return false
		}
		repeats = repeats || seen[q.Op]
		seen[q.Op] = true
	}
	return repeats
}

// interval returns the usual time between a client's most frequent requests in a step, which is how
// often the client renews or polls. It returns 0 if no request is repeated. Requests in quick
// succession count as one.
func (e *planner) interval(r *executor.Result, client int, step executor.StepSpan) time.Duration {
	requests := filter(r.Requests[step.First:step.End], func(q wire.Request) bool {
		// Leave out requests with the operation "Wait". Such a request watches a record, and returns
		// when another client writes it. So its timing says nothing about this client.
		return q.Client == client && !q.Background && q.Op != "Wait"
	})
	// repetitions times each operation separately. But a holder's renewals may use several operations,
	// so merge the holder's requests under one empty Op. Do not merge an operation that an idle client
	// sends too, because it may be a ping and not a renewal.
	for i, q := range requests {
		if client == script.Victim && !e.idleOps[q.Op] {
			requests[i].Op = ""
		}
	}
	gaps := repetitions(requests, timing.SameCall(e.Scenario.TTL.D()))
	// Return the median of the gaps, weighted by their length. For example, the gaps 10, 10, 10, 300
	// and 300 ms give 300 ms, whereas the plain median is 10 ms.
	//
	// Short gaps must count for little, because they come from retries, such as after a conflict with
	// another client's write. On a busy host, such gaps can be the majority, and be longer than
	// timing.SameCall, so that repetitions has not removed them.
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

// repetitions returns the gaps between the requests of the operation that is repeated most often. It
// leaves out gaps that are no longer than the succession argument, because requests so close
// together belong to one renewal or poll.
func repetitions(requests []wire.Request, succession time.Duration) (most []time.Duration) {
	last := map[string]time.Duration{} // when each operation was last sent
	gaps := map[string][]time.Duration{}
	var longest time.Duration
	for _, q := range requests {
		if before, ok := last[q.Op]; ok && q.Sent-before > succession {
			gaps[q.Op] = append(gaps[q.Op], q.Sent-before)
			longest = max(longest, total(gaps[q.Op]))
		}
		last[q.Op] = q.Sent
	}
	for _, q := range requests {
		// Choose the operation with the most gaps, but only among those that went on for at least half
		// as long as the longest-lasting one. Otherwise one quick series of retries could outnumber
		// the regular renewals or polls.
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
