package linearizability

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// holderAnswers checks what failed acquires and inspects say about the holder of a lock:
// whether there is one, its token, and how long it can hold the lock at most. Whether they
// name the right client is part of lock-linearizability.
func (c *Checker) holderAnswers(_ context.Context, p *history.Params) Property {
	x := &c.index
	if !p.Promises.Exact {
		return Property{Verdict: NotApplicable, Detail: "not promised: answers about the holder may be wrong"}
	}
	lost := x.disturbances(p)
	judged, count := 0, 0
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
		judged++
		wrong := x.wrongOfLimit(k, lost, p)
		if wrong == "" && (e.Op == history.OpInspect || ret.Phase == history.Fail) {
			wrong = x.wrongOfHolder(k, lost, p)
		}
		switch {
		case wrong != "" || ret.Phase == history.OK || ret.Held:
			x.tally.count(notExempt)
		case !calm(lost, int32(e.Client), e.At, ret.At):
			x.tally.count(exemptDisturbed)
		case ret.Requests == 0:
			x.tally.count(exemptNotMeasured)
		}
		if wrong == "" {
			continue
		}
		if count++; count == 1 {
			property = Property{Verdict: Violation, Lock: e.Lock, At: ret.At, Size: ret.At - e.At, Events: rising([]int{int(k.at), int(k.ret)}),
				Detail: fmt.Sprintf("c%d's %v of %s (%s-%s) %s", e.Client, e.Op, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), wrong)}
		}
	}
	switch {
	case judged == 0:
		return Property{Verdict: NotApplicable, Detail: "no acquire was refused, and nobody asked who holds a lock"}
	case count == 0:
		return Property{Verdict: OK, Detail: humanize.Counted(judged, "answer") + " about the holder of a lock, none wrong"}
	}
	if property.Count = count; count > 1 {
		property.Detail += fmt.Sprintf(" (the first of %d)", count)
	}
	return property
}

// wrongOfLimit says what is wrong with the reason that an acquire gives for its end, or
// returns "". The acquire may claim a wait limit that it did not reach, or it may have
// reached its limit and not mention that another client held the lock all the time.
func (x *index) wrongOfLimit(k *call, lost []history.Interval, p *history.Params) string {
	e, ret := &x.h[k.at], &x.h[k.ret]
	limited := k.gaveUp >= 0 && x.h[k.gaveUp].Limit
	switch {
	case ret.Limit && !limited:
		return "reported its wait limit before reaching it" + quoted(ret.Detail)
	case !limited || ret.Held || ret.Requests == 0 || ret.At-e.At < int64(p.TTL)/4 || !calm(lost, int32(e.Client), e.At, ret.At):
		return "" // it may not have seen the holder
	}
	l := &x.locks[x.byName[e.Lock]]
	if g := x.heldFor(l, x.answeredBefore(l, e.At), e.At-int64(p.TTL)/2, ret.At); g != nil {
		return fmt.Sprintf("reached its wait limit and did not report that c%d held the lock all the time (grant %d)%s", g.client, g.id, quoted(ret.Detail))
	}
	return ""
}

// answeredBefore returns how many grants of a lock were answered before the given time.
func (x *index) answeredBefore(l *lockIndex, at int64) int {
	known, _ := slices.BinarySearchFunc(l.grants, at, func(g int32, at int64) int { return cmp.Compare(x.grants[g].ok, at) })
	return known
}

// heldFor returns the grant, among the first known ones, that certainly held a lock
// between two times, or nil.
func (x *index) heldFor(l *lockIndex, known int, from, to int64) *grant {
	for _, at := range l.grants[max(0, known-4):known] {
		if g := &x.grants[at]; g.believes < from && g.beliefEnd > to && to < g.expiry {
			return g
		}
	}
	return nil
}

// wrongOfHolder says what is wrong with an answer, or "".
func (x *index) wrongOfHolder(k *call, lost []history.Interval, p *history.Params) string {
	e, ret := &x.h[k.at], &x.h[k.ret]
	refused := e.Op == history.OpAcquire
	l := &x.locks[x.byName[e.Lock]]
	known := x.answeredBefore(l, e.At)
	longest := int64(p.TTL) + 2*int64(p.MaxDrift()) + int64(p.NoticeSlack)
	switch {
	case refused && ret.Unsure:
		return "reported a definite failure although one of its writes may still be applied" + quoted(ret.Detail)
	case refused && !ret.Held:
		return ""
	case refused && ret.Value > longest:
		return fmt.Sprintf("was told that the lock may be free in %s, but no lease is longer than %s", humanize.Time(ret.Value), humanize.Time(int64(p.TTL)))
	case ret.Phase == history.Fail && !refused:
		if ret.Requests > 0 && calm(lost, int32(e.Client), e.At, ret.At) {
			return "failed although it was undisturbed" + quoted(ret.Detail)
		}
		return ""
	case ret.Phase != history.OK && !refused:
		return ""
	case !refused && ret.Holder == 0:
		if g := x.heldFor(l, known, e.At, ret.At); g != nil {
			return fmt.Sprintf("reported it free, but c%d had held it since %s (grant %d)", g.client, humanize.Time(g.ok), g.id)
		}
	}
	if p.Promises.Tokens {
		return x.wrongToken(l, known, ret)
	}
	return ""
}

// wrongToken compares the token in an answer with those of the grants around it.
func (x *index) wrongToken(l *lockIndex, known int, ret *history.Event) string {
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
