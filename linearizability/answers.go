package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// validAnswers checks that a lease reports itself valid exactly as long as its holder believes
// that it is. A loss may be recorded up to NoticeSlack after the lease reports it.
//
//	belief  |==================|
//	ask          no (wrong)        yes (wrong)
func (c *Checker) validAnswers(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	asked, count := 0, 0
	property := verdict.Property{}
	tracker := x.newValidityTracker(p)
	for i := range x.h {
		e := &x.h[i]
		tracker.observe(e)
		if e.Op != history.OpAsk {
			continue
		}
		asked++
		at, _ := x.byGrant.get(e.Grant)
		g := &x.grants[at]
		since := e.At
		if e.Since != 0 {
			since = e.Since
		}
		wrong := property
		if e.Value > 0 {
			wrong = x.validAfterEnd(i, at, g, since)
		} else {
			wrong = x.invalidWhileHeld(i, at, g, since, int64(p.NoticeSlack))
		}
		if wrong.Verdict != verdict.Violation {
			wrong = tracker.check(i, at, since)
		}
		if wrong.Verdict != verdict.Violation {
			continue
		}
		if count == 0 {
			property = wrong
		}
		count++
	}
	x.tally[notExempt] = asked - x.tally[exemptRunEnded] - x.tally[exemptStalled]
	switch {
	case asked == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no lease was queried for its validity"}
	case count == 0:
		return verdict.Property{Verdict: verdict.OK, Detail: humanize.Counted(asked, "answer") + " about the validity of a lease, none wrong"}
	}
	property.Count = count
	property.Detail += countNote("first", count)
	return property
}

// validAfterEnd checks event i, a query begun at since that reported the lease valid. A released
// lease ends when the release returns.
func (x *index) validAfterEnd(i int, at int32, g *grant, since int64) verdict.Property {
	end, endAt := g.beliefEnd, g.endEvent
	switch {
	case end == never:
	case g.endOp == history.OpRelease:
		end = never
		if g.releasePhase != history.Invoke {
			end = g.released
		}
	case g.endOp == history.OpExpire || g.endOp == history.OpLost:
		end = x.h[endAt].At // beliefEnd is the earliest time at which a loss may have been reported
	}
	if since < g.beliefStart { // asked before the belief was resumed
		for _, b := range x.resumed {
			if b.grant == at && b.to < since && x.h[b.resumeEvent].At > x.h[i].At {
				end, endAt = b.to, b.endEvent
			}
		}
	}
	if end >= since {
		return verdict.Property{}
	}
	e := &x.h[i]
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is valid for %s, but it ended at %s (%s)",
		g.client, e.Lock, g.id, humanize.Time(e.At), humanize.Time(e.Value), humanize.Time(end), endReason(x.h[endAt].Op))
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: e.Lock, At: e.At, Size: since - end,
		Events: sortedUnique([]int{int(g.okEvent), int(endAt), i})}
}

func endReason(o history.Op) string {
	switch o {
	case history.OpExpire:
		return "by its holder's clock"
	case history.OpLost:
		return "reported lost"
	case history.OpRelease:
		return "released"
	}
	return o.String()
}

// invalidWhileHeld checks event i, a query that reported the lease invalid. That is wrong if the
// holder's belief lasted more than slack longer.
func (x *index) invalidWhileHeld(i int, at int32, g *grant, since, slack int64) verdict.Property {
	e := &x.h[i]
	within := func(from, to int64) bool {
		switch {
		case from > since || to <= e.At+slack:
		case x.end <= e.At+slack:
			x.tally.count(exemptRunEnded)
		case min(to, x.end) <= x.deadline(g.client, e.At, slack):
			x.tally.count(exemptStalled)
		default:
			return true
		}
		return false
	}
	believed := within(g.beliefStart, g.beliefEnd) ||
		slices.ContainsFunc(x.resumed, func(b belief) bool { return b.grant == at && within(b.from, b.to) })
	if !believed {
		return verdict.Property{}
	}
	until := "the end of the run"
	events := []int{int(g.okEvent), i}
	if g.endEvent >= 0 {
		until = humanize.Time(g.beliefEnd)
		events = append(events, int(g.endEvent))
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is not valid, but its holder considered it valid until %s",
		g.client, e.Lock, g.id, humanize.Time(e.At), until)
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: e.Lock, At: e.At,
		Size: min(g.beliefEnd, x.end) - e.At, Events: sortedUnique(events)}
}

// validityTracker tracks the last extension of each lease, which bounds its remaining validity.
type validityTracker struct {
	x      *index
	p      *history.Params
	leases []extension // nil unless Promises.Exact applies
}

