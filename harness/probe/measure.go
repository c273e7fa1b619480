package probe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/wire"
)

// samples returns each script's probe twice, or once in the simulator, where runs do not differ.
func (e *engine) samples(scripts ...scenario.Script) []scenario.Probe {
	var probes []scenario.Probe
	for _, script := range scripts {
		probes = append(probes, scenario.Probe{Script: script})
	}
	if e.simulated() {
		return probes
	}
	return slices.Concat(probes, probes)
}

// measure sets the profile. It measures the lease first, because the other scripts are timed by it. A
// busy host makes every time longer, so of two samples the shorter counts.
func (e *engine) measure(ctx context.Context) error {
	promises := e.Scenario.Promises(e.subject)
	m, err := e.measureExpiry(ctx, promises)
	if err != nil {
		return err
	}
	e.Profile = m

	results, err := e.runEach(ctx, append(e.samples(scenario.ScriptHold, scenario.ScriptWait, scenario.ScriptIdle), scenario.Probe{Script: scenario.ScriptThreads}))
	if err != nil {
		return err
	}
	e.Server, e.idleOps = results[0].Server, map[string]bool{}
	for _, r := range results {
		for _, q := range stepRequests(r, scenario.StepIdle) {
			e.idleOps[q.Op] = false // an opaque ping looks like any other write
		}
	}
	for _, r := range results {
		switch r.Scenario.Probe.Script {
		case scenario.ScriptHold:
			e.measureHold(&m, r)
		case scenario.ScriptThreads:
			m.SharedByThreads = slices.ContainsFunc(r.Outcome.Symptoms, func(s harness.Symptom) bool { return s.Kind == harness.SharedByThreads })
		case scenario.ScriptWait:
			// A waiter that polls may just have been lucky, so here the longer sample counts.
			if s, ok := findStep(r, scenario.StepHandOff); ok {
				m.HandOff = max(m.HandOff, scenario.Duration(s.To-s.From))
			}
		}
	}
	m.LossSignal = e.subject.LossSignal || promises.LossNotice
	e.Profile = m
	return nil
}

// measureExpiry returns a profile with the lease. A lock that is not freed in time is probed as if it never
// expired, which can show bugs, but not that there are none.
func (e *engine) measureExpiry(ctx context.Context, promises history.Promises) (m scenario.Profile, err error) {
	permanent := scenario.Profile{Permanent: true, Renewed: true, Lease: e.Scenario.TTL, Takeover: e.Scenario.TTL, Tokens: promises.Tokens}
	if promises.ShortestLease >= history.Forever {
		return permanent, nil
	}
	results, err := e.runEach(ctx, e.samples(scenario.ScriptExpiry))
	if long, ok := errors.AsType[*harness.LongLeaseError](err); ok && !long.Known {
		e.Incomplete = fmt.Sprintf("a crashed holder kept the lock for more than %s, so its expiry was not tested; that would take over %s. "+
			`Pass the ttl to the library, or give its lease with --ttl, or promise a shortest_lease of "forever"`,
			long.Lease.Round(time.Second), estimate(long.Lease, typicalProbes, maxWorkers))
		if e.Notify != nil {
			e.Notify(e.Incomplete)
		}
		return permanent, nil
	}
	if err != nil {
		return m, err
	}
	for _, r := range results {
		measureLease(&m, r)
	}
	m.Lease = min(m.Lease, m.Takeover)
	return m, nil
}

// shorter returns the smaller of two durations, where 0 means unknown.
func shorter(known scenario.Duration, sample time.Duration) scenario.Duration {
	if known == 0 || sample > 0 && sample < known.D() {
		return scenario.Duration(sample)
	}
	return known
}

func isGrant(e history.Event) bool { return e.Op == history.OpAcquire && e.Phase == history.OK }

// succession returns the victim's first grant and the next grant to another role. ok is false if there
// are no such two.
func succession(h history.Events) (first, next history.Event, ok bool) {
	i := slices.IndexFunc(h, func(e history.Event) bool { return isGrant(e) && e.Client == scenario.Victim })
	if i < 0 {
		return first, next, false
	}
	j := slices.IndexFunc(h[i:], func(e history.Event) bool {
		return isGrant(e) && (e.Client == scenario.Contender || e.Client == scenario.Observer)
	})
	return h[i], h[i+max(0, j)], j > 0
}

