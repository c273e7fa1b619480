package harness

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/wire"
)

// result returns the unchecked result of the probe. Its times count from the probe's start.
func (d *director) result(s scenario.Scenario, server string) *Result {
	shift := func(at *time.Duration) {
		if *at > 0 {
			*at = max(1, *at-d.began)
		}
	}
	end := d.ended - d.began
	r := &Result{
		Scenario: s, SubjectDigest: d.run.subject.Digest, SubjectFile: d.run.subject.File, Server: server, History: d.history,
		Params: d.run.params(end), Firings: d.firings, Outcome: &Outcome{Steps: d.steps, Validity: d.validity},
		Requests: slices.DeleteFunc(d.run.requests.Since(d.began), func(q wire.Request) bool { return q.Sent > d.ended }),
		Counters: Counters{Events: int64(len(d.history)), Virtual: end},
	}
	r.Counters.StoreOps = int64(len(r.Requests))
	for i := range r.Requests {
		q := &r.Requests[i]
		shift(&q.Sent)
		shift(&q.Delivered)
		shift(&q.Answered)
	}
	for i := range d.steps {
		shift(&d.steps[i].From)
		shift(&d.steps[i].To)
	}
	for i := range d.symptoms {
		shift(&d.symptoms[i].At)
	}
	p := &r.Params
	p.HealAt, p.StoreContractBroken = max(0, d.healedAt-d.began), d.probe.Fault.BreaksContract()
	if d.probe.Fault == scenario.ServerLosesWrites {
		p.LostWrites = []time.Duration{p.HealAt} // the fault ends with the failover
	}
	p.LivenessTTLs = int((d.patience(victim)+startupTime)/p.TTL) + 1 // the script's own bounds are tighter
	for i := range r.Firings {
		x := &r.Firings[i]
		shift(&x.At)
		shift(&x.Until)
		p.HealAt = max(p.HealAt, x.Until)
		if x.Fault.Kind == fault.Pause || x.Fault.Kind == fault.TargetedPause {
			p.Faulty = append(p.Faulty, history.Interval{Client: victim, From: x.At, To: x.Until})
		}
	}
	return r
}

// failed returns the result of a probe whose subject could not be tested after the fault, for example
// because its process exited. That says nothing about the lock.
func (d *director) failed(s scenario.Scenario, server string, err error) *Result {
	return &Result{Scenario: s, Server: server, Params: d.run.params(0), Outcome: &Outcome{Status: ProbeUnknown, Reason: err.Error()}}
}

// stuckProbe is like stuckResult, for a probe.
func (r *run) stuckProbe(ctx context.Context, s scenario.Scenario, cause error) *Result {
	result := r.stuckResult(ctx, cause)
	p, _ := result.Verdict.Property(linearizability.CallReturns)
	result.Scenario, result.Outcome = s, &Outcome{Status: ProbeViolation, Symptoms: []Symptom{{
		Kind: CallHangs, Property: p.Name, Detail: p.Detail, Note: "a call never returns", At: result.Params.End,
	}}}
	return result
}

// probeCheck derives the outcome of a probe from its history.
type probeCheck struct {
	*Result
	probe     scenario.Probe
	library   bool          // the lock makes its own connections
	firedAt   time.Duration // 0 if the fault did not fire
	settledAt time.Duration // see director.settledAt
	holds     []hold
	doubt     string
}

// hold is one grant of a history. The holder believed in it from granted until end.
type hold struct {
	event                 history.Event // the ok of the acquire
	invoked, granted, end time.Duration
	endedBy               history.Op // OpInvalid if the belief outlasts the history
	// releaseFailed is when a release reported that the lease was lost, or 0.
	releaseFailed time.Duration
}

