package linearizability

import (
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// violation describes what porcupine found to be impossible.
func (x *index) violation(part *lockPart, lock int32, found conflict, c chosen, p *history.Params) Property {
	property := Property{Verdict: Violation, Lock: x.locks[lock].name}
	if found.why == namedWrongly {
		return x.namedProperty(property, part, lock, found)
	}
	if len(part.holds) == 0 || found.at >= len(part.holds) {
		property.Detail = "the answers of " + property.Lock + " are not linearizable"
		return property
	}
	g := &x.grants[part.holds[found.at].grant]
	property.At = g.ok
	events := []int{int(g.invokeAt), int(g.okAt)}
	if found.why == takenTooEarly && !part.tokens {
		found.blocker = part.holderDuring(found)
	}
	var blocker *grant
	if found.blocker >= 0 {
		blocker = &x.grants[part.holds[found.blocker].grant]
		events = append(events, int(blocker.invokeAt), int(blocker.okAt))
		if blocker.renewedAt >= 0 {
			events = append(events, int(blocker.renewedAt))
		}
		if blocker.releaseAt >= 0 {
			events = append(events, int(blocker.releaseAt))
		}
	}
	who := fmt.Sprintf("c%d acquired %s%s at %s (grant %d)", g.client, property.Lock, modeNote(g.mode), humanize.Time(g.ok), g.id)
	switch {
	case found.why == takenTooEarly && blocker != nil && g.token != 0 && g.token <= blocker.token && part.tokens,
		found.why == tokenNotAbove && blocker != nil:
		property.Detail = fmt.Sprintf("%s with token %d, and c%d with token %d at %s (grant %d): no order allows both",
			who, g.token, blocker.client, blocker.token, humanize.Time(blocker.ok), blocker.id)
	case found.why == tokenNotAbove:
		property.Detail = fmt.Sprintf("%s with token %d, although token %d had already been issued", who, g.token, part.before.any)
	case found.why == takenTooEarly && blocker != nil:
		property.Detail = fmt.Sprintf("%s, but c%d still held it (grant %d): %s", who, blocker.client, blocker.id, blocker.heldUntil(p))
		property.Size = max(0, part.holds[found.blocker].endLo-g.ok)
	case found.why == endedTooEarly:
		property.Detail = fmt.Sprintf("%s, and the answers about this grant contradict each other: %s", who, g.contradiction(x))
		for _, at := range []int32{g.renewedAt, g.renewFailedAt, g.releaseAt} {
			if at >= 0 {
				events = append(events, int(at))
			}
		}
	default:
		property.Detail = who + ", which contradicts the answers around it"
	}
	property.Detail += fmt.Sprintf(" (proved from %s)", humanize.Counted(len(c.holds)+len(c.named), "answer"))
	property.Events = rising(events)
	return property
}

// holderDuring returns the hold to name as the holder when another was taken too early, or -1. The
// conflict's own blocker is only what one attempted order put first: it may be a waiter that was
// granted the lock much later.
func (part *lockPart) holderDuring(found conflict) int {
	h := &part.holds[found.at]
	for i := range part.holds {
		o := &part.holds[i]
		if i != found.at && (o.mode == history.Exclusive || h.mode == history.Exclusive) && o.endLo > h.takeHi && h.endLo > o.takeHi {
			return i // neither can come before the other
		}
	}
	if found.blocker >= 0 && part.holds[found.blocker].takeHi > h.takeHi {
		return -1
	}
	return found.blocker
}

// heldUntil says why a grant still held the lock.
func (g *grant) heldUntil(p *history.Params) string {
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
	if g.renewedAt >= 0 {
		what = "last renewed"
	}
	return fmt.Sprintf("%s at %s, it could not expire before %s", what, humanize.Time(g.extended), humanize.Time(g.expiry))
}

// contradiction says which answers about one grant do not fit together.
func (g *grant) contradiction(x *index) string {
	switch {
	case g.renewFail != unset && g.renewedAt >= 0 && x.h[g.renewedAt].At > g.renewFail:
		return fmt.Sprintf("a renewal reported it lost at %s, but one succeeded at %s", humanize.Time(g.renewFail), humanize.Time(x.h[g.renewedAt].At))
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

func (x *index) namedProperty(property Property, part *lockPart, lock int32, found conflict) Property {
	n := &part.named[found.naming]
	t := &x.locks[lock].tries[n.at]
	property.At = t.ret
	property.Detail = fmt.Sprintf("c%d was told between %s and %s that c%d holds %s, but c%d cannot have held it then",
		t.client, humanize.Time(t.call), humanize.Time(t.ret), n.client, property.Lock, n.client)
	events := []int{int(t.callAt), int(t.retAt)}
	// The reader wants to see the last grant of the named client.
	grants := x.locks[lock].grants
	for i := len(grants) - 1; i >= 0; i-- {
		g := &x.grants[grants[i]]
		if g.client != n.client || g.ok > t.ret {
			continue
		}
		events = append(events, int(g.okAt))
		if g.releaseAt >= 0 {
			events = append(events, int(g.releaseAt))
			property.Detail += fmt.Sprintf(": it released grant %d at %s", g.id, humanize.Time(g.release))
		}
		break
	}
	property.Events = rising(events)
	return property
}
