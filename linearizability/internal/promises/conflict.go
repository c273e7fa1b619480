package promises

// This file writes the messages for the violations of lock-linearizability, which
// linearizability.go finds. A conflict is a set of a few holds that contradict each other: no
// correct lock could have produced them all (see model.Conflict).

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// describeConflict returns the violation for a conflict on the lock l. The conflict parameter has
// some of the holds that LeaseHolds made for l, with the latest first. Either each of them stands
// for a grant, or each stands for a response that named a holder.
func describeConflict(p *timeline.Pass, l *index.Lock, conflict []*model.Hold) verdict.Symptom {
	if conflict[0].Kind == model.Reported {
		// LeaseHolds gives the hold of l.Attempts[i] the ID len(l.Grants)+i.
		return wrongHolder(p, l, l.Attempts[conflict[0].ID-len(l.Grants)])
	}
	// Collect the events that the violation will show: the acquire of every grant in the conflict.
	var events []int
	for _, h := range conflict {
		g := l.Grants[h.ID]
		events = append(events, g.Acquire.Began, g.Acquire.Ended)
		if h != conflict[0] || len(conflict) == 1 {
			// Also show the renewals and the release, which tell how long the grant lasted. Leave
			// them out for the latest of several grants, because that grant is wrong from its start,
			// however long it lasted.
			events = append(events, g.Renewal.Ended, g.Refusal.Ended, g.Release.Began)
		}
	}
	events = index.SortedUnique(events)
	before := conflict[len(conflict)-1]
	g := l.Grants[conflict[0].ID] // the grant that should not have been made
	other := l.Grants[before.ID]  // the earliest grant that was in its way
	s := verdict.Symptom{Lock: l.Name, Client: g.Client, At: g.Acquire.To, Events: events}
	s.Detail = fmt.Sprintf("c%d acquired %s%s at %s (grant %d)",
		g.Client, l.Name, index.ModeNote(g.Mode), index.Text(g.Acquire.To), g.ID)
	// Check the same holds again, ignoring fencing tokens. If that finds no conflict, the order of
	// the tokens is to blame, and the message says so. If this second check gives up, the violation
	// is still reported, but the message names no cause.
	withoutTokens, err := model.Conflict(p.Context, model.Lease{}, conflict)
	switch {
	case len(conflict) == 1:
		s.Detail += ", and the responses about this grant contradict each other: " + contradiction(g)
	case err == nil && withoutTokens == nil:
		s.Detail += fmt.Sprintf(" with token %d, and c%d with token %d at %s (grant %d): no order allows both",
			g.Token, other.Client, other.Token, index.Text(other.Acquire.To), other.ID)
	case err == nil && len(conflict) == 2:
		s.Detail += fmt.Sprintf(", but c%d still held it (grant %d): %s", other.Client, other.ID, whyStillHeld(other, &p.Params))
		// Size is the overlap: for how long the other grant must have lasted after g was granted. A
		// grant that never expires may have no end, so the count has a limit. That limit is the later
		// of two times: the end of the run, and one ttl after the other grant was last extended.
		s.Size = max(0, min(before.End.From, max(p.End, other.Extended+p.TTL))-g.Acquire.To)
	default:
		s.Detail += fmt.Sprintf(", which contradicts the responses about %s", humanize.Counted(len(conflict)-1, "other grant"))
	}
	return s
}

// whyStillHeld returns a clause for a message, which says why g cannot yet have ended when a
// conflicting grant was made.
func whyStillHeld(g *index.Grant, p *history.Params) string {
	switch {
	case g.Release.Succeeded() && g.Proof(&p.Promises) != history.ReleaseProvesNothing:
		return "it was not released until " + index.Text(g.Release.From)
	case g.Release.Phase() != history.PhaseInvalid && g.Release.Phase() != history.Fail && !g.Release.Result.NotApplied:
		// The release may have ended the grant, but not before the release was called.
		return "it was released at " + index.Text(g.Release.From) + " at the earliest"
	}
	if g.Expiry >= index.Never {
		return "it was never released"
	}
	what := "requested"
	if g.Renewal.Ended >= 0 {
		what = "last renewed"
	}
	return fmt.Sprintf("%s at %s, it could not expire before %s", what, index.Text(g.Extended), index.Text(g.Expiry))
}

// contradiction returns a clause for a message, which says how the responses about the single grant
// g contradict each other. g.Refusal is the first failed renewal that proves the loss of the lease.
func contradiction(g *index.Grant) string {
	switch {
	case g.Renewal.Succeeded() && g.Renewal.To > g.Refusal.To:
		return fmt.Sprintf("a renewal reported it lost at %s, but one succeeded at %s",
			index.Text(g.Refusal.To), index.Text(g.Renewal.To))
	case g.Refusal.To != index.Never && g.Release.Succeeded():
		return fmt.Sprintf("a renewal reported it lost at %s, but its release succeeded at %s",
			index.Text(g.Refusal.To), index.Text(g.Release.ReturnedAt()))
	case g.Refusal.To != index.Never:
		return fmt.Sprintf("a renewal reported it lost at %s, before it could have ended", index.Text(g.Refusal.To))
	case g.Release.Succeeded() && g.Extended > g.Release.ReturnedAt():
		return fmt.Sprintf("it was released at %s, but renewed at %s", index.Text(g.Release.ReturnedAt()), index.Text(g.Extended))
	case g.Release.Succeeded():
		return fmt.Sprintf("its release succeeded at %s, after it must have lost the lock", index.Text(g.Release.ReturnedAt()))
	case g.Release.Phase() == history.Fail:
		return fmt.Sprintf("its release reported it lost at %s, but a renewal sent at %s succeeded",
			index.Text(g.Release.ReturnedAt()), index.Text(g.Extended))
	}
	return "a response shows it holding the lock after it must have ended"
}

// wrongHolder returns the violation for t, a refused acquire or an inspect whose response names a
// client that cannot have held l during the call.
func wrongHolder(p *timeline.Pass, l *index.Lock, t *index.Call) verdict.Symptom {
	s := verdict.Symptom{Lock: l.Name, Client: t.Client, At: t.To}
	s.Detail = fmt.Sprintf("c%d was told between %s and %s that c%d holds %s, but c%d cannot have held it then",
		t.Client, index.Text(t.From), index.Text(t.To), t.Holder(), l.Name, t.Holder())
	events := []int{t.Began, t.Ended}
	// Add to the events the last grant that the named client had received when t returned, and the
	// release of that grant. last is the event at which that grant was made, or -1.
	last := -1
	for _, g := range slices.Backward(l.Grants) {
		if g.Client != t.Holder() || g.Acquire.To > t.To {
			continue
		}
		last = g.Acquire.Ended
		events = append(events, g.Acquire.Ended)
		if g.Release.Began >= 0 {
			events = append(events, g.Release.Began)
			s.Detail += fmt.Sprintf(": it released grant %d at %s", g.ID, index.Text(g.Release.From))
		}
		break
	}
	// Since that grant, the named client may have made acquires that failed or are in doubt. Add the
	// last of them. It may have caused the wrong answer, by leaving the client's name in the record.
	for _, a := range slices.Backward(l.Attempts) {
		between := a.Returned() && a.Ended > last && a.Ended < t.Ended
		if between && a.Client == t.Holder() && a.Op == history.OpAcquire {
			events = append(events, a.Began, a.Ended)
			break
		}
	}
	s.Events = index.SortedUnique(events)
	return s
}