// extension is the latest possible send time of the last request that extended a lease. If
// renewing is set, another may be in flight.
type extension struct {
	to       int64
	renewing bool
}

func (x *index) newValidityTracker(p *history.Params) *validityTracker {
	s := &validityTracker{x: x, p: p}
	if p.Promises.Exact && p.TTL > 0 {
		s.leases = make([]extension, len(x.grants))
		for i := range x.grants {
			s.leases[i] = extension{to: x.grants[i].ok}
		}
	}
	return s
}

func (s *validityTracker) observe(e *history.Event) {
	if s.leases == nil || e.Op != history.OpRenew {
		return
	}
	at, _ := s.x.byGrant.get(e.Grant)
	l := &s.leases[at]
	l.renewing = e.Phase == history.Invoke
	if !l.renewing {
		l.to = e.At
	}
}

// check compares the remaining validity reported by event i, a query begun at since, with the
// time of the last extension. It allows for clock drift.
func (s *validityTracker) check(i int, at int32, since int64) verdict.Property {
	e := &s.x.h[i]
	if s.leases == nil || e.Value <= 1 {
		return verdict.Property{} // expiry is checked separately
	}
	l, g := &s.leases[at], &s.x.grants[at]
	ttl := int64(s.p.TTL)
	margin := 3*int64(s.p.MaxDrift()) + int64(s.p.NoticeSlack)
	limit := ttl + margin
	if !l.renewing {
		limit -= since - l.to
	}
	if e.Value <= limit {
		return verdict.Property{}
	}
	detail := fmt.Sprintf("c%d's lease of %s (grant %d) said at %s that it is valid for %s, which should be at most %s: it was last extended no later than %s",
		g.client, e.Lock, g.id, humanize.Time(e.At), humanize.Time(e.Value), humanize.Time(limit), humanize.Time(l.to))
	return verdict.Property{Verdict: verdict.Violation, Detail: detail, Lock: e.Lock, At: e.At, Size: e.Value - limit,
		Events: sortedUnique([]int{int(g.okEvent), i})}
}

// holderAnswers checks what failed acquires and inspects report about the holder: whether there
// is one, its token, and the bound on its remaining lease. lockLinearizability checks that they
// report the right client.
func (c *Checker) holderAnswers(_ context.Context, p *history.Params) verdict.Property {
	x := &c.index
	if !p.Promises.Exact {
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "not promised: answers about the holder may be wrong"}
	}
	disturbances := x.disturbances(p)
	checked, count := 0, 0
	property := verdict.Property{}
	for i := range x.calls {
		k := &x.calls[i]
		if k.ret < 0 {
			continue
		}
		e, ret := &x.h[k.at], &x.h[k.ret]
		if e.Op != history.OpInspect && (e.Op != history.OpAcquire || ret.Phase == history.OK) {
			continue
		}
		if x.damagedDuring(e.Lock, e.At, ret.At) {
			x.tally.count(exemptTampered)
			continue
		}
		checked++
		wrong := x.checkWaitLimit(k, disturbances, p)
		if wrong == "" && (e.Op == history.OpInspect || ret.Phase == history.Fail) {
			wrong = x.checkHolder(k, disturbances, p)
		}
		switch {
		case wrong != "" || ret.Phase == history.OK || ret.Held:
			x.tally.count(notExempt)
		case !undisturbed(disturbances, int32(e.Client), e.At, ret.At):
			x.tally.count(exemptDisturbed)
		case ret.Requests == 0:
			x.tally.count(exemptNotMeasured)
		}
		if wrong == "" {
			continue
		}
		count++
		if count == 1 {
			property = verdict.Property{Verdict: verdict.Violation, Lock: e.Lock, At: ret.At, Size: ret.At - e.At, Events: sortedUnique([]int{int(k.at), int(k.ret)}),
				Detail: fmt.Sprintf("c%d's %v of %s (%s-%s) %s", e.Client, e.Op, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), wrong)}
		}
	}
	switch {
	case checked == 0:
		return verdict.Property{Verdict: verdict.NotApplicable, Detail: "no acquire was refused and no lock was inspected"}
	case count == 0:
		return verdict.Property{Verdict: verdict.OK, Detail: humanize.Counted(checked, "answer") + " about the holder of a lock, none wrong"}
	}
	property.Count = count
	property.Detail += countNote("first", count)
	return property
}

