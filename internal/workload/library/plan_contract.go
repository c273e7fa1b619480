package library

// This file tests what the lock declares. A declaration excuses some failures, and removes the
// probes that make no sense for such a lock, so a wrong declaration can hide any number of bugs. So
// if the lock contradicts a declaration, the exploration is marked as incomplete, and cannot pass.
//
// Some contradictions are left to the checker, which reports them as violations. These are a lease
// that ends sooner than declared, and one that should end but never does.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// contract returns what the lock declares.
func (e *planner) contract() history.Contract {
	return e.Subject.ContractFor(e.Scenario.Promises(e.Subject))
}

// declareExpiry is the advice for a lease that expires, although it is declared not to.
const declareExpiry = `declare it "renewed" or "fixed", and give its length with --ttl`

// contradiction says how the measurement contradicts a declaration, or returns "" if it does not.
func (e *planner) contradiction() string {
	return cmp.Or(e.wrongLeaseKind(), e.wrongSharing(), e.wrongFencing())
}

// wrongLeaseKind is the part of e.contradiction that concerns the kind of lease.
//
// For example, a library renews its leases, but declares them fixed. A fixed lease must expire after
// one ttl, so the checker would excuse a later loss of the lock, even if a broken renewal caused it.
func (e *planner) wrongLeaseKind() string {
	m := e.Profile
	kind := e.contract().Lease
	if declared := timerless[kind]; declared != "" {
		for _, r := range ofScript(e.samples, script.Once) {
			if q := statedExpiry(r); q.Lease > 0 {
				return fmt.Sprintf("the lease is declared %s, but its request %s lets it expire after %s; %s",
					declared, q.Op, humanize.Duration(q.Lease), declareExpiry)
			}
		}
	}
	switch {
	case m.Permanent:
	case kind == history.Fixed && m.Renewed:
		return "the lease is declared fixed, but it did not expire while it was held; " +
			`unless the library sets a wrong expiry, declare it "renewed" or "connection"`
	case kind == history.Connection && !m.Deadline && m.Lease.D() > timing.OutlastsCrash(e.Scenario.TTL.D()):
		return "the lease is declared to end with its connection, but it outlasted a crash; " + declareExpiry
	}
	return ""
}

// timerless has the kinds of lease that no timer ends. The values complete the words "the lease is
// declared".
var timerless = map[history.LeaseKind]string{
	history.Connection: "to end with its connection",
	history.Permanent:  "permanent",
}

// statedExpiry returns a request in r with which the victim has given the lock's record an expiry,
// such as "SET lock-1 id PX 1000". It returns the zero Request if it finds none.
//
// It also returns the zero Request if the name of the lock occurs in several different keys, such
// as "lock-1" and "lock-1:waiters". The key that expires might then not be the record.
func statedExpiry(r *executor.Result) (stated wire.Request) {
	grant := firstReturn(r, script.Victim)
	if !isGrant(grant) {
		return wire.Request{}
	}
	separates := func(c rune) bool { return unicode.IsSpace(c) || c == '"' }
	keys := map[string]bool{}
	for _, q := range r.Requests {
		if q.Client != script.Victim {
			continue
		}
		for _, word := range strings.FieldsFunc(q.Text, separates) {
			if !strings.Contains(word, grant.Lock) {
				continue
			}
			keys[word] = true
			if q.Lease > 0 && q.Outcome() == wire.Applied {
				stated = q
			}
		}
	}
	if len(keys) > 1 {
		return wire.Request{}
	}
	return stated
}

// wrongSharing is the part of e.contradiction that concerns Contract.SharedByThreads. A lock that
// refuses a second thread is meant to exclude threads. The declaration would then excuse a race
// that lets two of them in.
func (e *planner) wrongSharing() string {
	samples := ofScript(e.samples, script.Threads)
	shares := func(r *executor.Result) bool { return workload.Shows(r, verdict.SharedByThreads) }
	refuses := func(r *executor.Result) bool {
		return slices.ContainsFunc(r.History, func(ev history.Event) bool { return ev.Client == script.Victim && ev.Held })
	}
	if e.contract().SharedByThreads && slices.ContainsFunc(samples, refuses) && !slices.ContainsFunc(samples, shares) {
		return "the lock is declared shared_by_threads, but it refused a second thread of its holder; remove that declaration"
	}
	return ""
}