// measureLease adds a run of ScriptExpiry to m.
func measureLease(m *scenario.Profile, r *harness.Result) {
	first, next, ok := succession(r.History)
	if !ok {
		return
	}
	m.Takeover = shorter(m.Takeover, time.Duration(next.At-first.At))
	m.Deadline, m.Tokens = r.Outcome.Validity > 0, first.Token != 0
	lease := r.Outcome.Validity
	var invoked int64
	for _, e := range r.History {
		switch {
		case m.Deadline || e.Client != scenario.Observer || e.Op != history.OpAcquire || e.At > next.At:
		case e.Phase == history.Invoke:
			invoked = e.At
		case e.Held:
			lease = time.Duration(invoked - first.At)
		}
	}
	m.Lease = max(m.Lease, scenario.Duration(lease))
}

// measureHold adds a run of ScriptHold to m. The lease is renewed if it lasted half as long again as one
// that is not, if a request extended it, or if the lock reports renewals.
func (e *engine) measureHold(m *scenario.Profile, r *harness.Result) {
	first, next, ok := succession(r.History)
	hold, _ := findStep(r, scenario.StepHold)
	reports := slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Op == history.OpRenew && e.Renews })
	lease := max(m.Takeover, e.Scenario.TTL).D()
	if reports || !ok || extended(r, first, next, lease) || time.Duration(next.At-first.At) > 3*lease/2+r.Counters.Stalled/2 || time.Duration(next.At) > hold.To {
		m.Renewed = true
		if every := e.interval(r, scenario.Victim, hold); every > 0 {
			m.RenewEvery, e.renewals = shorter(m.RenewEvery, every), stepRequests(r, scenario.StepHold)
		}
		m.Session = m.Session || e.repeatsOnlyIdleOps(stepRequests(r, scenario.StepHold))
	}
	m.PollEvery = shorter(m.PollEvery, e.interval(r, scenario.Contender, hold))
}

// repeatsOnlyIdleOps reports whether some operations are repeated, and an idle client sends all of those.
func (e *engine) repeatsOnlyIdleOps(requests []wire.Request) bool {
	seen, repeats := map[string]bool{}, false
	for _, q := range requests {
		if _, idle := e.idleOps[q.Op]; seen[q.Op] && !idle {
			return false
		}
		repeats, seen[q.Op] = repeats || seen[q.Op], true
	}
	return repeats
}

// extended reports whether the holder fell silent in the middle of its lease, and the lock then lasted for
// a whole lease from its last request. A holder that only watches its lease goes on until that ends.
func extended(r *harness.Result, first, next history.Event, lease time.Duration) bool {
	var last time.Duration
	for _, q := range stepRequests(r, scenario.StepHold) {
		if q.Sent < time.Duration(next.At) && q.Answered > 0 && !q.Opaque {
			last = q.Sent
		}
	}
	return last-time.Duration(first.At) > lease/5+r.Counters.Stalled && time.Duration(next.At)-last > lease*9/10+r.Counters.Stalled
}

// interval returns the usual time between a client's most frequent requests in a step, or 0 if none is
// repeated. Requests in quick succession count as one.
func (e *engine) interval(r *harness.Result, client int, step harness.StepSpan) time.Duration {
	requests := filter(r.Requests[step.First:step.End], func(q wire.Request) bool {
		return q.Client == client && !q.Background && !e.idleOps[q.Op] && q.Op != "Wait" // a watch returns when others write
	})
	succession := e.Scenario.TTL.D() / 200
	gaps := repetitions(requests, succession)
	if len(gaps) == 0 { // opaque writes may differ in size each time
		requests = filter(requests, func(q wire.Request) bool { return q.Opaque })
		for i := range requests {
			requests[i].Op = ""
		}
		gaps = repetitions(requests, succession)
	}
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

func findStep(r *harness.Result, name scenario.Step) (harness.StepSpan, bool) {
	i := slices.IndexFunc(r.Outcome.Steps, func(s harness.StepSpan) bool { return s.Step == name })
	if i < 0 {
		return harness.StepSpan{}, false
	}
	return r.Outcome.Steps[i], true
}

// stepRequests returns the victim's requests in a step, without those in the background.
func stepRequests(r *harness.Result, name scenario.Step) []wire.Request {
	s, _ := findStep(r, name)
	return filter(r.Requests[s.First:s.End], func(q wire.Request) bool { return q.Client == scenario.Victim && !q.Background })
}
