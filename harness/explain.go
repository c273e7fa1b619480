package harness

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/wire"
)

// maxLeadingRequests limits Result.Requests of a run. A library that polls without a pause sends far
// more than a story could use.
const maxLeadingRequests = 5000

// Explain simulates r's scenario again and returns the result with Requests. It returns r itself if
// that is not possible, or if r has no violation.
func Explain(ctx context.Context, subject subjects.Subject, r *Result) *Result {
	if r.Scenario.Backend != scenario.BackendSim || r.Stuck != "" || r.Interrupted || r.Violated() == nil {
		return r
	}
	again, err := new(Runner).simulate(ctx, subject, r.Scenario, LogRequests)
	if err != nil || again.TraceHash != r.TraceHash {
		return r
	}
	again.Seeded = r.Seeded
	return again
}

// requestsLeadingTo returns the last requests before r's violation, without credentials. log may be nil.
func requestsLeadingTo(r *Result, log *wire.Log, redact func(string) string) []wire.Request {
	p := r.Violated()
	if log == nil || p == nil {
		return nil
	}
	all := slices.DeleteFunc(log.Since(0), func(q wire.Request) bool { return q.Background || int64(q.Sent) > p.At })
	// A request that was delayed counts as recent, however long ago it was sent.
	slices.SortStableFunc(all, func(a, b wire.Request) int { return cmp.Compare(max(a.Sent, a.Delivered), max(b.Sent, b.Delivered)) })
	last := slices.Clone(all[max(0, len(all)-maxLeadingRequests):])
	for i := range last {
		last[i].Text, last[i].Reply = redact(last[i].Text), redact(last[i].Reply)
	}
	return last
}

func isTargeted(f fault.Fault) bool { return f.AtRequest() }

// Injected is like Faults, but omits targeted faults that never fired.
func (r *Result) Injected() fault.Plan {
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

// Violated returns the first violated property that is not informational and has events in r's
// history, or nil. Recovery comes before all others, which the store may have caused.
func (r *Result) Violated() *verdict.Property {
	var first *verdict.Property
	for i := range r.Verdict.Properties {
		p := &r.Verdict.Properties[i]
		located := len(p.Events) > 0 && slices.Min(p.Events) >= 0 && slices.Max(p.Events) < len(r.History)
		if p.Verdict == verdict.Violation && !p.Informational && located {
			if first == nil || p.Name == verdict.Recovery {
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