// check sets the verdict and the outcome of r. The checkers test mutual exclusion and the lock's
// promises; what every lock owes besides is tested here and by the script.
func (d *director) check(ctx context.Context, r *Result) {
	checked := &run{scenario: d.run.scenario, subject: d.run.subject, service: d.run.service, rec: &recorder{history: r.History}}
	if checked.external() || scenario.Simulated(r.Scenario.Backend) { // as in liveRun.result
		checked.setDisturbed(&r.Params, nil, r.Firings)
	}
	checked.check(ctx, r, new(linearizability.Checker))
	c := &probeCheck{Result: r, probe: d.probe, library: checked.external(), holds: holdsOf(r.History, r.Params.End), doubt: d.doubt}
	if d.hasFired() {
		c.firedAt = max(1, time.Duration(d.firedAt.Load())-d.began)
		c.settledAt = d.settledAt() - d.began
	}
	for _, s := range d.symptoms {
		if !scenario.Simulated(r.Scenario.Backend) && c.timedOut(s) {
			c.doubt = s.Detail + ", but the host or the server was slow"
		} else {
			c.add(s)
		}
	}
	if r.Verdict.Malformed != "" {
		c.doubt = "malformed history: " + r.Verdict.Malformed
	} else {
		c.checkExclusion(ctx)
		c.checkDowngrades()
		c.checkPromises()
		c.checkUndisturbed()
	}
	c.conclude()
}

func holdsOf(h history.Events, end time.Duration) []hold {
	var holds []hold
	invoked, byGrant := map[int]time.Duration{}, map[int64]int{}
	for _, e := range h {
		at := time.Duration(e.At)
		i, known := byGrant[e.Grant]
		switch {
		case e.Op == history.OpAcquire && e.Phase == history.Invoke:
			invoked[e.Process] = at
		case e.Op == history.OpAcquire && e.Phase == history.OK:
			byGrant[e.Grant] = len(holds)
			holds = append(holds, hold{event: e, invoked: invoked[e.Process], granted: at, end: end})
		case e.Op == history.OpCrash:
			for i := range holds {
				if g := &holds[i]; g.event.Client == e.Client && g.endedBy == history.OpInvalid {
					g.end, g.endedBy = at, e.Op
				}
			}
		case !known:
		case e.Op == history.OpResume:
			holds[i].end, holds[i].endedBy = end, history.OpInvalid
		case e.Op == history.OpRelease && e.Phase == history.Fail:
			holds[i].releaseFailed = at
		case holds[i].endedBy == history.OpInvalid && (e.Op == history.OpExpire || e.Op == history.OpLost || e.Op == history.OpRelease):
			holds[i].end, holds[i].endedBy = at, e.Op
		}
	}
	return holds
}

func (c *probeCheck) add(s Symptom) { c.Outcome.Symptoms = append(c.Outcome.Symptoms, s) }

// disturbed reports whether the fault had hit a client by a true time.
func (c *probeCheck) disturbed(client int, at time.Duration) bool {
	return c.firedAt > 0 && c.firedAt <= at && (client == victim || c.probe.Fault.OnServer())
}

// overloaded reports whether the host stalled for so much of the lease before a true time that a correct
// holder may have failed to renew, or received its grant too late.
func (c *probeCheck) overloaded(at time.Duration) bool {
	lease := max(c.Scenario.TTL, c.probe.Profile.Lease).D()
	var stalled time.Duration
	for _, s := range c.Params.Stalls {
		stalled += max(0, min(s.To, at)-max(s.From, at-lease))
	}
	return stalled > lease/3
}

// shortestLease returns how long a lease that is not renewed lasts in every run. If the measured lease
// exceeds the ttl, the server may round expiry times to seconds. A tenth is left for clock drift.
func (c *probeCheck) shortestLease() time.Duration {
	measured := c.probe.Profile.Lease.D()
	return max(min(measured, c.Scenario.TTL.D()), measured-time.Second) * 9 / 10
}

// leaseStart returns the earliest time from which the server may count g's lease. That is shortly before
// the last request of the acquire, or before the fault if that hit the acquire.
func (c *probeCheck) leaseStart(g hold) time.Duration {
	lease := c.probe.Profile.Lease.D()
	start := g.granted
	if len(c.Requests) > 0 {
		start = g.granted - lease/2 // the reply may be to an old request, such as a watch
	}
	for _, q := range c.Requests {
		if q.Client == g.event.Client && q.Sent <= g.granted {
			start = max(start, q.Sent)
		}
	}
	if c.disturbed(g.event.Client, g.granted) && g.invoked <= c.Params.HealAt {
		start = min(start, c.firedAt)
	}
	return max(g.invoked, start-lease/10)
}

