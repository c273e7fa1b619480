package promises

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// validAnswers checks that a lease reports itself valid exactly as long as its hold lasts.
// A loss may be recorded up to NoticeSlack after the lease reports it.
//
//	hold    |==================|
//	ask          no (wrong)        yes (wrong)
func (x *checker) validAnswers(p *history.Params) verdict.Property {
	asked := 0
	renewed := map[int64]*history.Event{} // by grant, the last event of a renewal
	for i := range x.Events {
		switch e := &x.Events[i]; {
		case e.Op == history.OpRenew:
			renewed[e.Grant] = e
		case e.Op == history.OpAsk && e.TTL > 0:
			asked++
			if !x.checkValid(i, x.ByGrant[e.Grant].Holds) && p.Promises.Exact && p.TTL > 0 {
				x.checkRemaining(i, renewed[e.Grant], p)
			}
		case e.Op == history.OpAsk:
			asked++
			x.checkInvalid(i, x.ByGrant[e.Grant].Holds, p.NoticeSlack)
		}
	}
	if asked == 0 {
		return notApplicable("no lease was queried for its validity")
	}
	x.tally[index.NotExempt] = asked - x.tally[index.ExemptCutShort] - x.tally[index.ExemptStalled]
	return x.result(first, "%s about the validity of a lease, none wrong", humanize.Counted(asked, "answer"))
}

// wrongAnswer records that the query with event i was answered wrongly. cause is a further event, or -1.
func (x *checker) wrongAnswer(i, cause int, size time.Duration, format string, args ...any) {
	e := &x.Events[i]
	x.violate(e.Lock, e.Time(), size, []int{x.ByGrant[e.Grant].Acquire.Ended, cause, i},
		"c%d's lease of %s (grant %d) said at %s that it is %s", e.Client, e.Lock, e.Grant, index.Text(e.Time()), fmt.Sprintf(format, args...))
}

// checkValid checks event i, a query that reported a lease valid, and reports whether that was wrong. A released
// lease ends when the release returns.
func (x *checker) checkValid(i int, holds []*index.Hold) (wrong bool) {
	e, h := &x.Events[i], holds[0]
	for _, resumed := range holds[1:] {
		if resumed.From <= e.Time() {
			h = resumed
		}
	}
	end, since := h.Known, e.Earliest()
	if h.EndOp == history.OpRelease {
		end = h.Grant.Release.ReturnedAt()
	}
	if end < since {
		reason := map[history.Op]string{history.OpExpire: "by its holder's clock", history.OpLost: "reported lost", history.OpRelease: "released"}
		x.wrongAnswer(i, h.Ended, since-end, "valid for %s, but it ended at %s (%s)",
			index.Text(e.TTL), index.Text(end), cmp.Or(reason[h.EndOp], h.EndOp.String()))
	}
	return end < since
}

// checkInvalid checks event i, a query that reported a lease invalid. That is wrong if its hold lasted more than slack longer.
func (x *checker) checkInvalid(i int, holds []*index.Hold, slack time.Duration) {
	e := &x.Events[i]
	for _, h := range holds {
		to, until := min(h.To, x.End), index.Text(h.To)
		if h.Ended < 0 {
			until = "the end of the run"
		}
		switch {
		case h.From > e.Earliest() || h.To <= e.Time()+slack:
		case x.End <= e.Time()+slack:
			x.tally.Count(index.ExemptCutShort)
		case to <= x.Deadline(h.Client, e.Time(), slack):
			x.tally.Count(index.ExemptStalled)
		default:
			x.wrongAnswer(i, h.Ended, to-e.Time(), "not valid, but its holder considered it valid until %s", until)
		}
	}
}

