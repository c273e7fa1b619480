package retell

// This file finds the replies that were slow although no fault had hit them. On a busy host, a request may time out by
// chance, and so set off a bug in the handling of errors. A race can show that bug again only if it holds the reply.

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// maxSlow is how many slow replies a race holds. It takes the last ones, which are the nearest to the symptom.
const maxSlow = 3

// withSlowReplies returns a draft in which a fault has delayed each slow reply, or nil if none was slow.
func (d *Draft) withSlowReplies() *Draft {
	run, timeout := *d.run, d.run.Scenario.RequestTimeout.D()
	if run.Scenario.Probe == nil { // a random run has slow networks by design
		return nil
	}
	run.Requests = slices.Clone(run.Requests)
	var added []history.Event
	for i, q := range slices.Backward(run.Requests) {
		answered := cmp.Or(q.Answered, run.Params.End)
		if len(added) == 2*maxSlow || answered-q.Sent <= limits.RequestHeadroom(timeout) || !d.isUndisturbed(q) {
			continue
		}
		run.Requests[i].Fault = fault.DelayReply
		f := &fault.Fault{Effect: fault.DelayReply, Target: q.Client, Trigger: fault.Trigger{Nth: 1}}
		event := func(phase history.Phase, at time.Duration) history.Event {
			return history.Event{Op: history.OpFault, Phase: phase, Client: q.Client, Fault: f, At: int64(at)}
		}
		// The client may have begun to wait before the proxy saw the request, so the race holds the reply for longer.
		added = append(added, event(history.Invoke, q.Sent), event(history.OK, max(q.Answered, q.Sent+3*timeout/2)))
	}
	if len(added) == 0 {
		return nil
	}
	slices.SortStableFunc(added, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	slow := *d
	slow.run, slow.actions = &run, nil
	slow.readActions(added)
	return &slow
}

// isUndisturbed reports whether q came before the symptom, and should have been answered at once.
func (d *Draft) isUndisturbed(q wire.Request) bool {
	if q.Sent >= d.end || q.Fault != "" || q.Background || q.Pushed || q.Class == fault.Waits {
		return false
	}
	before := slices.DeleteFunc(slices.Clone(d.actions), func(a *action) bool { return a.at > q.Sent })
	return !slices.ContainsFunc(activeAfter(before), func(a *action) bool {
		f := a.fault
		return (f.Target == q.Client || f.Target == fault.Store) && f.Effect.Info().Group != fault.ClockGroup
	})
}