// extendedAt returns when the script began to renew g manually, or 0 if it did not.
func (c *probeCheck) extendedAt(g hold) time.Duration {
	for _, s := range c.Outcome.Steps {
		if s.Step == scenario.StepExtend && g.event.Client == victim && g.granted <= s.From {
			return s.From
		}
	}
	return 0
}

// earliestExpiry returns the earliest time at which the lease of g can have ended without a bug in the
// lock and without its holder's knowledge. ok is false if it cannot.
func (c *probeCheck) earliestExpiry(g hold) (at time.Duration, ok bool) {
	m, f, ttl := c.probe.Profile, c.probe.Fault, c.Scenario.TTL.D()
	switch hit := c.disturbed(g.event.Client, g.end) && g.invoked <= c.Params.HealAt && !f.OnClock(); {
	case m.Deadline || m.Permanent:
		return 0, false
	case c.disturbed(g.event.Client, g.invoked) && g.invoked > c.Params.HealAt && g.invoked < c.settledAt:
		return g.granted, true // the fault may have doomed its session
	case m.Lease.D() < ttl/4 && hit && f != scenario.Turn && f != scenario.DelayRequest && f != scenario.DelayReply:
		return c.firedAt, true // the lease is tied to a connection, which the fault has broken
	case !m.Renewed:
		return max(c.leaseStart(g), c.extendedAt(g)) + c.shortestLease(), true
	case hit:
		// The lease may belong to a session, which was last renewed before the acquire.
		return max(c.firedAt, c.leaseStart(g)+min(ttl, max(m.Lease.D(), ttl/2))/2), true
	}
	return 0, false
}

// withoutStaleBeliefs returns the history with an expiry for each lease that had ended when another
// client was granted the lock, unknown to its holder. It also returns the first such lease.
func (c *probeCheck) withoutStaleBeliefs() (h history.Events, first *Symptom) {
	h, holds := slices.Clone(c.History), slices.Clone(c.holds)
	for i := range holds {
		g := &holds[i]
		expiry, ok := c.earliestExpiry(*g)
		if !ok || expiry > g.end {
			continue
		}
		rival := slices.IndexFunc(holds, func(r hold) bool {
			conflicts := r.event.Client != g.event.Client && r.event.Lock == g.event.Lock && r.event.Client < scenario.ProbeClients &&
				(r.event.Mode == history.Exclusive || g.event.Mode == history.Exclusive)
			return conflicts && r.granted < g.end && (r.granted >= expiry || r.end > g.granted && g.event.Client < scenario.ProbeClients)
		})
		if rival < 0 || holds[rival].granted < expiry {
			continue
		}
		r := holds[rival]
		g.end = max(g.granted, r.granted)
		expire := g.event
		expire.At, expire.Op, expire.Phase, expire.Requests, expire.Renews = int64(g.end), history.OpExpire, history.Info, 0, false
		after := slices.IndexFunc(h, func(e history.Event) bool { return e.At > expire.At })
		if after < 0 {
			after = len(h)
		}
		h = slices.Insert(h, after, expire)
		if first == nil && g.event.Client < scenario.ProbeClients {
			first = &Symptom{
				Kind: StaleHolder, Limitation: true, Property: linearizability.MutualExclusion, Client: r.event.Client, At: g.end,
				Note: "the " + scenario.RoleName(g.event.Client) + " still believes that it holds it",
				Detail: fmt.Sprintf("the %s's lease had ended without its knowledge when the %s was granted the lock",
					scenario.RoleName(g.event.Client), scenario.RoleName(r.event.Client)),
			}
		}
	}
	return h, first
}

