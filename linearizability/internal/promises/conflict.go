package promises

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/model"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// describeConflict describes holds of leaseHolds that porcupine found not linearizable.
func (x *checker) describeConflict(l *index.Lock, conflict []*model.Hold, p *history.Params) verdict.Property {
	if conflict[0].Kind == model.Reported {
		return x.wrongHolder(l, &l.Attempts[conflict[0].ID-len(l.Grants)])
	}
	var events []int
	for _, h := range conflict {
		g := &x.Grants[l.Grants[h.ID]]
		events = append(events, int(g.InvokeEvent), int(g.OKEvent))
		if h != conflict[0] || len(conflict) == 1 {
			events = append(events, int(g.RenewedEvent), int(g.RenewFailEvent), int(g.ReleaseEvent))
		}
	}
	events = index.SortedUnique(slices.DeleteFunc(events, func(i int) bool { return i < 0 }))
	before := conflict[len(conflict)-1]
	g, other := &x.Grants[l.Grants[conflict[0].ID]], &x.Grants[l.Grants[before.ID]]
	property := verdict.Property{Verdict: verdict.Violation, Lock: l.Name, At: g.OK, Events: events}
	property.Detail = fmt.Sprintf("c%d acquired %s%s at %s (grant %d)", g.Client, l.Name, index.ModeNote(g.Mode), humanize.Time(g.OK), g.ID)
	withoutTokens, _ := model.Conflict(x.pass.Context, model.Lease{}, conflict) // an error leaves the description with tokens
	switch {
	case len(conflict) == 1:
		property.Detail += ", and the responses about this grant contradict each other: " + x.contradiction(g)
	case withoutTokens == nil:
		property.Detail += fmt.Sprintf(" with token %d, and c%d with token %d at %s (grant %d): no order allows both",
			g.Token, other.Client, other.Token, humanize.Time(other.OK), other.ID)
	case len(conflict) == 2:
		property.Detail += fmt.Sprintf(", but c%d still held it (grant %d): %s", other.Client, other.ID, whyStillHeld(other, p))
		property.Size = max(0, min(int64(before.End.From), max(x.End, other.Extended+int64(p.TTL)))-g.OK)
	default:
		property.Detail += fmt.Sprintf(", which contradicts the responses about %d other grants", len(conflict)-1)
	}
	return property
}

// whyStillHeld explains why a grant still held the lock.
func whyStillHeld(g *index.Grant, p *history.Params) string {
	switch {
	case g.ReleasePhase == history.OK && g.Proof(&p.Promises) != history.ReleaseProvesNothing:
		return "it was not released until " + humanize.Time(g.Release)
	case g.ReleasePhase != history.PhaseInvalid && g.ReleasePhase != history.Fail && g.ReleaseUntil >= 0:
		return "it was released at " + humanize.Time(g.Release) + " at the earliest"
	}
	if g.Expiry >= index.Never {
		return "it was never released"
	}
	what := "requested"
	if g.RenewedEvent >= 0 {
		what = "last renewed"
	}
	return fmt.Sprintf("%s at %s, it could not expire before %s", what, humanize.Time(g.Extended), humanize.Time(g.Expiry))
}

// contradiction explains which responses about one grant are inconsistent.
func (x *checker) contradiction(g *index.Grant) string {
	switch {
	case g.RenewFail != index.Unset && g.RenewedEvent >= 0 && x.Events[g.RenewedEvent].At > g.RenewFail:
		return fmt.Sprintf("a renewal reported it lost at %s, but one succeeded at %s",
			humanize.Time(g.RenewFail), humanize.Time(x.Events[g.RenewedEvent].At))
	case g.RenewFail != index.Unset && g.ReleasePhase == history.OK:
		return fmt.Sprintf("a renewal reported it lost at %s, but its release succeeded at %s", humanize.Time(g.RenewFail), humanize.Time(g.Released))
	case g.RenewFail != index.Unset:
		return fmt.Sprintf("a renewal reported it lost at %s, before it could have ended", humanize.Time(g.RenewFail))
	case g.ReleasePhase == history.OK && g.Extended > g.Released:
		return fmt.Sprintf("it was released at %s, but renewed at %s", humanize.Time(g.Released), humanize.Time(g.Extended))
	case g.ReleasePhase == history.OK:
		return fmt.Sprintf("its release succeeded at %s, after it must have lost the lock", humanize.Time(g.Released))
	case g.ReleasePhase == history.Fail:
		return fmt.Sprintf("its release reported it lost at %s, but a renewal sent at %s succeeded",
			humanize.Time(g.Released), humanize.Time(g.Extended))
	}
	return "a response shows it holding the lock after it must have ended"
}

// wrongHolder describes a response that names a client which cannot have held the lock.
func (x *checker) wrongHolder(l *index.Lock, t *index.Attempt) verdict.Property {
	property := verdict.Property{Verdict: verdict.Violation, Lock: l.Name, At: t.Ret}
	property.Detail = fmt.Sprintf("c%d was told between %s and %s that c%d holds %s, but c%d cannot have held it then",
		t.Client, humanize.Time(t.Call), humanize.Time(t.Ret), t.Holder, l.Name, t.Holder)
	events := []int{int(t.CallEvent), int(t.RetEvent)}
	// Include the last grant of the reported holder, and a later acquire that may have written its name.
	last := int32(-1)
	for _, at := range slices.Backward(l.Grants) {
		g := &x.Grants[at]
		if g.Client != t.Holder || g.OK > t.Ret {
			continue
		}
		last = g.OKEvent
		events = append(events, int(g.OKEvent))
		if g.ReleaseEvent >= 0 {
			events = append(events, int(g.ReleaseEvent))
			property.Detail += fmt.Sprintf(": it released grant %d at %s", g.ID, humanize.Time(g.Release))
		}
		break
	}
	for _, a := range slices.Backward(l.Attempts) {
		if between := a.RetEvent > last && a.RetEvent < t.RetEvent; between && a.Client == t.Holder && !a.Inspect {
			events = append(events, int(a.CallEvent), int(a.RetEvent))
			break
		}
	}
	property.Events = index.SortedUnique(events)
	return property
}
