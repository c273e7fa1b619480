package harness

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// The maximum number of store operations in an explanation, and of those that ended before the
// first client was granted the lock.
const (
	mostSteps  = 12
	mostBefore = 4
)

// Explain returns the result of simulating r's scenario again, this time with StoreOps. It
// returns r itself if that is not possible, or if r violates nothing.
func Explain(ctx context.Context, subject subjects.Subject, r *Result) *Result {
	if r.Scenario.Backend != BackendSim || r.Stuck != "" || r.Interrupted || violated(r) == nil {
		return r
	}
	again, err := new(scratch).simulate(ctx, subject, r.Scenario, nil, logOperations)
	if err != nil || again.TraceHash != r.TraceHash {
		return r
	}
	return again
}

// Step is a store operation, an event or a fault on the way to a violation.
type Step struct {
	At     time.Duration // true time
	Client int           // or fault.Store
	Text   string
}

// Who names the client, or the store.
func (s Step) Who() string {
	if s.Client == fault.Store {
		return "store"
	}
	return fmt.Sprintf("c%d", s.Client)
}

func (s Step) String() string {
	return fmt.Sprintf("%12.6fs  %s  %s", s.At.Seconds(), s.Who(), s.Text)
}

// Steps returns the StoreOps and the events of r's violation, in true time, and the faults of that
// time that concerned its clients or the store.
func Steps(r *Result) []Step {
	property := violated(r)
	if property == nil {
		return nil
	}
	var steps []Step
	for _, op := range r.StoreOps {
		steps = append(steps, Step{op.To, op.Client, op.String()})
	}
	involved := map[int]bool{fault.Store: true}
	for _, i := range property.Events {
		e := &r.History[i]
		steps = append(steps, Step{time.Duration(e.At), e.Client, e.Text()})
		involved[e.Client] = true
	}
	from := slices.MinFunc(steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) }).At
	for _, f := range r.Faults() {
		lasts := f.End() >= from || f.Kind == fault.ClockJump || f.Kind == fault.ClockOffset
		delays := slices.ContainsFunc(r.StoreOps, func(o StoreOp) bool { return o.Late && o.Client == f.Target && f.End() >= o.From })
		if (involved[f.Target] && lasts || delays) && int64(f.Start) <= property.At {
			steps = append(steps, Step{f.Start, f.Target, "fault: " + f.String()})
		}
	}
	slices.SortStableFunc(steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	return steps
}

// Faults returns the plan as it happened: an aimed fault that has struck begins then, and not when it was armed.
func (r *Result) Faults() fault.Plan {
	plan := slices.Clone(r.Scenario.Plan)
	for _, s := range r.Strikes {
		if i := slices.Index(plan, s.Fault); i >= 0 {
			plan[i].Start = s.At.Truncate(time.Microsecond)
		}
	}
	return plan
}

// leadingTo returns the last operations of the clients involved in r's violation, until it
// happened.
func leadingTo(r *Result, ops []StoreOp) []StoreOp {
	property := violated(r)
	if property == nil {
		return nil
	}
	involved := map[int]bool{}
	from := int64(-1)
	for _, i := range property.Events {
		involved[r.History[i].Client] = true
		if began := invokeOf(r.History, i); from < 0 || began < from {
			from = began
		}
	}
	// Operations after the violation explain nothing, and there may be many. Of other clients,
	// only changes of the lock's record matter: one may have removed it.
	var kept []StoreOp
	for _, op := range ops {
		concerns := involved[op.Client] || op.Applied && op.Key == property.Lock
		if concerns && int64(op.To) >= from && int64(op.From) <= property.At {
			kept = append(kept, op)
		}
	}
	slices.SortStableFunc(kept, func(a, b StoreOp) int { return cmp.Compare(a.To, b.To) })
	kept = withoutPolls(kept)
	before, _ := slices.BinarySearchFunc(kept, r.History[property.Events[0]].At, func(o StoreOp, at int64) int { return cmp.Compare(int64(o.To), at+1) })
	return kept[max(0, before-mostBefore, len(kept)-mostSteps):]
}

// withoutPolls removes the reads between the first and the last of those in which a client found
// the same.
func withoutPolls(ops []StoreOp) []StoreOp {
	last := map[int]int{} // the position of a client's last operation
	between := make([]bool, len(ops))
	for i := range ops {
		op := &ops[i]
		if at, seen := last[op.Client]; seen {
			before := &ops[at]
			if op.What == "Get" && before.What == op.What && before.Key == op.Key && before.Outcome == op.Outcome {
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

// violated returns the first violated property that is not informational and has events, or
// nil.
func violated(r *Result) *linearizability.Property {
	for i := range r.Verdict.Properties {
		p := &r.Verdict.Properties[i]
		if p.Verdict == linearizability.Violation && !p.Informational && len(p.Events) > 0 {
			return p
		}
	}
	return nil
}

// invokeOf returns the time at which the acquire that ended with event i was invoked. For
// other events it returns their own time.
func invokeOf(h linearizability.History, i int) int64 {
	if h[i].Op != linearizability.OpAcquire {
		return h[i].At
	}
	for j := i; j >= 0; j-- {
		if h[j].Process == h[i].Process && h[j].Op == linearizability.OpAcquire && h[j].Phase == linearizability.Invoke {
			return h[j].At
		}
	}
	return h[i].At
}
