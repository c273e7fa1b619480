package oraclerules

// This file checks that the lock's answers are exact. The property remaining-time covers how long a lease
// says that it will last, and holder-answers covers what failed acquires and inspects say about the holder.

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// remainingTime checks how long a lease says that it will last, when its holder asks (history.OpAsk).
func (x *checker) remainingTime(p *timeline.Timeline) {
	renewed := map[int64]*history.Event{} // by grant ID: the latest invoke or result of a renewal
	for i := range x.Events {
		switch e := &x.Events[i]; {
		case e.Op == history.OpRenew:
			renewed[e.Grant] = e
		case e.Op == history.OpAsk && e.TTL > 0:
			x.pass.Tally.Count(index.NotExempt)
			x.checkRemaining(i, renewed[e.Grant], p)
		}
	}
	x.pass.Held("no lease claimed more time than it had")
}

// checkRemaining checks that event i, a query that was answered with "valid", does not report more
// remaining time than the lease can have. renewal is the latest invoke or result of a renewal
// before the query, or nil if there is none.
func (x *checker) checkRemaining(i int, renewal *history.Event, p *timeline.Timeline) {
	e := &x.Events[i]
	last := cmp.Or(renewal, x.ByGrant[e.Grant].Acquire.Result)
	// A new or just renewed lease lasts for at most one ttl, plus margins such as for clock drift.
	limit := longestOwnLease(p)
	// Subtract the time that has passed since the last renewal returned, or since the acquire
	// returned if there was no renewal. Subtract nothing while a renewal is in progress, because it
	// may have extended the lease just now.
	if last.Phase != history.Invoke {
		limit -= e.Earliest() - last.Time()
	}
	// A lease that is valid but does not know for how long is recorded with a remaining time of 1
	// ns. So always accept that value.
	if e.TTL > max(limit, 1) {
		x.pass.Violate(e.Lock, e.Time(), e.TTL-limit, []int{x.ByGrant[e.Grant].Acquire.Ended, i},
			"c%d's lease of %s (grant %d) said at %s that it is valid for %s, which should be at most %s: it was last extended no later than %s",
			e.Client, e.Lock, e.Grant, index.Text(e.Time()), index.Text(e.TTL), index.Text(limit), index.Text(last.Time()))
	}
}

// holderAnswers checks what failed acquires and inspects report about the holder of a lock: whether
// there is a holder, the holder's token, and how long the holder's lease may still last. Whether
// they name the right client is checked by the property lock-linearizability.
func (x *checker) holderAnswers(p *timeline.Timeline) {
	disturbances := x.disturbances(p)
	checked := 0
	for _, k := range x.Calls {
		ret := k.Result
		// Only an inspect, or an acquire that was not granted, says anything about the holder.
		answers := k.Op == history.OpInspect || k.Op == history.OpAcquire && !k.Succeeded()
		if !k.Returned() || !answers {
			continue
		}
		if x.DamagedDuring(k.Lock, k.From, k.To) {
			x.pass.Tally.Count(index.ExemptTampered)
			continue
		}
		checked++
		wrong, proof := x.checkWaitLimit(k, disturbances, p)
		if wrong == "" && (k.Op == history.OpInspect || ret.Phase == history.Fail) {
			wrong, proof = x.checkHolder(k, disturbances, p)
		}
		// Tally the call. It counts as judged if it gave an answer about the holder, or if a mistake
		// was found.
		switch {
		case wrong != "" || ret.Phase == history.OK || ret.Held:
			x.pass.Tally.Count(index.NotExempt)
		case !undisturbed(disturbances, k.Client, k.From, k.To):
			// The call only returned an error, which a fault may have caused.
			x.pass.Tally.Count(index.ExemptDisturbed)
		case ret.Requests == 0:
			// The call only returned an error, which a slow server may have caused. The executor
			// marks a call during which the server was slow by recording 0 as its number of
			// requests.
			x.pass.Tally.Count(index.ExemptNotMeasured)
		}
		if wrong != "" {
			x.pass.Violate(k.Lock, k.To, k.To-k.From, []int{k.Began, k.Ended, proof},
				"c%d's %v of %s (%s-%s) %s", k.Client, k.Op, k.Lock, index.Text(k.From), index.Text(k.To), wrong)
		}
	}
	if checked == 0 {
		x.pass.Skip("no acquire was refused and no lock was inspected")
		return
	}
	x.pass.Held("%s about the holder of a lock, none wrong", humanize.Counted(checked, "answer"))
}

