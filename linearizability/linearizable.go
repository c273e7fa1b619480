package linearizability

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// linearizer holds the buffers of the lock-linearizability checker.
type linearizer struct {
	sub subhistory
	// porcupineCalls counts the searches handed to porcupine since the checker was created.
	// maxSteps is the most steps that an orderSearch took.
	porcupineCalls, maxSteps int

	// The holds of each client, as ofClient[starts[c]:starts[c+1]].
	starts, next, ofClient []int32
}

// lockLinearizability checks that the operations on each lock are linearizable with respect to a
// sequential model of a lease lock.
func (c *Checker) lockLinearizability(ctx context.Context, p *history.Params) verdict.Property {
	if p.Promises.Holders > 1 {
		return c.semaphoreLeases(p)
	}
	x := &c.index
	if why := whyUncheckable(p); why != "" {
		if p.Promises.Release == history.ReleaseProvesGone && p.TTL > 0 {
			why = "cannot be checked without a shortest_lease or tokens"
		}
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: why}
	}
	limit := newBudget(ctx)
	answers, unknown := 0, verdict.Property{}
	for lock := range x.locks {
		x.project(&c.search.sub, int32(lock), p)
		answers += len(c.search.sub.holds) + len(x.locks[lock].attempts)
		c.countResponses(&x.locks[lock], &p.Promises)
		property := verdict.Property{Verdict: verdict.OK}
		if c.search.greedyOrder(&c.search.sub).kind != noConflict {
			property = c.search.decide(x, int32(lock), p, limit)
		}
		if property.Verdict != verdict.Violation && !p.Promises.NoRetake {
			if found, ok := x.grantWithinLease(&x.locks[lock]); ok {
				return found
			}
		}
		switch property.Verdict {
		case verdict.Violation:
			return property
		case verdict.Unknown:
			unknown = property
		}
	}
	if unknown.Detail != "" {
		return unknown
	}
	return verdict.Property{Verdict: verdict.OK, Detail: "the responses to " + humanize.Counted(answers, "acquire") + " are linearizable"}
}

// grantWithinLease returns a violation if a client was granted the lock while another one kept it.
// The search misses that during a retake, which it models as an end and a new grant.
//
//	c0  |==== lease, crashed ..... |--- acquire ---------|====
//	c1                                  |-acquire-|=|             wrong
func (x *index) grantWithinLease(l *lockIndex) (verdict.Property, bool) {
	var seen rivals
	for _, at := range l.grants {
		g := &x.grants[at]
		held := span{g.ok, g.kept, at, g.client, history.Shared}
		inMode := span{g.ok, g.keptMode, at, g.client, g.mode}
		if rival := seen.of(inMode, false); rival.to > g.ok && inMode.to > rival.from {
			holder := &x.grants[rival.grant]
			return verdict.Property{
				Verdict: verdict.Violation, Lock: l.name, At: g.ok, Size: min(rival.to, x.end) - g.ok,
				Events: sortedUnique([]int{int(holder.invokeEvent), int(holder.okEvent), int(g.invokeEvent), int(g.okEvent)}),
				Detail: fmt.Sprintf("c%d acquired %s%s at %s (grant %d), but c%d still held it (grant %d): "+
					"it had neither expired nor been released, and acquiring it again does not free it",
					g.client, l.name, modeNote(g.mode), humanize.Time(g.ok), g.id, holder.client, holder.id),
			}, true
		}
		seen.add(held)
		seen.add(inMode)
	}
	return verdict.Property{}, false
}

// countResponses tallies the acquires of a lock that were in progress while a conflicting grant
// definitely held it. tokenOrder tallies the tokens.
func (c *Checker) countResponses(l *lockIndex, p *history.Promises) {
	x := &c.index
	c.spans = c.spans[:0]
	for _, at := range l.grants {
		g := &x.grants[at]
		switch {
		case g.doubt != notExempt:
			x.tally.count(g.doubt)
		case g.releasePhase == history.Fail && !g.releaseFailedInStore(p):
			x.tally.count(exemptMayHaveExpired)
		case g.releasePhase != history.OK && g.releasePhase != history.PhaseInvalid:
			// Even a release that failed may have ended the grant with an earlier attempt.
			x.tally.count(exemptUnknownOutcome)
		}
		switch to := g.hold(at, p).endLo; {
		case to > g.ok:
			c.spans = append(c.spans, span{g.ok, to, at, g.client, g.mode})
		case g.doubt == notExempt && g.expiry <= g.ok:
			x.tally.count(exemptMayHaveExpired)
		}
	}
	x.countContenders(l, c.spans, p.NoRetake)
}

// decide checks a lock for which greedyOrder found a conflict.
func (l *linearizer) decide(x *index, lock int32, p *history.Params, limit *budget) verdict.Property {
	x.projectPruned(&l.sub, lock, p)
	unknown := verdict.Property{Verdict: verdict.OK}
	for _, segment := range l.sub.split() {
		if l.orderWithIndeterminate(segment) {
			continue
		}
		found, steps := segment.order()
		l.maxSteps = max(l.maxSteps, steps)
		if found.kind == noConflict {
			continue
		}
		l.porcupineCalls++
		result, c := x.runPorcupine(segment, found, p, limit)
		switch result {
		case verdict.Violation:
			return x.violation(segment, lock, found, c, p)
		case verdict.Unknown:
			unknown = verdict.Property{Verdict: verdict.Unknown, Lock: x.locks[lock].name,
				Detail: fmt.Sprintf("%s: undecided: %s", x.locks[lock].name, limit.exceeded)}
		}
	}
	return unknown
}

