package linearizability

import (
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// violation describes a selection that porcupine found not linearizable.
func (x *index) violation(sub *subhistory, lock int32, found conflict, c selection, p *history.Params) Property {
	property := Property{Verdict: Violation, Lock: x.locks[lock].name}
	if found.kind == wrongHolder {
		return x.wrongHolderViolation(property, sub, lock, found)
	}
	if len(sub.holds) == 0 || found.at >= len(sub.holds) {
		property.Detail = "the answers of " + property.Lock + " are not linearizable"
		return property
	}
	g := &x.grants[sub.holds[found.at].grant]
	property.At = g.ok
	events := []int{int(g.invokeEvent), int(g.okEvent)}
	if found.kind == takenTooEarly && !sub.tokens {
		found.blocker = sub.holderDuring(found)
	}
	var blocker *grant
	if found.blocker >= 0 {
		blocker = &x.grants[sub.holds[found.blocker].grant]
		events = append(events, int(blocker.invokeEvent), int(blocker.okEvent))
		if blocker.renewedEvent >= 0 {
			events = append(events, int(blocker.renewedEvent))
		}
		if blocker.releaseEvent >= 0 {
			events = append(events, int(blocker.releaseEvent))
		}
	}
	holder := fmt.Sprintf("c%d acquired %s%s at %s (grant %d)", g.client, property.Lock, modeNote(g.mode), humanize.Time(g.ok), g.id)
	switch {
	case found.kind == takenTooEarly && blocker != nil && g.token != 0 && g.token <= blocker.token && sub.tokens,
		found.kind == tokenNotGreater && blocker != nil:
		property.Detail = fmt.Sprintf("%s with token %d, and c%d with token %d at %s (grant %d): no order allows both",
			holder, g.token, blocker.client, blocker.token, humanize.Time(blocker.ok), blocker.id)
	case found.kind == tokenNotGreater:
		property.Detail = fmt.Sprintf("%s with token %d, although token %d had already been issued", holder, g.token, sub.before.any)
	case found.kind == takenTooEarly && blocker != nil:
		property.Detail = fmt.Sprintf("%s, but c%d still held it (grant %d): %s", holder, blocker.client, blocker.id, blocker.whyStillHeld(p))
		property.Size = max(0, sub.holds[found.blocker].endLo-g.ok)
	case found.kind == endedTooEarly:
		property.Detail = fmt.Sprintf("%s, and the answers about this grant contradict each other: %s", holder, g.contradiction(x))
		for _, at := range []int32{g.renewedEvent, g.renewFailEvent, g.releaseEvent} {
			if at >= 0 {
				events = append(events, int(at))
			}
		}
	default:
		property.Detail = holder + ", which contradicts the answers around it"
	}
	property.Detail += fmt.Sprintf(" (proved from %s)", humanize.Counted(len(c.holds)+len(c.observed), "answer"))
	property.Events = sortedUnique(events)
	return property
}

// holderDuring returns the hold to report as the holder when another was taken too early, or -1.
// The conflict's blocker is only what one attempted order put first, and may be a waiter that was
// granted the lock much later.
func (sub *subhistory) holderDuring(found conflict) int {
	h := &sub.holds[found.at]
	for i := range sub.holds {
		o := &sub.holds[i]
		if i != found.at && (o.mode == history.Exclusive || h.mode == history.Exclusive) && o.endLo > h.takeHi && h.endLo > o.takeHi {
			return i // neither can come before the other
		}
	}
	if found.blocker >= 0 && sub.holds[found.blocker].takeHi > h.takeHi {
		return -1
	}
	return found.blocker
}

// whyStillHeld explains why a grant still held the lock.
func (g *grant) whyStillHeld(p *history.Params) string {
	switch {
	case g.releasePhase == history.OK && g.proof(&p.Promises) != history.ReleaseProvesNothing:
		return "it was not released until " + humanize.Time(g.release)
	case g.releasePhase != history.PhaseInvalid && g.releasePhase != history.Fail && g.releaseUntil >= 0:
		return "it was released at " + humanize.Time(g.release) + " at the earliest"
	}
	if g.expiry >= never {
		return "it was never released"
	}
	what := "requested"
	if g.renewedEvent >= 0 {
		what = "last renewed"
	}
	return fmt.Sprintf("%s at %s, it could not expire before %s", what, humanize.Time(g.extended), humanize.Time(g.expiry))
}

// contradiction explains which responses about one grant are inconsistent.
func (g *grant) contradiction(x *index) string {
	switch {
	case g.renewFail != unset && g.renewedEvent >= 0 && x.h[g.renewedEvent].At > g.renewFail:
		return fmt.Sprintf("a renewal reported it lost at %s, but one succeeded at %s", humanize.Time(g.renewFail), humanize.Time(x.h[g.renewedEvent].At))
	case g.renewFail != unset && g.releasePhase == history.OK:
		return fmt.Sprintf("a renewal reported it lost at %s, but its release succeeded at %s", humanize.Time(g.renewFail), humanize.Time(g.released))
	case g.renewFail != unset:
		return fmt.Sprintf("a renewal reported it lost at %s, before it can have ended", humanize.Time(g.renewFail))
	case g.releasePhase == history.OK && g.extended > g.released:
		return fmt.Sprintf("it was released at %s, but renewed at %s", humanize.Time(g.released), humanize.Time(g.extended))
	case g.releasePhase == history.OK:
		return fmt.Sprintf("its release succeeded at %s, when it can no longer have held the lock", humanize.Time(g.released))
	case g.releasePhase == history.Fail:
		return fmt.Sprintf("its release reported it lost at %s, but a renewal sent at %s succeeded", humanize.Time(g.released), humanize.Time(g.extended))
	}
	return "an answer says that it held the lock when it no longer can have"
}

func (x *index) wrongHolderViolation(property Property, sub *subhistory, lock int32, found conflict) Property {
	n := &sub.observed[found.observation]
	t := &x.locks[lock].attempts[n.attempt]
	property.At = t.ret
	property.Detail = fmt.Sprintf("c%d was told between %s and %s that c%d holds %s, but c%d cannot have held it then",
		t.client, humanize.Time(t.call), humanize.Time(t.ret), n.client, property.Lock, n.client)
	events := []int{int(t.callEvent), int(t.retEvent)}
	// Include the last grant of the reported holder.
	grants := x.locks[lock].grants
	for i := len(grants) - 1; i >= 0; i-- {
		g := &x.grants[grants[i]]
		if g.client != n.client || g.ok > t.ret {
			continue
		}
		events = append(events, int(g.okEvent))
		if g.releaseEvent >= 0 {
			events = append(events, int(g.releaseEvent))
			property.Detail += fmt.Sprintf(": it released grant %d at %s", g.id, humanize.Time(g.release))
		}
		break
	}
	property.Events = sortedUnique(events)
	return property
}