// wrongFencing is the part of e.contradiction that concerns the promise FencedOnly. That promise
// excuses any overlap, because the checker tests the fencing tokens instead.
func (e *planner) wrongFencing() string {
	promises := e.Scenario.Promises(e.Subject)
	lacksToken := func(r *executor.Result) bool {
		grant := firstReturn(r, script.Victim)
		return isGrant(grant) && grant.Token == 0
	}
	if promises.FencedOnly && promises.Tokens && slices.ContainsFunc(ofScript(e.samples, script.Once), lacksToken) {
		return "the lock promises fenced_only and tokens, but a grant had no token; report the tokens, or remove these promises"
	}
	return ""
}

// testLeaseKind tests that a lease does not expire if it is declared permanent, or to end with its
// connection. The requests seldom show whether there is an expiry, so it takes a probe to find out:
//
//   - A permanent lease must outlast the crash of its holder.
//   - A connection lease must outlast a pause of its holder, which leaves the connection open. The
//     pause is longer than a takeover after a crash. So if a timer freed the lock of the crashed
//     holder, that timer also ends the lease during the pause.
//
// testLeaseKind must be called after the selected probes have run. A complete plan includes the
// probe that it needs. If the user's selection leaves that probe out, testLeaseKind runs it anyway,
// unless the exploration can no longer pass. That is so if the exploration is incomplete, or if it
// has a violation and there is no baseline that might accept it.
func (e *planner) testLeaseKind(ctx context.Context) error {
	kind := e.contract().Lease
	if timerless[kind] == "" {
		return nil
	}
	probe := script.Probe{Script: script.Crashed}
	if kind == history.Connection {
		probe = e.pauseOfHolder()
	}
	x := e.Find(probe.Name())
	if x == nil || x.Optional() {
		if e.Incomplete != "" {
			return nil
		}
		violates := func(x workload.Planned) bool { return x.Selected() && x.Is(executor.ProbeViolation) }
		if !e.Exhaustive && slices.ContainsFunc(e.Plan(), violates) {
			e.NoteNotTested("the declared kind of lease", "a selected probe has failed; select "+probe.Name()+" too")
			return nil
		}
		if limit := limits.TakeoverLimit(e.Profile, e.Scenario.TTL.D()); kind == history.Permanent && !e.Simulated() {
			e.Notify(fmt.Sprintf("The lease is declared permanent; waiting for %s to see whether it expires.", limit))
		}
		x = e.Add(probe)
		x.SetOptional(false)
		if err := e.RunAll(ctx); err != nil {
			return err
		}
	}
	switch r := x.Result(); {
	case r == nil && kind == history.Connection && e.Unsupported[probe.FaultName()] != "":
		// The pause cannot be injected, for example because the client runs in this process. Running
		// again would not help, so do not mark the exploration as incomplete.
		e.NoteNotTested("the declared kind of lease", "the holder cannot be paused")
	case r == nil:
		e.Incomplete = cmp.Or(e.Incomplete, "the declared kind of lease was not tested, because the probe "+probe.Name()+" did not run")
	case kind == history.Permanent:
		// If there was a takeover, the checker has reported it. Only record how long the lock stayed
		// taken.
		e.Profile.Outlasted = scenario.Duration(takenAfterCrash(r))
	case takenDuringPause(r):
		// The checker reports this as two holders only if the lock gives its holder no deadline. So
		// record the contradiction here.
		e.Contradict("the lease is declared to end with its connection, but it ended while its holder was only paused; " + declareExpiry)
	}
	return nil
}

// pauseOfHolder returns the simplest probe that pauses a holder while the contender waits for the lock.
func (e *planner) pauseOfHolder() script.Probe {
	sites := script.Sites(e.abilities())
	holds := func(s script.Sequence) bool {
		return script.Probe{Script: s.String()}.FindStep().Name == script.StepHold
	}
	return script.Probe{
		Script: sites[slices.IndexFunc(sites, holds)].String(),
		Point:  script.Point{Step: script.StepHold},
		Fault:  fault.Fault{Effect: fault.Pause, Target: script.Victim},
	}
}

// takenDuringPause reports whether the only fault of r paused a victim that did nothing but hold the
// lock, and another client was granted the lock during that pause.
func takenDuringPause(r *executor.Result) bool {
	p := r.Scenario.Probe
	if p.Fault.Effect != fault.Pause || p.HasSecond() || !p.FindStep().Holds() || len(r.Firings) == 0 {
		return false
	}
	pause := r.Firings[0]
	_, next, ok := succession(r.History)
	return ok && pause.At <= next.Time() && next.Time() <= pause.Until
}