// checkWaitLimit describes what is wrong with the reason that an acquire gave for failing, or
// returns "". It may report a wait limit that it did not reach, or reach its limit without
// reporting that another client held the lock throughout.
func (x *index) checkWaitLimit(k *call, disturbances []history.Interval, p *history.Params) string {
	e, ret := &x.h[k.at], &x.h[k.ret]
	limited := k.gaveUp >= 0 && x.h[k.gaveUp].Limit
	reported := ret.Held && (ret.Phase == history.Fail || countDisturbed(disturbances, e.At, ret.At) > 0)
	switch {
	case ret.Limit && !limited:
		return "reported its wait limit before reaching it" + detailSuffix(ret.Detail)
	case !limited || reported || ret.Requests == 0 || ret.At-e.At < int64(p.TTL)/4 || !undisturbed(disturbances, int32(e.Client), e.At, ret.At):
		return "" // it may not have seen the holder
	case tooFar(p, e.Client), p.Reconnect > cmp.Or(p.Promises.MaxRoundTrip, history.Forever):
		return "" // it may have had no time to withdraw, and so cannot report a definite failure
	}
	l := &x.locks[x.byName[e.Lock]]
	g := x.heldThroughout(l, x.grantsBefore(l, e.At), e.At-int64(p.TTL)/2, ret.At)
	if g != nil && (g.mode == history.Exclusive || e.Mode == history.Exclusive) {
		return fmt.Sprintf("reached its wait limit and did not report that c%d held the lock throughout (grant %d)%s",
			g.client, g.id, detailSuffix(ret.Detail))
	}
	return ""
}

// heldThroughout returns the grant, among the first known ones, that definitely held a lock
// throughout [from, to], or nil.
func (x *index) heldThroughout(l *lockIndex, known int, from, to int64) *grant {
	for _, at := range l.grants[max(0, known-4):known] {
		if g := &x.grants[at]; g.beliefStart < from && g.beliefEnd > to && to < g.expiry {
			return g
		}
	}
	return nil
}

// checkHolder describes what is wrong with the reported holder, or returns "".
func (x *index) checkHolder(k *call, disturbances []history.Interval, p *history.Params) string {
	e, ret := &x.h[k.at], &x.h[k.ret]
	refused := e.Op == history.OpAcquire
	l := &x.locks[x.byName[e.Lock]]
	known := x.grantsBefore(l, e.At)
	longest := int64(p.TTL) + 2*int64(p.MaxDrift()) + int64(p.NoticeSlack)
	switch {
	case refused && ret.Unsure:
		return "reported a definite failure although one of its writes may still be applied" + detailSuffix(ret.Detail)
	case refused && !ret.Held:
		return ""
	case refused && ret.Value > longest:
		return fmt.Sprintf("was told that the lock may be free in %s, but no lease is longer than %s",
			humanize.Time(ret.Value), humanize.Time(int64(p.TTL)))
	case ret.Phase == history.Fail && !refused:
		if ret.Requests > 0 && undisturbed(disturbances, int32(e.Client), e.At, ret.At) {
			return "failed although it was undisturbed" + detailSuffix(ret.Detail)
		}
		return ""
	case ret.Phase != history.OK && !refused:
		return ""
	case refused && ret.Holder == 0 && x.mayBeReserved(l, k.at, ret.At, p):
		if g := x.heldThroughout(l, known, e.At, ret.At); g != nil {
			return fmt.Sprintf("named no holder, but c%d had held it since %s (grant %d)", g.client, humanize.Time(g.ok), g.id)
		}
		return ""
	case !refused && ret.Holder == 0:
		if g := x.heldThroughout(l, known, e.At, ret.At); g != nil {
			return fmt.Sprintf("reported it free, but c%d had held it since %s (grant %d)", g.client, humanize.Time(g.ok), g.id)
		}
	}
	if p.Promises.Tokens {
		return x.checkHolderToken(l, known, ret)
	}
	return ""
}

// checkHolderToken compares a reported token with those of the neighboring grants.
func (x *index) checkHolderToken(l *lockIndex, known int, ret *history.Event) string {
	if known > 0 {
		if g := &x.grants[l.grants[known-1]]; ret.Token < g.token {
			return fmt.Sprintf("reported token %d, but c%d had acquired it with token %d at %s (grant %d)",
				ret.Token, g.client, g.token, humanize.Time(g.ok), g.id)
		}
	}
	if ret.Holder == 0 {
		return ""
	}
	if ret.Token == 0 {
		return fmt.Sprintf("reported that c%d holds it, but no token", ret.Holder-1)
	}
	// A holder that never learned of its grant has a token that is not in the history.
	for _, at := range l.grants[max(0, known-4):min(len(l.grants), known+16)] {
		if g := &x.grants[at]; g.token == ret.Token && g.mode == history.Exclusive && int(g.client) != ret.Holder-1 && l.inEpoch(g, l.epoch(ret.At)) {
			return fmt.Sprintf("reported that c%d holds it with token %d, which belongs to c%d (grant %d)", ret.Holder-1, ret.Token, g.client, g.id)
		}
	}
	return ""
}