// checkWaitLimit checks the reason that the call k gave for failing. The wait limit of an acquire is
// the time after which its caller gives up. There are two rules:
//
//   - An acquire must not report a timeout before its wait limit has passed.
//   - If an acquire reached its wait limit while another client held the lock all the time, it
//     must report the lock as held. This applies only if the acquire had a fair chance to learn
//     that. For example, it does not apply if the client was disturbed or has a slow link.
//
// The result "wrong" describes the mistake, and is "" if there is none. The result "proof" is the
// event of the grant that contradicts the answer, or -1.
func (x *checker) checkWaitLimit(k *index.Call, disturbances []history.Interval, p *timeline.Timeline) (wrong string, proof int) {
	ret := k.Result
	limited := x.ReachedLimit(k)
	// reported is true if k meets the second rule. k must say that the lock is held,
	// and normally also that k definitely failed. If any client was disturbed during the call, k may
	// leave its outcome in doubt.
	reported := ret.Held && (ret.Phase == history.Fail || countDisturbed(disturbances, k.From, k.To) > 0)
	// An acquire can be expected to know that the lock is held only if it sent requests, waited long
	// enough for a reply, and was undisturbed.
	sawHolder := ret.Requests > 0 && k.To-k.From >= waitToSeeHolder(p.TTL) &&
		undisturbed(disturbances, k.Client, k.From, k.To)
	switch {
	case ret.TimedOut && !limited:
		return "reported its wait limit before reaching it" + index.DetailSuffix(ret.Detail), -1
	case !limited || reported || !sawHolder:
		return "", -1
	case slowLink(p, k.Client), p.Reconnect > cmp.Or(p.Oracle.MaxRoundTrip, history.Forever):
		// An acquire may have written to the store, for example to join the queue of waiters. It can
		// report a definite failure only after it has undone those writes. If its requests or its
		// reconnects are slower than the lock guarantees to cope with, it may have had no time for
		// that.
		return "", -1
	}
	l := x.ByName[k.Lock]
	// Look for a grant that kept k out until k returned. The grant must have begun well before k
	// did, because k's client may not yet have heard of a more recent grant.
	g := x.heldThroughout(l, l.GrantsBefore(k.From), k.From-heldBeforeWait(p.TTL), k.To)
	if g != nil && g.Mode.Excludes(k.Mode) {
		return fmt.Sprintf("reached its wait limit and did not report that c%d held the lock throughout (grant %d)%s",
			g.Client, g.ID, index.DetailSuffix(ret.Detail)), g.Acquire.Ended
	}
	return "", -1
}

// heldThroughout returns a grant that certainly held l during all of [from, to], or nil if it finds
// none. The caller is checking the answer of some call, and the parameter known is the number of
// grants of l that had returned when that call began. Only the last four of those grants are
// examined. Overlooking an older grant may hide a violation, but cannot invent one.
func (x *checker) heldThroughout(l *index.Lock, known int, from, to time.Duration) *index.Grant {
	for _, g := range l.Grants[max(0, known-4):known] {
		if g.LastHold().From < from && g.LastHold().To > to && to < g.Expiry {
			return g
		}
	}
	return nil
}

// checkHolder checks what k reported about the holder. k is an inspect, or an acquire that has
// definitely failed. The result "wrong" describes the mistake, and is "" if there is none. "proof"
// is the event of the grant that contradicts the answer, or -1.
func (x *checker) checkHolder(k *index.Call, disturbances []history.Interval, p *timeline.Timeline) (wrong string, proof int) {
	ret := k.Result
	refused := k.Op == history.OpAcquire
	l := x.ByName[k.Lock]
	known := l.GrantsBefore(k.From)
	longest := longestReportedLease(p)
	switch {
	case refused && ret.Unsure:
		return "reported a definite failure although one of its writes may still be applied" + index.DetailSuffix(ret.Detail), -1
	case refused && !ret.Held:
		// The acquire failed for another reason, and so says nothing about the holder.
		return "", -1
	case refused && ret.TTL > longest:
		return fmt.Sprintf("was told that the lock may be free in %s, but no lease is longer than %s",
			index.Text(ret.TTL), index.Text(p.TTL)), -1
	case ret.Phase == history.Fail && !refused:
		// An inspect may fail only if a fault or a slow server may have caused the failure.
		if ret.Requests > 0 && undisturbed(disturbances, k.Client, k.From, k.To) {
			return "failed although it was undisturbed" + index.DetailSuffix(ret.Detail), -1
		}
		return "", -1
	case ret.Phase != history.OK && !refused:
		// An inspect with an unknown outcome gave no answer.
		return "", -1
	case refused && ret.Holder == nil && x.mayBeReserved(l, k.Began, k.To, p):
		// The lock may be kept free for a waiter, and may then refuse others without naming a
		// holder. But that answer is wrong if a client did hold the lock.
		if g := x.heldThroughout(l, known, k.From, k.To); g != nil {
			return fmt.Sprintf("named no holder, but c%d had held it since %s (grant %d)",
				g.Client, index.Text(g.Acquire.To), g.ID), g.Acquire.Ended
		}
		return "", -1
	case !refused && ret.Holder == nil:
		// The inspect reported the lock as free.
		if g := x.heldThroughout(l, known, k.From, k.To); g != nil {
			return fmt.Sprintf("reported it free, but c%d had held it since %s (grant %d)",
				g.Client, index.Text(g.Acquire.To), g.ID), g.Acquire.Ended
		}
	}
	if p.Promises.Tokens {
		return x.checkHolderToken(l, known, ret)
	}
	return "", -1
}