// checkExclusion tells overlaps that no lock without a deadline can avoid from those that are bugs.
func (c *probeCheck) checkExclusion(ctx context.Context) {
	i := slices.IndexFunc(c.Verdict.Properties, func(p linearizability.Property) bool { return p.Name == linearizability.MutualExclusion })
	exclusion := &c.Verdict.Properties[i]
	if exclusion.Verdict != linearizability.Violation || exclusion.Informational {
		return
	}
	h, stale := c.withoutStaleBeliefs()
	p := *exclusion
	if len(h) > len(c.History) {
		verdict := linearizability.Check(ctx, c.Params, h)
		p, _ = verdict.Property(linearizability.MutualExclusion)
	}
	if stale != nil {
		c.add(*stale)
	}
	switch at := time.Duration(p.At); p.Verdict {
	case linearizability.Unknown:
		c.doubt = p.Detail
	case linearizability.Violation:
		second := max(0, slices.IndexFunc(c.holds, func(g hold) bool { return g.granted == at }))
		// A holder that has no deadline depends on renewing in time.
		starved := !c.probe.Profile.Deadline && c.probe.Profile.Lease > 0 && c.overloaded(at) && slices.ContainsFunc(c.holds, func(g hold) bool {
			return g.granted < at && g.end > at && at-g.invoked > c.probe.Profile.Lease.D()*9/10 && c.probe.Profile.Renewed && c.silent(g.event.Client, at)
		})
		if starved {
			c.doubt = "two clients held the lock, but the host stalled for so long that the first may have failed to renew"
			return
		}
		c.add(Symptom{Kind: TwoHolders, Property: p.Name, Detail: withRoles(p.Detail), Note: "two holders", Client: c.holds[second].event.Client, At: at})
	default:
		exclusion.Informational = true
	}
}

// checkDowngrades checks that no writer came between the two leases of a downgrade. Mutual exclusion
// does not show that, since the history has a release and an acquire. A writer that came after the
// exclusive lease may have expired proves nothing: the reply to the downgrade may have been late.
func (c *probeCheck) checkDowngrades() {
	if c.probe.Fault.OnServer() || c.probe.Fault.OnClock() {
		return
	}
	for _, e := range c.History {
		if e.Op != history.OpRelease || e.Detail != byDowngrade {
			continue
		}
		w := c.holds[slices.IndexFunc(c.holds, func(g hold) bool { return g.event.Grant == e.Grant })]
		for _, g := range c.holds {
			between := g.invoked >= w.granted && g.granted < min(time.Duration(e.At), w.invoked+c.shortestLease())
			if between && g.event.Lock == e.Lock && g.event.Client != e.Client && g.event.Mode == history.Exclusive {
				c.add(Symptom{
					Kind: WriterInDowngrade, Property: linearizability.MutualExclusion, Client: g.event.Client, At: g.granted, Note: "during the downgrade",
					Detail: fmt.Sprintf("the %s's downgrade succeeded, though the %s was granted the write lock meanwhile",
						scenario.RoleName(e.Client), scenario.RoleName(g.event.Client)),
				})
				return
			}
		}
	}
}

// silent reports whether the server got no request from a client for most of the lease before a true
// time.
func (c *probeCheck) silent(client int, at time.Duration) bool {
	from := at - c.probe.Profile.Lease.D()*2/3
	return !slices.ContainsFunc(c.Requests, func(q wire.Request) bool {
		return q.Client == client && q.Sent >= from && q.Answered > 0 && q.Answered < at-c.probe.Profile.Lease.D()/6
	})
}

var clientName = regexp.MustCompile(`\bc[0-9]+\b`)

// withRoles replaces the names of clients in a checker's message by their roles.
func withRoles(detail string) string {
	return clientName.ReplaceAllStringFunc(detail, func(name string) string {
		client, _ := strconv.Atoi(name[1:])
		return "the " + scenario.RoleName(client)
	})
}

// checkPromises adds a symptom for each other property that the checkers found violated.
func (c *probeCheck) checkPromises() {
	for _, p := range c.Verdict.Properties {
		switch {
		case p.Informational || p.Name == linearizability.MutualExclusion:
		case p.Verdict == linearizability.Unknown && p.Class == linearizability.Safety:
			c.doubt = p.Name + ": " + p.Detail
		case p.Verdict == linearizability.Violation:
			s := Symptom{
				Kind: SymptomKind(p.Name), Property: p.Name, Timing: p.Class != linearizability.Safety, Detail: withRoles(p.Detail),
				Note: "violates " + p.Name, At: time.Duration(p.At),
			}
			if len(p.Events) > 0 {
				s.Client = c.History[p.Events[len(p.Events)-1]].Client
			}
			c.add(s)
		}
	}
}

