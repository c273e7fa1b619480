package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// holderAnswers checks what failed acquires and inspects report about the holder: whether there
// is one, its token, and the bound on its remaining lease. lockLinearizability checks that they
// report the right client.
func (c *Checker) holderAnswers(_ context.Context, p *history.Params) Property {
	x := &c.index
	if !p.Promises.Exact {
		return Property{Verdict: NotApplicable, Detail: "not promised: answers about the holder may be wrong"}
	}
	lost := x.disturbances(p)
	checked, count := 0, 0
	property := Property{}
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
		wrong := x.checkWaitLimit(k, lost, p)
		if wrong == "" && (e.Op == history.OpInspect || ret.Phase == history.Fail) {
			wrong = x.checkHolder(k, lost, p)
		}
		switch {
		case wrong != "" || ret.Phase == history.OK || ret.Held:
			x.tally.count(notExempt)
		case !undisturbed(lost, int32(e.Client), e.At, ret.At):
			x.tally.count(exemptDisturbed)
		case ret.Requests == 0:
			x.tally.count(exemptNotMeasured)
		}
		if wrong == "" {
			continue
		}
		if count++; count == 1 {
			property = Property{Verdict: Violation, Lock: e.Lock, At: ret.At, Size: ret.At - e.At, Events: sortedUnique([]int{int(k.at), int(k.ret)}),
				Detail: fmt.Sprintf("c%d's %v of %s (%s-%s) %s", e.Client, e.Op, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), wrong)}
		}
	}
	switch {
	case checked == 0:
		return Property{Verdict: NotApplicable, Detail: "no acquire was refused, and nobody asked who holds a lock"}
	case count == 0:
		return Property{Verdict: OK, Detail: humanize.Counted(checked, "answer") + " about the holder of a lock, none wrong"}
	}
	if property.Count = count; count > 1 {
		property.Detail += fmt.Sprintf(" (the first of %d)", count)
	}
	return property
}

// checkWaitLimit describes what is wrong with the reason that an acquire gave for failing, or
// returns "". It may report a wait limit that it did not reach, or reach its limit without
// reporting that another client held the lock throughout.
func (x *index) checkWaitLimit(k *call, lost []history.Interval, p *history.Params) string {
	e, ret := &x.h[k.at], &x.h[k.ret]
	limited := k.gaveUp >= 0 && x.h[k.gaveUp].Limit
	switch {
	case ret.Limit && !limited:
		return "reported its wait limit before reaching it" + detailSuffix(ret.Detail)
	case !limited || ret.Held || ret.Requests == 0 || ret.At-e.At < int64(p.TTL)/4 || !undisturbed(lost, int32(e.Client), e.At, ret.At):
		return "" // it may not have seen the holder
	}
	l := &x.locks[x.byName[e.Lock]]
	if g := x.heldThroughout(l, x.grantsBefore(l, e.At), e.At-int64(p.TTL)/2, ret.At); g != nil {
		return fmt.Sprintf("reached its wait limit and did not report that c%d held the lock all the time (grant %d)%s", g.client, g.id, detailSuffix(ret.Detail))
	}
	return ""
}

// grantsBefore returns the number of grants of a lock that returned before the given time.
func (x *index) grantsBefore(l *lockIndex, at int64) int {
	known, _ := slices.BinarySearchFunc(l.grants, at, func(g int32, at int64) int { return cmp.Compare(x.grants[g].ok, at) })
	return known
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
func (x *index) checkHolder(k *call, lost []history.Interval, p *history.Params) string {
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
		return fmt.Sprintf("was told that the lock may be free in %s, but no lease is longer than %s", humanize.Time(ret.Value), humanize.Time(int64(p.TTL)))
	case ret.Phase == history.Fail && !refused:
		if ret.Requests > 0 && undisturbed(lost, int32(e.Client), e.At, ret.At) {
			return "failed although it was undisturbed" + detailSuffix(ret.Detail)
		}
		return ""
	case ret.Phase != history.OK && !refused:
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
			return fmt.Sprintf("reported token %d, but c%d had acquired it with token %d at %s (grant %d)", ret.Token, g.client, g.token, humanize.Time(g.ok), g.id)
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