// checkHolderToken checks the token in ret, the result of a refused acquire or an inspect. The
// parameter "known" is the number of grants of l that had returned when that call began. The results
// are as for checkHolder.
func (x *checker) checkHolderToken(l *index.Lock, known int, ret *history.Event) (wrong string, proof int) {
	// Tokens only grow, so the reported token must not be less than that of the last grant before
	// the call.
	if known > 0 {
		if g := l.Grants[known-1]; ret.Token < g.Token {
			return fmt.Sprintf("reported token %d, but c%d had acquired it with token %d at %s (grant %d)",
				ret.Token, g.Client, g.Token, index.Text(g.Acquire.To), g.ID), g.Acquire.Ended
		}
	}
	if ret.Holder == nil {
		return "", -1
	}
	// An answer that names a holder must have a token, and not the token of another client.
	if ret.Token == 0 {
		return fmt.Sprintf("reported that c%d holds it, but no token", *ret.Holder), -1
	}
	// Look for the owner of the token among the grants around the time of the call. Finding none is
	// no violation: a client may have taken the lock without learning of it, which leaves no grant in
	// the history.
	for _, g := range l.Grants[max(0, known-4):min(len(l.Grants), known+16)] {
		owns := g.Token == ret.Token && g.Mode == history.Exclusive
		// Tampering may reset the tokens, so only a grant of the answer's epoch counts.
		if owns && g.Client != *ret.Holder && l.InEpoch(g, l.Epoch(ret.Time())) {
			return fmt.Sprintf("reported that c%d holds it with token %d, which belongs to c%d (grant %d)",
				*ret.Holder, ret.Token, g.Client, g.ID), g.Acquire.Ended
		}
	}
	return "", -1
}

// longestReportedLease applies when a lock tells a client how much is left of another client's
// lease, for example in the error of a refused acquire. It is the longest time that the lock may
// report.
//
// The limit is the ttl plus margins. Two clocks are involved, the holder's and the caller's, and
// each may drift by p.MaxDrift() during one ttl. p.NoticeSlack is how late a holder may learn that
// its lease has ended.
func longestReportedLease(p *timeline.Timeline) time.Duration {
	return p.TTL + 2*p.MaxDrift() + p.NoticeSlack
}

// longestOwnLease applies when a holder asks how much is left of its own lease. It is the longest
// time that the lock may report right after a grant or renewal.
//
// For a later report, the checker lowers the limit by the true time that has passed since then. But
// the holder measures that time on its own clock, which may run slow, and so may report too much.
// The limit therefore has one more p.MaxDrift() than longestReportedLease.
func longestOwnLease(p *timeline.Timeline) time.Duration {
	return longestReportedLease(p) + p.MaxDrift()
}

// waitToSeeHolder is how long an acquire must have waited before it is expected to know that the
// lock is held. A shorter wait may have ended before the first reply came.
func waitToSeeHolder(ttl time.Duration) time.Duration { return ttl / 4 }

// heldBeforeWait applies to an acquire that times out, and that should then report that the lock is
// held. For example, c1's acquire times out while c0 holds the lock. The checker requires that
// report only if c0 got the lock at least heldBeforeWait before c1's acquire began, because c1 may
// not yet have heard of a more recent grant.
func heldBeforeWait(ttl time.Duration) time.Duration { return ttl / 2 }