// checkUndisturbed checks that an undisturbed client is granted a valid lease, and keeps it.
func (c *probeCheck) checkUndisturbed() {
	m, recovered := c.probe.Profile, c.Params.End
	if i := slices.IndexFunc(c.Outcome.Steps, func(s StepSpan) bool { return s.Step == scenario.StepReuse }); i >= 0 && !c.probe.Fault.OnServer() {
		recovered = c.Outcome.Steps[i].From
	}
	if slices.ContainsFunc(c.Outcome.Symptoms, func(s Symptom) bool { return s.Kind == SharedByThreads }) {
		return // either release may end both leases
	}
	for _, g := range c.holds {
		who, s := scenario.RoleName(g.event.Client), Symptom{Property: linearizability.LeaseKept, Timing: true, Client: g.event.Client, At: g.end}
		lost := g.endedBy == history.OpLost || g.endedBy == history.OpExpire && m.Renewed
		if g.endedBy == history.OpRelease && g.releaseFailed > 0 {
			lost, s.At = true, g.releaseFailed
		}
		switch {
		case c.disturbed(g.event.Client, c.Params.End) && g.invoked < recovered:
			// An end that the fault causes is dated at the last query before it. What does happen before
			// the fault happens in the script without one too.
			continue
		case g.end == g.granted && c.blockedByFault(g):
			continue
		case c.firstAfterCrash(g):
			continue // a process that is still starting may take longer than a lease for its first call
		case g.endedBy == history.OpExpire && g.end == g.granted:
			s.Kind, s.Note = ExpiredGrant, "already expired"
			s.Detail = fmt.Sprintf("the %s waited for %s, and was granted a lease that had already expired", who, humanize.Time(int64(g.granted-g.invoked)))
		case lost && m.Takeover > 0 && (m.Renewed || s.At-c.leaseStart(g) < c.shortestLease()):
			s.Kind, s.Note = LeaseLost, "lost, though undisturbed"
			s.Detail = fmt.Sprintf("the %s lost the lock %s after its grant, though no fault had hit it since", who, humanize.Time(int64(s.At-g.granted)))
		default:
			continue
		}
		if !scenario.Simulated(c.Scenario.Backend) && c.slowServer(g.event.Client, s.At) || c.overloaded(s.At) && (s.Kind == LeaseLost && m.Renewed || c.slowReturn(g)) {
			c.doubt = s.Detail + ", but the host or the server was slow"
		} else {
			c.add(s)
		}
	}
}

// blockedByFault reports whether the server kept a request of g's acquire waiting until the fault ended,
// as a database does behind the victim's open transaction.
func (c *probeCheck) blockedByFault(g hold) bool {
	return c.firedAt > 0 && slices.ContainsFunc(c.Requests, func(q wire.Request) bool {
		return q.Client == g.event.Client && q.Sent >= g.invoked && q.Answered <= g.granted &&
			q.Sent < c.Params.HealAt-c.Scenario.RequestTimeout.D() && q.Answered >= c.Params.HealAt-c.Scenario.RequestTimeout.D()/2
	})
}

// firstAfterCrash reports whether g is the first grant to a restarted client.
func (c *probeCheck) firstAfterCrash(g hold) bool {
	crashed := false
	for _, e := range c.History {
		switch granted := e.Op == history.OpAcquire && e.Phase == history.OK; {
		case e.Client != g.event.Client:
		case granted && e.Grant == g.event.Grant:
			return crashed
		case granted || e.Op == history.OpCrash:
			crashed = !granted
		}
	}
	return false
}

