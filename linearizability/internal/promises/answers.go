package promises

import (
	"cmp"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// validAnswers checks that a lease reports itself valid exactly as long as its hold lasts.
// A loss may be recorded up to NoticeSlack after the lease reports it.
//
//	hold    |==================|
//	ask          no (wrong)        yes (wrong)
func (x *checker) validAnswers(p *history.Params) verdict.Property {
	asked, holds := 0, map[int64][]*timeline.Hold{} // by grant
	for h := range x.pass.AllHolds {
		holds[h.Grant] = append(holds[h.Grant], h)
	}
	renewed := map[int64]*history.Event{} // by grant, the last event of a renewal
	for i := range x.Events {
		switch e := &x.Events[i]; {
		case e.Op == history.OpRenew:
			renewed[e.Grant] = e
		case e.Op == history.OpAsk && e.TTL > 0:
			asked++
			if !x.checkValid(i, holds[e.Grant]) && p.Promises.Exact && p.TTL > 0 {
				x.checkRemaining(i, renewed[e.Grant], p)
			}
		case e.Op == history.OpAsk:
			asked++
			x.checkInvalid(i, holds[e.Grant], int64(p.NoticeSlack))
		}
	}
	if asked == 0 {
		return notApplicable("no lease was queried for its validity")
	}
	x.tally[index.NotExempt] = asked - x.tally[index.ExemptCutShort] - x.tally[index.ExemptStalled]
	return x.result(first, "%s about the validity of a lease, none wrong", humanize.Counted(asked, "answer"))
}

// wrongAnswer records that the query with event i was answered wrongly. cause is a further event, or -1.
func (x *checker) wrongAnswer(i, cause int, size int64, format string, args ...any) {
	e := &x.Events[i]
	x.violate(e.Lock, e.At, size, []int{int(x.Grants[x.ByGrant[e.Grant]].OKEvent), cause, i},
		"c%d's lease of %s (grant %d) said at %s that it is %s", e.Client, e.Lock, e.Grant, humanize.Time(e.At), fmt.Sprintf(format, args...))
}

// checkValid checks event i, a query that reported a lease valid, and reports whether that was wrong. A released
// lease ends when the release returns.
func (x *checker) checkValid(i int, holds []*timeline.Hold) (wrong bool) {
	e, h := &x.Events[i], holds[0]
	for _, resumed := range holds[1:] {
		if int64(resumed.From) <= e.At {
			h = resumed
		}
	}
	end, since := int64(h.Known), cmp.Or(e.NotBefore, e.At)
	if h.EndOp == history.OpRelease {
		end = index.OrNever(x.pass.GrantOf(h).Released)
	}
	if end < since {
		reason := map[history.Op]string{history.OpExpire: "by its holder's clock", history.OpLost: "reported lost", history.OpRelease: "released"}
		x.wrongAnswer(i, h.Ended, since-end, "valid for %s, but it ended at %s (%s)",
			humanize.Time(int64(e.TTL)), humanize.Time(end), cmp.Or(reason[h.EndOp], h.EndOp.String()))
	}
	return end < since
}

// checkInvalid checks event i, a query that reported a lease invalid. That is wrong if its hold lasted more than slack longer.
func (x *checker) checkInvalid(i int, holds []*timeline.Hold, slack int64) {
	e := &x.Events[i]
	for _, h := range holds {
		to, until := min(int64(h.To), x.End), timeline.Text(h.To)
		if h.Ended < 0 {
			until = "the end of the run"
		}
		switch {
		case int64(h.From) > cmp.Or(e.NotBefore, e.At) || int64(h.To) <= e.At+slack:
		case x.End <= e.At+slack:
			x.tally.Count(index.ExemptCutShort)
		case to <= x.Deadline(int32(h.Client), e.At, slack):
			x.tally.Count(index.ExemptStalled)
		default:
			x.wrongAnswer(i, h.Ended, to-e.At, "not valid, but its holder considered it valid until %s", until)
		}
	}
}

// checkRemaining compares the validity that event i reports with the last event of a renewal, which may be nil.
// It allows for clock drift, and for a renewal in flight.
func (x *checker) checkRemaining(i int, renewal *history.Event, p *history.Params) {
	e := &x.Events[i]
	last := cmp.Or(renewal, &x.Events[x.Grants[x.ByGrant[e.Grant]].OKEvent])
	limit := int64(p.TTL + 3*p.MaxDrift() + p.NoticeSlack)
	if last.Phase != history.Invoke {
		limit -= cmp.Or(e.NotBefore, e.At) - last.At
	}
	if int64(e.TTL) > max(limit, 1) { // 1 says only that it is valid
		x.wrongAnswer(i, -1, int64(e.TTL)-limit, "valid for %s, which should be at most %s: it was last extended no later than %s",
			humanize.Time(int64(e.TTL)), humanize.Time(limit), humanize.Time(last.At))
	}
}

// holderAnswers checks what failed acquires and inspects report about the holder: whether there
// is one, its token, and the bound on its remaining lease. lockLinearizability checks that they
// report the right client.
func (x *checker) holderAnswers(p *history.Params) verdict.Property {
	if !p.Promises.Exact {
		return notApplicable("not promised: answers about the holder may be wrong")
	}
	disturbances := x.disturbances(p)
	checked := 0
	for i := range x.Calls {
		k := &x.Calls[i]
		if k.Ret < 0 {
			continue
		}
		e, ret := &x.Events[k.At], &x.Events[k.Ret]
		if e.Op != history.OpInspect && (e.Op != history.OpAcquire || ret.Phase == history.OK) {
			continue
		}
		if x.DamagedDuring(e.Lock, e.At, ret.At) {
			x.tally.Count(index.ExemptTampered)
			continue
		}
		checked++
		wrong := x.checkWaitLimit(k, disturbances, p)
		if wrong == "" && (e.Op == history.OpInspect || ret.Phase == history.Fail) {
			wrong = x.checkHolder(k, disturbances, p)
		}
		switch {
		case wrong != "" || ret.Phase == history.OK || ret.Held:
			x.tally.Count(index.NotExempt)
		case !undisturbed(disturbances, int32(e.Client), e.At, ret.At):
			x.tally.Count(index.ExemptDisturbed)
		case ret.Requests == 0:
			x.tally.Count(index.ExemptNotMeasured)
		}
		if wrong != "" {
			x.violate(e.Lock, ret.At, ret.At-e.At, []int{int(k.At), int(k.Ret)},
				"c%d's %v of %s (%s-%s) %s", e.Client, e.Op, e.Lock, humanize.Time(e.At), humanize.Time(ret.At), wrong)
		}
	}
	if checked == 0 {
		return notApplicable("no acquire was refused and no lock was inspected")
	}
	return x.result(first, "%s about the holder of a lock, none wrong", humanize.Counted(checked, "answer"))
}

// checkWaitLimit describes what is wrong with the reason that an acquire gave for failing, or
// returns "". It may report a wait limit that it did not reach, or reach its limit without
// reporting that another client held the lock throughout.
func (x *checker) checkWaitLimit(k *index.Call, disturbances []history.Interval, p *history.Params) string {
	e, ret := &x.Events[k.At], &x.Events[k.Ret]
	limited := k.GaveUp >= 0 && x.Events[k.GaveUp].TimedOut
	reported := ret.Held && (ret.Phase == history.Fail || countDisturbed(disturbances, e.At, ret.At) > 0)
	sawHolder := ret.Requests > 0 && ret.At-e.At >= int64(p.TTL)/4 && undisturbed(disturbances, int32(e.Client), e.At, ret.At)
	switch {
	case ret.TimedOut && !limited:
		return "reported its wait limit before reaching it" + index.DetailSuffix(ret.Detail)
	case !limited || reported || !sawHolder:
		return ""
	case tooFar(p, e.Client), p.Reconnect > cmp.Or(p.Promises.MaxRoundTrip, history.Forever):
		return "" // it may have had no time to withdraw, and so cannot report a definite failure
	}
	l := &x.Locks[x.ByName[e.Lock]]
	g := x.heldThroughout(l, x.GrantsBefore(l, e.At), e.At-int64(p.TTL)/2, ret.At)
	if g != nil && g.Mode.Excludes(e.Mode) {
		return fmt.Sprintf("reached its wait limit and did not report that c%d held the lock throughout (grant %d)%s",
			g.Client, g.ID, index.DetailSuffix(ret.Detail))
	}
	return ""
}

// heldThroughout returns the grant, among the first known ones, that definitely held a lock
// throughout [from, to], or nil.
func (x *checker) heldThroughout(l *index.Lock, known int, from, to int64) *index.Grant {
	for _, at := range l.Grants[max(0, known-4):known] {
		if g := &x.Grants[at]; g.HoldStart < from && g.HoldEnd > to && to < g.Expiry {
			return g
		}
	}
	return nil
}

// checkHolder describes what is wrong with the reported holder, or returns "".
func (x *checker) checkHolder(k *index.Call, disturbances []history.Interval, p *history.Params) string {
	e, ret := &x.Events[k.At], &x.Events[k.Ret]
	refused := e.Op == history.OpAcquire
	l := &x.Locks[x.ByName[e.Lock]]
	known := x.GrantsBefore(l, e.At)
	longest := int64(p.TTL) + 2*int64(p.MaxDrift()) + int64(p.NoticeSlack)
	switch {
	case refused && ret.Unsure:
		return "reported a definite failure although one of its writes may still be applied" + index.DetailSuffix(ret.Detail)
	case refused && !ret.Held:
		return ""
	case refused && int64(ret.TTL) > longest:
		return fmt.Sprintf("was told that the lock may be free in %s, but no lease is longer than %s",
			humanize.Time(int64(ret.TTL)), humanize.Time(int64(p.TTL)))
	case ret.Phase == history.Fail && !refused:
		if ret.Requests > 0 && undisturbed(disturbances, int32(e.Client), e.At, ret.At) {
			return "failed although it was undisturbed" + index.DetailSuffix(ret.Detail)
		}
		return ""
	case ret.Phase != history.OK && !refused:
		return ""
	case refused && ret.Holder == nil && x.mayBeReserved(l, k.At, ret.At, p):
		if g := x.heldThroughout(l, known, e.At, ret.At); g != nil {
			return fmt.Sprintf("named no holder, but c%d had held it since %s (grant %d)", g.Client, humanize.Time(g.OK), g.ID)
		}
		return ""
	case !refused && ret.Holder == nil:
		if g := x.heldThroughout(l, known, e.At, ret.At); g != nil {
			return fmt.Sprintf("reported it free, but c%d had held it since %s (grant %d)", g.Client, humanize.Time(g.OK), g.ID)
		}
	}
	if p.Promises.Tokens {
		return x.checkHolderToken(l, known, ret)
	}
	return ""
}

// checkHolderToken compares a reported token with those of the neighboring grants.
func (x *checker) checkHolderToken(l *index.Lock, known int, ret *history.Event) string {
	if known > 0 {
		if g := &x.Grants[l.Grants[known-1]]; ret.Token < g.Token {
			return fmt.Sprintf("reported token %d, but c%d had acquired it with token %d at %s (grant %d)",
				ret.Token, g.Client, g.Token, humanize.Time(g.OK), g.ID)
		}
	}
	if ret.Holder == nil {
		return ""
	}
	if ret.Token == 0 {
		return fmt.Sprintf("reported that c%d holds it, but no token", *ret.Holder)
	}
	// A holder that never learned of its grant has a token that is not in the history.
	for _, at := range l.Grants[max(0, known-4):min(len(l.Grants), known+16)] {
		g := &x.Grants[at]
		if owns := g.Token == ret.Token && g.Mode == history.Exclusive; owns && int(g.Client) != *ret.Holder && l.InEpoch(g, l.Epoch(ret.At)) {
			return fmt.Sprintf("reported that c%d holds it with token %d, which belongs to c%d (grant %d)", *ret.Holder, ret.Token, g.Client, g.ID)
		}
	}
	return ""
}