// whyUncheckable returns the reason why no response of the lock could be wrong, or "".
func whyUncheckable(p *history.Params) string {
	if p.Promises.ShortestLease == 0 && p.Promises.Release != history.ReleaseProvesHeld && !p.Promises.Tokens {
		return "not promised: no shortest lease, no tokens, and a release proves nothing"
	}
	return ""
}

// violation describes a selection that porcupine found not linearizable.
func (x *index) violation(sub *subhistory, lock int32, found conflict, c selection, p *history.Params) verdict.Property {
	property := verdict.Property{Verdict: verdict.Violation, Lock: x.locks[lock].name}
	if found.kind == wrongHolder {
		return x.wrongHolderViolation(property, sub, lock, found)
	}
	if len(sub.holds) == 0 || found.at >= len(sub.holds) {
		property.Detail = "the responses of " + property.Lock + " are not linearizable"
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
	acquired := fmt.Sprintf("c%d acquired %s%s at %s (grant %d)", g.client, property.Lock, modeNote(g.mode), humanize.Time(g.ok), g.id)
	switch {
	case found.kind == takenTooEarly && blocker != nil && g.token != 0 && g.token <= blocker.token && sub.tokens,
		found.kind == tokenNotGreater && blocker != nil:
		property.Detail = fmt.Sprintf("%s with token %d, and c%d with token %d at %s (grant %d): no order allows both",
			acquired, g.token, blocker.client, blocker.token, humanize.Time(blocker.ok), blocker.id)
	case found.kind == tokenNotGreater:
		property.Detail = fmt.Sprintf("%s with token %d, although token %d had already been issued", acquired, g.token, sub.before.any)
	case found.kind == takenTooEarly && blocker != nil:
		property.Detail = fmt.Sprintf("%s, but c%d still held it (grant %d): %s", acquired, blocker.client, blocker.id, blocker.whyStillHeld(p))
		property.Size = max(0, sub.holds[found.blocker].endLo-g.ok)
	case found.kind == endedTooEarly:
		property.Detail = fmt.Sprintf("%s, and the responses about this grant contradict each other: %s", acquired, g.contradiction(x))
		for _, at := range []int32{g.renewedEvent, g.renewFailEvent, g.releaseEvent} {
			if at >= 0 {
				events = append(events, int(at))
			}
		}
	default:
		property.Detail = acquired + ", which contradicts the responses around it"
	}
	property.Detail += fmt.Sprintf(" (proved from %s)", humanize.Counted(len(c.holds)+len(c.observed), "response"))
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
		return fmt.Sprintf("a renewal reported it lost at %s, but one succeeded at %s",
			humanize.Time(g.renewFail), humanize.Time(x.h[g.renewedEvent].At))
	case g.renewFail != unset && g.releasePhase == history.OK:
		return fmt.Sprintf("a renewal reported it lost at %s, but its release succeeded at %s", humanize.Time(g.renewFail), humanize.Time(g.released))
	case g.renewFail != unset:
		return fmt.Sprintf("a renewal reported it lost at %s, before it could have ended", humanize.Time(g.renewFail))
	case g.releasePhase == history.OK && g.extended > g.released:
		return fmt.Sprintf("it was released at %s, but renewed at %s", humanize.Time(g.released), humanize.Time(g.extended))
	case g.releasePhase == history.OK:
		return fmt.Sprintf("its release succeeded at %s, after it must have lost the lock", humanize.Time(g.released))
	case g.releasePhase == history.Fail:
		return fmt.Sprintf("its release reported it lost at %s, but a renewal sent at %s succeeded",
			humanize.Time(g.released), humanize.Time(g.extended))
	}
	return "a response shows it holding the lock after it must have ended"
}

func (x *index) wrongHolderViolation(property verdict.Property, sub *subhistory, lock int32, found conflict) verdict.Property {
	n := &sub.observed[found.observation]
	t := &x.locks[lock].attempts[n.attempt]
	property.At = t.ret
	property.Detail = fmt.Sprintf("c%d was told between %s and %s that c%d holds %s, but c%d cannot have held it then",
		t.client, humanize.Time(t.call), humanize.Time(t.ret), n.client, property.Lock, n.client)
	events := []int{int(t.callEvent), int(t.retEvent)}
	// Include the last grant of the reported holder, and a later acquire that may have written its name.
	last := int32(-1)
	grants := x.locks[lock].grants
	for i := len(grants) - 1; i >= 0; i-- {
		g := &x.grants[grants[i]]
		if g.client != n.client || g.ok > t.ret {
			continue
		}
		last = g.okEvent
		events = append(events, int(g.okEvent))
		if g.releaseEvent >= 0 {
			events = append(events, int(g.releaseEvent))
			property.Detail += fmt.Sprintf(": it released grant %d at %s", g.id, humanize.Time(g.release))
		}
		break
	}
	for _, a := range slices.Backward(x.locks[lock].attempts) {
		if a.client == n.client && !a.inspect && a.retEvent > last && a.retEvent < t.retEvent {
			events = append(events, int(a.callEvent), int(a.retEvent))
			break
		}
	}
	property.Events = sortedUnique(events)
	return property
}