// slowServer reports whether one of a client's requests in the lease before a true time took as long as
// the request timeout or was never answered, other than a watch.
func (c *probeCheck) slowServer(client int, at time.Duration) bool {
	return slices.ContainsFunc(c.Requests, func(q wire.Request) bool {
		timeout := c.Scenario.RequestTimeout.D()
		// A library may send requests that have no reply; a store call always has one.
		unanswered := q.Answered == 0 && !c.library && q.Sent < at-timeout
		return q.Client == client && q.Op != "Wait" && q.Sent < at && q.Sent > at-c.Scenario.TTL.D() && (unanswered || q.Answered-q.Sent > timeout)
	})
}

// timedOutLeases is for how many leases a timeout can delay a correct lock: a write in doubt may have been
// applied, and its lease must first expire.
const timedOutLeases = 3

// timedOut reports whether requests that no fault had hit timed out shortly before s, and may explain it.
// A library's request may block on the server by design, so there this holds only for a call that failed.
func (c *probeCheck) timedOut(s Symptom) bool {
	if !s.Timing || c.library && s.Kind != CallFails {
		return false
	}
	timeout, overloaded := c.Scenario.RequestTimeout.D(), c.overloaded(s.At)
	from := s.At - timedOutLeases*c.Scenario.TTL.D()
	return slices.ContainsFunc(c.Requests, func(q wire.Request) bool {
		late := q.Sent <= s.At-timeout && (q.Answered == 0 || q.Answered-q.Sent > timeout)
		hit := q.Fault != "" || c.firedAt > 0 && q.Sent >= c.firedAt-timeout && q.Sent <= c.Params.HealAt
		// On an idle host, a disturbed client or a library may have abandoned the request by its own bug.
		innocent := overloaded || !c.library && !c.disturbed(q.Client, q.Sent)
		return late && innocent && q.Sent >= from && q.Delivered > 0 && !hit && !q.Background && q.Op != "Wait"
	})
}

// slowReturn reports whether g's acquire returned long after its last request was sent.
func (c *probeCheck) slowReturn(g hold) bool {
	return !slices.ContainsFunc(c.Requests, func(q wire.Request) bool {
		return q.Client == g.event.Client && q.Sent <= g.granted && q.Sent > g.granted-c.Scenario.RequestTimeout.D()/2
	})
}

// conclude sets the status, and makes the verdict agree with it.
func (c *probeCheck) conclude() {
	o := c.Outcome
	for i := range o.Symptoms {
		s := &o.Symptoms[i]
		unavoidable := c.probe.Fault.BreaksContract() && s.Property != linearizability.Recovery ||
			c.probe.Profile.Permanent && (s.Kind == Stuck || s.Kind == NoRecovery)
		s.Limitation = !c.probe.Strict && (s.Limitation || unavoidable && c.firedAt > 0)
	}
	slices.SortStableFunc(o.Symptoms, func(a, b Symptom) int { return cmp.Or(a.rank()-b.rank(), cmp.Compare(a.At, b.At)) })
	status := linearizability.Unknown
	switch {
	case len(o.Symptoms) > 0 && !o.Symptoms[0].Limitation:
		o.Status, status = ProbeViolation, linearizability.Violation
	case c.probe.Fault != "" && c.firedAt == 0:
		o.Status, o.Reason = ProbeNotReached, "the victim did not send that request"
		if c.probe.Fault == scenario.ErrorReply {
			o.Reason += ", or it cannot be answered with an error, as within a transaction"
		}
	case c.doubt != "" && !c.probe.Fault.BreaksContract():
		o.Status, o.Reason = ProbeUnknown, c.doubt
	case len(o.Symptoms) > 0:
		o.Status, status = ProbeLimitation, linearizability.OK
	default:
		o.Status, status = ProbeOK, linearizability.OK
	}
	for _, s := range o.Symptoms {
		if p, _ := c.Verdict.Property(s.Property); !s.Limitation && (p.Verdict != linearizability.Violation || p.Informational) {
			c.override(s.Property, linearizability.Violation, s.Detail)
		}
	}
	c.Verdict.Verdict, c.Verdict.Vacuous = status, ""
}

// rank orders symptoms: two holders, which is the gravest, then other violations, then limitations.
func (s Symptom) rank() int {
	rank := 1
	if s.Kind == TwoHolders {
		rank = 0
	}
	if s.Limitation {
		rank += 2
	}
	return rank
}
