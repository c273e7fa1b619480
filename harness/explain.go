package harness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// The maximum number of store operations in an explanation, and of those that ended before the
// first client was granted the lock.
const (
	// Limits on the store operations in an explanation: in total, and before the first grant.
	maxSteps       = 12
	maxStepsBefore = 4
)

// Explain simulates r's scenario again and returns the result with StoreOps. It returns r itself if
// that is not possible, or if r has no violation.
func Explain(ctx context.Context, subject subjects.Subject, r *Result) *Result {
	if r.Scenario.Backend != scenario.BackendSim || r.Stuck != "" || r.Interrupted || r.Violated() == nil {
		return r
	}
	again, err := new(Runner).simulate(ctx, subject, r.Scenario, nil, LogOperations)
	if err != nil || again.TraceHash != r.TraceHash {
		return r
	}
	again.Seeded = r.Seeded
	return again
}

// Step is a store operation, an event or a fault on the way to a violation.
type Step struct {
	At     time.Duration // true time
	Client int           // or fault.Store
	Text   string
}

// Who returns the name of the step's client, or "store".
func (s Step) Who() string {
	if s.Client == fault.Store {
		return "store"
	}
	return fmt.Sprintf("c%d", s.Client)
}

func (s Step) String() string {
	return fmt.Sprintf("%12.6fs  %s  %s", s.At.Seconds(), s.Who(), s.Text)
}