// checkRemaining compares the validity that event i reports with the last event of a renewal, which may be nil.
// It allows for clock drift, and for a renewal in flight.
func (x *checker) checkRemaining(i int, renewal *history.Event, p *history.Params) {
	e := &x.Events[i]
	last := cmp.Or(renewal, x.ByGrant[e.Grant].Acquire.Result)
	limit := p.TTL + 3*p.MaxDrift() + p.NoticeSlack
	if last.Phase != history.Invoke {
		limit -= e.Earliest() - last.Time()
	}
	if e.TTL > max(limit, 1) { // 1 says only that it is valid
		x.wrongAnswer(i, -1, e.TTL-limit, "valid for %s, which should be at most %s: it was last extended no later than %s",
			index.Text(e.TTL), index.Text(limit), index.Text(last.Time()))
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
	for _, k := range x.Calls {
		ret, answers := k.Result, k.Op == history.OpInspect || k.Op == history.OpAcquire && !k.Succeeded()
		if !k.Returned() || !answers {
			continue
		}
		if x.DamagedDuring(k.Lock, k.From, k.To) {
			x.tally.Count(index.ExemptTampered)
			continue
		}
		checked++
		wrong, proof := x.checkWaitLimit(k, disturbances, p)
		if wrong == "" && (k.Op == history.OpInspect || ret.Phase == history.Fail) {
			wrong, proof = x.checkHolder(k, disturbances, p)
		}
		switch {
		case wrong != "" || ret.Phase == history.OK || ret.Held:
			x.tally.Count(index.NotExempt)
		case !undisturbed(disturbances, k.Client, k.From, k.To):
			x.tally.Count(index.ExemptDisturbed)
		case ret.Requests == 0:
			x.tally.Count(index.ExemptNotMeasured)
		}
		if wrong != "" {
			x.violate(k.Lock, k.To, k.To-k.From, []int{k.Began, k.Ended, proof},
				"c%d's %v of %s (%s-%s) %s", k.Client, k.Op, k.Lock, index.Text(k.From), index.Text(k.To), wrong)
		}
	}
	if checked == 0 {
		return notApplicable("no acquire was refused and no lock was inspected")
	}
	return x.result(first, "%s about the holder of a lock, none wrong", humanize.Counted(checked, "answer"))
}

// checkWaitLimit describes what is wrong with the reason that an acquire gave for failing, or
// returns "". proof is the event of a grant that shows it, or -1.
// It may report a wait limit that it did not reach, or reach its limit without
// reporting that another client held the lock throughout.
func (x *checker) checkWaitLimit(k *index.Call, disturbances []history.Interval, p *history.Params) (wrong string, proof int) {
	ret := k.Result
	limited := x.ReachedLimit(k)
	reported := ret.Held && (ret.Phase == history.Fail || countDisturbed(disturbances, k.From, k.To) > 0)
	sawHolder := ret.Requests > 0 && k.To-k.From >= p.TTL/4 && undisturbed(disturbances, k.Client, k.From, k.To)
	switch {
	case ret.TimedOut && !limited:
		return "reported its wait limit before reaching it" + index.DetailSuffix(ret.Detail), -1
	case !limited || reported || !sawHolder:
		return "", -1
	case slowLink(p, k.Client), p.Reconnect > cmp.Or(p.Promises.MaxRoundTrip, history.Forever):
		return "", -1 // it may have had no time to withdraw, and so cannot report a definite failure
	}
	l := x.ByName[k.Lock]
	g := x.heldThroughout(l, l.GrantsBefore(k.From), k.From-p.TTL/2, k.To)
	if g != nil && g.Mode.Excludes(k.Mode) {
		return fmt.Sprintf("reached its wait limit and did not report that c%d held the lock throughout (grant %d)%s",
			g.Client, g.ID, index.DetailSuffix(ret.Detail)), g.Acquire.Ended
	}
	return "", -1
}

// heldThroughout returns the grant, among the first known ones, that definitely held a lock
// throughout [from, to], or nil.
func (x *checker) heldThroughout(l *index.Lock, known int, from, to time.Duration) *index.Grant {
	for _, g := range l.Grants[max(0, known-4):known] {
		if g.LastHold().From < from && g.LastHold().To > to && to < g.Expiry {
			return g
		}
	}
	return nil
}

// checkHolder describes what is wrong with the reported holder, or returns "". proof is the event of a grant that shows it, or -1.
func (x *checker) checkHolder(k *index.Call, disturbances []history.Interval, p *history.Params) (wrong string, proof int) {
	ret := k.Result
	refused := k.Op == history.OpAcquire
	l := x.ByName[k.Lock]
	known := l.GrantsBefore(k.From)
	longest := p.TTL + 2*p.MaxDrift() + p.NoticeSlack
	switch {
	case refused && ret.Unsure:
		return "reported a definite failure although one of its writes may still be applied" + index.DetailSuffix(ret.Detail), -1
	case refused && !ret.Held:
		return "", -1
	case refused && ret.TTL > longest:
		return fmt.Sprintf("was told that the lock may be free in %s, but no lease is longer than %s",
			index.Text(ret.TTL), index.Text(p.TTL)), -1
	case ret.Phase == history.Fail && !refused:
		if ret.Requests > 0 && undisturbed(disturbances, k.Client, k.From, k.To) {
			return "failed although it was undisturbed" + index.DetailSuffix(ret.Detail), -1
		}
		return "", -1
	case ret.Phase != history.OK && !refused:
		return "", -1
	case refused && ret.Holder == nil && x.mayBeReserved(l, k.Began, k.To, p):
		if g := x.heldThroughout(l, known, k.From, k.To); g != nil {
			return fmt.Sprintf("named no holder, but c%d had held it since %s (grant %d)", g.Client, index.Text(g.Acquire.To), g.ID), g.Acquire.Ended
		}
		return "", -1
	case !refused && ret.Holder == nil:
		if g := x.heldThroughout(l, known, k.From, k.To); g != nil {
			return fmt.Sprintf("reported it free, but c%d had held it since %s (grant %d)", g.Client, index.Text(g.Acquire.To), g.ID), g.Acquire.Ended
		}
	}
	if p.Promises.Tokens {
		return x.checkHolderToken(l, known, ret)
	}
	return "", -1
}

// checkHolderToken compares a reported token with those of the neighboring grants.
func (x *checker) checkHolderToken(l *index.Lock, known int, ret *history.Event) (wrong string, proof int) {
	if known > 0 {
		if g := l.Grants[known-1]; ret.Token < g.Token {
			return fmt.Sprintf("reported token %d, but c%d had acquired it with token %d at %s (grant %d)",
				ret.Token, g.Client, g.Token, index.Text(g.Acquire.To), g.ID), g.Acquire.Ended
		}
	}
	if ret.Holder == nil {
		return "", -1
	}
	if ret.Token == 0 {
		return fmt.Sprintf("reported that c%d holds it, but no token", *ret.Holder), -1
	}
	// A holder that never learned of its grant has a token that is not in the history.
	for _, g := range l.Grants[max(0, known-4):min(len(l.Grants), known+16)] {
		owns := g.Token == ret.Token && g.Mode == history.Exclusive
		if owns && g.Client != *ret.Holder && l.InEpoch(g, l.Epoch(ret.Time())) {
			return fmt.Sprintf("reported that c%d holds it with token %d, which belongs to c%d (grant %d)", *ret.Holder, ret.Token, g.Client, g.ID), g.Acquire.Ended
		}
	}
	return "", -1
}