// Steps returns the StoreOps, the events and the LeadingFaults of r's violation, in true time.
func Steps(r *Result) []Step {
	property := r.Violated()
	if property == nil {
		return nil
	}
	var steps []Step
	for _, op := range r.StoreOps {
		steps = append(steps, Step{op.To, op.Client, op.String()})
	}
	for _, i := range leadingEvents(r.History, property) {
		e := &r.History[i]
		steps = append(steps, Step{time.Duration(e.At), e.Client, e.Text()})
	}
	for _, f := range r.LeadingFaults() {
		steps = append(steps, Step{f.Start, f.Target, "fault: " + f.String()})
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return steps
}

// leadingEvents returns the events of a violation. If it is between two grants, it adds the last
// event between them with which an earlier grant ended: that holder may have freed the lock.
func leadingEvents(h history.Events, p *linearizability.Property) []int {
	var grants []int
	for _, i := range p.Events {
		if h[i].Op == history.OpAcquire && h[i].Phase == history.OK {
			grants = append(grants, i)
		}
	}
	if len(grants) != 2 {
		return p.Events
	}
	for i := grants[1]; i > grants[0]; i-- {
		e := &h[i]
		if (e.Op == history.OpRelease || e.Op == history.OpLost) && e.Lock == p.Lock && e.Grant < h[grants[0]].Grant {
			return append([]int{i}, p.Events...)
		}
	}
	return p.Events
}

// LeadingFaults returns the faults that may have led to r's violation: those on the store or on a
// client in its Steps that were active during those steps, and pauses and suspends of those clients up
// to one ttl earlier.
func (r *Result) LeadingFaults() fault.Plan {
	p := r.Violated()
	if p == nil {
		return nil
	}
	from := time.Duration(p.At)
	involved := map[int]bool{fault.Store: true}
	for _, i := range leadingEvents(r.History, p) {
		involved[r.History[i].Client], from = true, min(from, time.Duration(r.History[i].At))
	}
	for _, op := range r.StoreOps {
		involved[op.Client], from = true, min(from, op.From)
	}
	return slices.DeleteFunc(r.injected(), func(f fault.Fault) bool {
		lasts := f.End() >= from || suspendsProcess(f) && f.End()+r.Params.TTL >= from || f.Kind == fault.ClockJump || f.Kind == fault.ClockOffset
		return !involved[f.Target] || !lasts || int64(f.Start) > p.At
	})
}

// suspendsProcess reports whether a fault stops a process for a while.
func suspendsProcess(f fault.Fault) bool {
	return f.Kind == fault.Pause || f.Kind == fault.TargetedPause || f.Kind == fault.Suspend
}

func isTargeted(f fault.Fault) bool { return len(fault.Describe(f.Kind).Moments) > 0 }

// injected is like Faults, but omits targeted faults that never fired.
func (r *Result) injected() fault.Plan {
	plan := slices.DeleteFunc(slices.Clone(r.Scenario.Plan), isTargeted)
	for _, s := range r.Firings {
		s.Fault.Start = s.At.Truncate(time.Microsecond)
		plan = append(plan, s.Fault)
	}
	return plan
}

// Faults returns the plan as it happened: a targeted fault starts when it fired, not when it was
// armed.
func (r *Result) Faults() fault.Plan {
	plan := slices.Clone(r.Scenario.Plan)
	for _, s := range r.Firings {
		if i := slices.Index(plan, s.Fault); i >= 0 {
			plan[i].Start = s.At.Truncate(time.Microsecond)
		}
	}
	return plan
}

// leadingOps returns the StoreOps of a result, from whichever log the run has.
func (r *run) leadingOps(result *Result, redact func(string) string) []StoreOp {
	switch {
	case r.ops != nil:
		return opsLeadingTo(result, r.ops.ops)
	case r.requests != nil:
		return requestsLeadingTo(result, r.requests, redact)
	}
	return nil
}

// opsLeadingTo returns the last operations of the clients involved in r's violation, until it
// happened.
func opsLeadingTo(r *Result, ops []StoreOp) []StoreOp {
	property := r.Violated()
	if property == nil {
		return nil
	}
	involved, from := involvedIn(r.History, property)
	// Operations after the violation explain nothing, and there may be many. Of other clients,
	// only changes of the lock's record matter: one may have removed it.
	otherLocks := map[string]bool{}
	for i := range r.History {
		otherLocks[r.History[i].Lock] = property.Lock != "" && r.History[i].Lock != property.Lock
	}
	var kept []StoreOp
	for _, op := range ops {
		concerns := involved[op.Client] && !otherLocks[op.Key] || op.Applied && op.Key == property.Lock
		if concerns && int64(op.To) >= from && int64(op.From) <= property.At {
			kept = append(kept, op)
		}
	}
	slices.SortStableFunc(kept, func(a, b StoreOp) int { return cmp.Compare(a.To, b.To) })
	kept = withoutPolls(kept)
	before, _ := slices.BinarySearchFunc(kept, r.History[property.Events[0]].At, func(o StoreOp, at int64) int { return cmp.Compare(int64(o.To), at+1) })
	return kept[max(0, before-maxStepsBefore, len(kept)-maxSteps):]
}

// involvedIn returns the clients in a violation's events, and when the first of their calls began.
func involvedIn(h history.Events, p *linearizability.Property) (clients map[int]bool, from int64) {
	clients, from = map[int]bool{}, -1
	for _, i := range p.Events {
		clients[h[i].Client] = true
		if began := invokeOf(h, i); from < 0 || began < from {
			from = began
		}
	}
	return clients, from
}

// withoutPolls keeps only the first and last of a client's consecutive reads with the same outcome.
func withoutPolls(ops []StoreOp) []StoreOp {
	last := map[int]int{} // the position of a client's last operation
	between := make([]bool, len(ops))
	for i := range ops {
		op := &ops[i]
		if at, seen := last[op.Client]; seen {
			before := &ops[at]
			if op.Op == "Get" && before.Op == op.Op && before.Key == op.Key && before.Outcome == op.Outcome {
				op.Repeated = before.Repeated + 1
				between[at] = before.Repeated > 0
			}
		}
		last[op.Client] = i
	}
	var kept []StoreOp
	for i, op := range ops {
		if !between[i] {
			kept = append(kept, op)
		}
	}
	return kept
}

// Violated returns the first violated property that is not informational and has events in r's
// history, or nil. Recovery comes before all others, which the store may have caused.
func (r *Result) Violated() *linearizability.Property {
	var first *linearizability.Property
	for i := range r.Verdict.Properties {
		p := &r.Verdict.Properties[i]
		if p.Verdict == linearizability.Violation && !p.Informational && len(p.Events) > 0 && slices.Min(p.Events) >= 0 && slices.Max(p.Events) < len(r.History) {
			if first == nil || p.Name == linearizability.Recovery {
				first = p
			}
		}
	}
	return first
}

// invokeOf returns the time at which the acquire that ended with event i was invoked. For
// other events it returns their own time.
func invokeOf(h history.Events, i int) int64 {
	if h[i].Op != history.OpAcquire {
		return h[i].At
	}
	for j := i; j >= 0; j-- {
		if h[j].Process == h[i].Process && h[j].Op == history.OpAcquire && h[j].Phase == history.Invoke {
			return h[j].At
		}
	}
	return h[i].At
}
