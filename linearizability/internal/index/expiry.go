package index

// A history records what the clients saw, and not what the store did. This file derives what the
// store may have done unseen: how early each grant may have ended (see Bounds), and how late each
// call in doubt may have taken effect. Where the history allows several answers, the code picks the
// one that is best for the lock, so that a correct lock is never blamed. The file also extends the
// checker's time limits to allow for pauses (see Index.Deadline).
//
// Two terms recur. Tampering is a change of the lock's record by something other than a client. A
// retake is an acquire that gives a client a lease which the client already has (see findRetakes).

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/intervals"
)

// deriveExpiries computes the Bounds of every grant. A grant may end without being released in
// three ways: its lease expires, its record is tampered with, or another call of the same client
// ends it.
func (x *Index) deriveExpiries(p *history.Params) {
	lease := OrForever(p.Promises.ShortestLease)
	// The disturbances are the intervals in which a client may have been unable to use the store.
	disturbances := slices.Concat(x.Pauses, p.Disturbed)
	slices.SortFunc(disturbances, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	for _, l := range x.Locks {
		x.findDamage(l)
		x.addRevivals(l, p, disturbances)
		x.settleCalls(l, p, disturbances)
		for _, g := range l.Grants {
			g.Expiry = min(Never, g.Extended+lease)
			// Grant.Rank orders the grants by their tokens. Tampering may reset the tokens, so only
			// a grant from before any tampering gets a rank.
			if p.Promises.Tokens && l.InEpoch(g, 0) {
				g.Rank = g.Token
			}
			g.Tampered = l.NextTamper(g.Extended)
			if g.Tampered != Never && g.Tampered <= x.lastResponse(g) {
				g.mayEnd(g.Tampered, ExemptTampered)
			}
		}
		if !p.Promises.NoRetake {
			x.findRetakes(l, &p.Promises)
		}
	}
}

// addRevivals handles locks in which a delayed request of an acquire can take the lock again after
// the acquire has returned (see oracle.Guarantees.RevivesReaders). For example, c0 sends a request that creates its
// key in the store, and a fault delays the request. c0 sends it again, is granted the lock, and
// releases it by deleting the key. Then the first request arrives, and creates the key once more.
//
// Such a request acts like a second acquire whose outcome is unknown. So addRevivals copies each
// acquire that a fault may have disturbed, and adds the copy to l.Attempts as a call in doubt.
func (x *Index) addRevivals(l *Lock, p *history.Params, disturbances []history.Interval) {
	for _, k := range l.Acquires {
		revives := x.Oracle.RevivesWriters
		if k.Mode == history.Shared {
			revives = x.Oracle.RevivesReaders
		}
		if !revives || !k.Returned() {
			continue
		}
		disturbed := slices.ContainsFunc(disturbances, func(d history.Interval) bool {
			return (d.Client == history.AllClients || d.Client == k.Client) && d.From <= k.To && d.To >= k.From
		})
		// If Params.Disturbed is empty, the history does not say whom the faults hit. Every client then
		// counts as disturbed until HealAt, when all faults have ended.
		if disturbed || len(p.Disturbed) == 0 && k.From < p.HealAt {
			late := *k
			late.Revived = true
			late.Result = &history.Event{At: k.Result.At, Client: k.Client, Op: k.Op, Phase: history.Info}
			l.Attempts = append(l.Attempts, &late)
		}
	}
}

// settleCalls sets Call.settled, the last time at which a call may take effect, for the
// releases of l and for the calls in l.Attempts that are in doubt.
//
// For example, c0 sends an acquire and gets no reply. The request may still arrive and take the
// lock, so the checker excuses a refusal of c1 soon afterwards. Without a bound, that one lost
// reply would excuse every refusal for the rest of the run.
func (x *Index) settleCalls(l *Lock, p *history.Params, disturbances []history.Interval) {
	// settleTime returns when a call in doubt settles, if its client stopped waiting at
	// the time "from". The call settles once the client has run undisturbed for one ttl after that
	// time.
	settleTime := func(client int, from time.Duration) time.Duration {
		switch {
		case p.TTL == 0:
			// There is no ttl to wait for, so wait for the client's next grant. That grant shows that the
			// client has reached the store again. Assume that its earlier requests have arrived by then,
			// or never will.
			from = x.reconnectedAt(l, client, from, x.End)
		case len(p.Disturbed) == 0:
			// The history does not say whom the faults hit. So the client counts as disturbed until
			// its next grant, or until all faults have ended (HealAt) if that is earlier.
			from = x.reconnectedAt(l, client, from, p.HealAt)
		}
		return AfterRunning(disturbances, client, from, p.TTL+x.TimerSlack)
	}
	for _, k := range l.Attempts {
		if k.InDoubt() {
			k.settled = settleTime(k.Client, max(x.abandonedAt(l, k), k.NotAfter()))
		}
	}
	for _, g := range l.Grants {
		switch k := g.Release; {
		case k == &noCall: // the grant was never released
		case k.Result.NotApplied:
			k.settled = noCall.settled // the release had no effect, as if it had never been made
		case k.InDoubt():
			k.settled = cmp.Or(k.NotAfter(), settleTime(k.Client, x.abandonedAt(l, k)))
		default:
			k.settled = k.To
		}
	}
}

// abandonedAt returns when the caller stopped waiting for k.
func (x *Index) abandonedAt(l *Lock, k *Call) time.Duration {
	switch {
	case k.Ended >= 0:
		return k.To
	case k.GiveUpEvent >= 0:
		// k never ended, but the caller gave up.
		return x.WaitEnd(k)
	}
	// The caller never gave up, so k would count as open until the end of the recording. It could
	// then be blamed for the early end of every later grant of its client. To prevent that, treat k
	// as abandoned at the client's next grant.
	return x.reconnectedAt(l, k.Client, k.From, x.End)
}

// reconnectedAt returns when a client is known to have reached the store again after the time
// "from". It looks for the client's first successful acquire of l that was sent at or after that
// time, and returns when that acquire returned. If none returned before the time "limit", the
// result is max(from, limit).
func (x *Index) reconnectedAt(l *Lock, client int, from, limit time.Duration) time.Duration {
	own := l.grantsOf(client)
	for _, g := range own[sort.Search(len(own), func(i int) bool { return own[i].Acquire.To >= from }):] {
		if g.Acquire.To >= limit {
			break
		}
		if g.Sent >= from {
			return g.Acquire.To
		}
	}
	return max(from, limit)
}

// lastResponse returns when the last successful call on g returned, if g was released successfully.
// Tampering or a retake after that time does not matter for g, because it cannot change the result
// of any such call. The last call is normally the release. But a renewal may be in flight during
// the release, and return after it.
//
// Without a successful release the result is Never, because the lease may still be in the store.
func (x *Index) lastResponse(g *Grant) time.Duration {
	if !g.Release.Succeeded() {
		return Never
	}
	return max(g.Release.ReturnedAt(), x.confirmedAt(g))
}

// confirmedAt returns when the holder last learned that the store had extended the lease of g: the
// return of the last successful renewal, or of the acquire if no renewal succeeded.
func (x *Index) confirmedAt(g *Grant) time.Duration {
	return x.Events[max(g.Acquire.Ended, g.Renewal.Ended)].Time()
}

// mayEnd records that something other than its release may have ended g, at the given time or
// later.
func (g *Grant) mayEnd(from time.Duration, why Exemption) {
	g.setDoubt(from, why)
	g.Expiry = min(g.Expiry, from)
	g.MayEndEarly = true
}

// mayBeRetaken records that the client of g may have retaken the lease, at the given time or later.
func (g *Grant) mayBeRetaken(from time.Duration, why Exemption) {
	g.setDoubt(from, why)
	g.Retaken = min(g.Retaken, from)
}

// setDoubt records in g.Doubt why g may have ended at the given time.
func (g *Grant) setDoubt(from time.Duration, why Exemption) {
	// g may have ended in several ways, and g.Doubt gives the reason for the earliest. So overwrite
	// it only if the given time comes before every end that is known so far: the expiry, a retake and
	// the release.
	if from < min(g.Expiry, g.Retaken, g.Release.From) {
		g.Doubt = why
	}
}

// findRetakes finds the grants of l that may be retakes, and sets the Bounds that follow from them.
//
// Some locks identify a holder only by its client, so a client that acquires again is given the
// lease that it already has. From then on both grants are one lease, and releasing the older grant
// may also end the newer grant. For example, c0 gets grant 1, believes after a while that the lease
// is lost, and acquires again. The store still has the lease, and returns it as grant 2. Then c0
// cleans up by releasing grant 1. In the diagram, time runs to the right, "=" is a hold, and "-" is
// the time from the end of a hold until its release:
//
//	grant 1  |=======- - - - - - - - - - release|
//	grant 2             |=======================?   the release of grant 1 may end grant 2 here
//
// An acquire in doubt may be a retake too, although it returned no grant.
func (x *Index) findRetakes(l *Lock, p *history.Promises) {
	grants := map[int][]*Grant{} // by client
	unknown := map[int][]*Call{} // by client, the attempts in doubt
	for _, g := range l.Grants {
		grants[g.Client] = append(grants[g.Client], g)
	}
	for _, t := range l.Attempts {
		if t.InDoubt() {
			unknown[t.Client] = append(unknown[t.Client], t)
		}
	}
	for client, own := range grants { // clients do not affect each other, so any order will do
		orderGrants(own, p)
		slices.SortFunc(unknown[client], func(a, b *Call) int { return cmp.Compare(a.From, b.From) })
		inDoubt := intervals.New(unknown[client], func(t *Call) (from, to time.Duration) { return t.From, t.settled })
		// older has the grants that the loop has passed, and that may be one lease with its current
		// grant.
		var older []*Grant
		firstSent := earliestFrom(own, func(g *Grant) time.Duration { return g.Sent })
		for k, g := range own {
			g.Kept = Never
			// Drop the grants whose release cannot end g or a later grant. Either there was no release,
			// or it had settled before firstSent[k], the earliest request of g and the later grants.
			older = slices.DeleteFunc(older, func(o *Grant) bool { return o.Release.settled < firstSent[k] })

			// Decide whether the client's next grant may be a retake of g. It cannot be if g was
			// certainly gone from the store before the next grant was requested.
			next := successor(own[k+1:], firstSent[k+1:])
			gone := g.Release.Succeeded() && p.Release >= history.ReleaseProvesGone
			over := next == nil || gone && x.releasedBefore(g, next)
			if !over {
				g.mayBeRetaken(next.Sent, ExemptOwnLease)
				own[k+1].Reacquired = true
				// g may be a retake too. If two acquires overlap and no tokens order them, orderGrants has
				// to guess, and puts a shared grant last. So a shared "next" may really have come before g.
				guessed := next.Mode == history.Shared && next.Sent <= g.Acquire.To && !tokensDiffer(g, next)
				g.Reacquired = g.Reacquired || guessed
			}

			// Record whether the client's other calls may have ended g. Skip the calls that had settled
			// before the lease was last extended, because the extension shows that they did not end it.
			x.applyOwnCalls(g, g.Extended, older, inDoubt)
			if g.Retaken <= x.confirmedAt(g) {
				// A retake may have come before the extension, which then proves less. For example, a late
				// release of an older grant ends g, a retake gets the lock back, and a renewal of g
				// succeeds. So consider all calls from the acquire of g onward.
				x.applyOwnCalls(g, g.Sent, older, inDoubt)
				g.Kept = min(g.Kept, g.Sent+OrForever(p.ShortestLease), l.NextTamper(g.Sent))
			}
			g.Kept = min(g.Kept, g.Expiry)

			// Set Merged if the acquire, a renewal or the release of g may have returned after a retake.
			// Such a call may have acted on the retaken lease, so it proves nothing about g.
			g.Merged = g.Retaken <= max(x.confirmedAt(g), g.Refusal.Result.Time(), g.Release.Result.Time())
			if !g.Merged {
				// All those calls returned before any retake, so their results are about g. A retake is
				// then just another way for g to end, because the lease passes to the retake.
				g.Expiry = min(g.Expiry, g.Retaken)
			}
			older = append(older, g)
			if over {
				older = older[:0] // the lease has ended, so its grants cannot affect later grants
			}
		}
		limitKept(own)
	}
}

// limitKept lowers Bounds.Kept, the time until which a client certainly had the lock. It also sets
// Bounds.KeptMode, the time until which the client certainly had it in the mode of the grant. It is
// given the grants of one client, as ordered by orderGrants.
//
// A later grant of the client may be the same lease as an earlier one. For example, c0 has grant 1,
// and retakes the lease as grant 2. Releasing grant 2 may then free the lock, which limits the
// field Kept of grant 1. If grant 2 is shared, it may make the lease a shared one, which limits the
// field KeptMode of grant 1.
func limitKept(own []*Grant) {
	released := Never // the earliest release of g or of a later grant
	shared := Never   // the earliest time at which a later shared grant was requested
	for _, g := range slices.Backward(own) {
		released = min(released, g.Release.From)
		g.Kept = min(g.Kept, released)
		g.KeptMode = min(g.Kept, shared)
		if g.Mode == history.Shared {
			shared = min(shared, g.Sent)
		}
	}
}

// orderGrants sorts the grants of one client into the order in which the store made them. The
// caller passes the grants in the order in which they returned. The two orders can differ only
// where acquires overlapped.
func orderGrants(own []*Grant, p *history.Promises) {
	// lostEarly reports whether the store refused to renew or release g before g could have
	// expired.
	lostEarly := func(g *Grant) bool {
		return g.Refusal.To < g.Expiry || g.ReleaseFailedInStore(p) && g.Release.ReturnedAt() < g.Expiry
	}
	// precedes reports whether the grant "a" must be moved before the grant "b". The
	// sort below calls it only when "a" returned after "b".
	precedes := func(a, b *Grant) bool {
		switch {
		case a.Sent > b.Acquire.To:
			// The acquires did not overlap.
			return false
		case tokensDiffer(a, b):
			return a.Rank < b.Rank
		case lostEarly(a) != lostEarly(b):
			// The store dropped one of the grants before it could expire. Assume that the other grant
			// replaced it, so that the dropped grant came first.
			return lostEarly(a)
		}
		// Either order is possible. Put an exclusive grant before a shared one, so that the lease ends
		// up shared. That is best for the lock, which may then rightly admit other readers.
		return a.Mode == history.Exclusive && b.Mode == history.Shared
	}
	// This is an insertion sort, because "precedes" is not the total order that slices.SortFunc
	// needs.
	for i := range own {
		for k := i; k > 0 && precedes(own[k], own[k-1]); k-- {
			own[k], own[k-1] = own[k-1], own[k]
		}
	}
}

// tokensDiffer reports whether a and b have different tokens that can be used to order them.
func tokensDiffer(a, b *Grant) bool { return a.Rank != 0 && b.Rank != 0 && a.Rank != b.Rank }

// successor returns the grant that may have come next after some grant of a client,
// or nil if there is none. The grants parameter has the client's later grants, as sorted by
// orderGrants.
//
// The result is normally grants[0]. But where acquires overlapped, their order may be a guess. The
// caller needs the earliest time at which a retake is possible. So the result is the grant that was
// requested first, leaving out any grant whose token shows that it came after grants[0].
//
// firstSent[k] is the earliest Sent in grants[k:]. It only serves to end the search early.
func successor(grants []*Grant, firstSent []time.Duration) *Grant {
	var first *Grant
	for k, g := range grants {
		switch {
		case k == 0:
			first = g
		case firstSent[k] >= first.Sent:
			return first
		case g.Sent < first.Sent && !tokensDiffer(grants[0], g):
			// g was requested earlier, and no token shows that it came after grants[0].
			first = g
		}
	}
	return first
}

// releasedBefore reports whether the release of the older grant returned a definite result before g
// was requested. Such a release cannot have ended g.
func (x *Index) releasedBefore(older, g *Grant) bool {
	if !older.Release.Succeeded() && older.Release.Phase() != history.Fail {
		return false
	}
	// If the two times are equal, the order is known only if one process made both calls, because
	// the calls of a process are sequential.
	sequential := older.Release.Began < g.Acquire.Began && older.Release.process == g.Acquire.process
	return older.Release.ReturnedAt() < g.Sent || older.Release.ReturnedAt() == g.Sent && sequential
}

// applyOwnCalls records that other calls of the same client may have ended g early. These calls are
// the releases of the grants in "older", and the acquires in doubt in "unknown". A call counts only
// if it may take effect between the time "since" and x.lastResponse(g).
func (x *Index) applyOwnCalls(g *Grant, since time.Duration, older []*Grant, unknown intervals.Index[*Call]) {
	last := x.lastResponse(g)
	// The release of an older grant may end g, because both grants may be one lease.
	for _, o := range older {
		if o.Release.settled >= since && o.Release.From <= last && !x.releasedBefore(o, g) {
			g.mayEnd(max(o.Release.From, g.Sent), ExemptOwnLease)
		}
	}
	// An acquire in doubt may end g too. For example, c0 holds g, acquires again, and gets no reply.
	// The request may have retaken the lease. The library may then release that lease in the
	// background, to clean up after the failed acquire.
	for t := range unknown.During(since, last) {
		g.mayBeRetaken(max(t.From, g.Sent), ExemptUnknownOutcome)
		g.Kept = min(g.Kept, t.From)
		// If t began before g was granted, t may have taken the lease first, so that g is the
		// retake.
		g.Reacquired = g.Reacquired || t.From <= g.Acquire.To
		g.MayEndEarly = true
		break // the calls are in the order of their start, and a later one can add nothing
	}
}

// Proof returns what a successful release of g proves: nothing, that g is gone, or that g had the
// lock until the release. Normally that is what the lock promises. But if something else may have
// ended g first, the release proves at most that g is gone.
func (g *Grant) Proof(p *history.Promises) history.ReleaseProof {
	if g.MayEndEarly {
		return min(p.Release, history.ReleaseProvesGone)
	}
	return p.Release
}

// OrForever returns Never if d is at least history.Forever, and otherwise d. Use it before adding a
// promised duration to a time. history.Forever is less than Never, so without OrForever, a lease
// that lasts forever would seem to end before Never.
func OrForever(d time.Duration) time.Duration {
	if d >= history.Forever {
		return Never
	}
	return d
}

// mayEndAnyLease reports whether f may make the server drop a lease of any lock early. It is false
// for a fault that changes only one record, because an OpTamper then says which lock was hit.
func mayEndAnyLease(f fault.Fault) bool {
	return f.Effect == fault.LostWrite || f.Effect == fault.StoreClock
}

// addServerFaults handles the faults that may end a lease of any lock. It records the start and the
// end of each such fault as tampering with every lock. Like tampering, such a fault can change a
// record without any call of a client.
func (x *Index) addServerFaults() {
	for i := range x.Events {
		if e := &x.Events[i]; e.Op == history.OpFault && mayEndAnyLease(*e.Fault) {
			for _, l := range x.Locks {
				l.Tampered = slices.Insert(l.Tampered, l.Epoch(e.Time()), e.Time())
			}
		}
	}
}

// NextTamper returns the first time, at or after the given time, at which something other than a
// client changed the lock's record. It returns Never if there is no such time.
func (l *Lock) NextTamper(at time.Duration) time.Duration {
	if k := l.Epoch(at); k < len(l.Tampered) {
		return l.Tampered[k]
	}
	return Never
}

// Epoch returns the number of the epoch that a time is in. Tampering divides the history of a lock
// into epochs, so the number is how often the record was tampered with before that time. Tokens and
// the data stored with the lock can be compared only within one epoch, because tampering may reset
// them.
func (l *Lock) Epoch(at time.Duration) int {
	k, _ := slices.BinarySearch(l.Tampered, at)
	return k
}

// InEpoch reports whether g was certainly granted in the given epoch. A grant whose acquire was in
// flight during tampering is in no epoch.
func (l *Lock) InEpoch(g *Grant, epoch int) bool {
	return l.Epoch(g.Sent) == epoch && l.Epoch(g.Acquire.To+1) == epoch
}

// findDamage computes l.Damaged: for each tampering, the interval in which the lock's record may
// differ from what its clients wrote.
func (x *Index) findDamage(l *Lock) {
	if len(l.Tampered) == 0 {
		return
	}
	for _, at := range l.Tampered {
		l.Damaged = append(l.Damaged, Span{at, at})
	}
	// Widen each interval to cover the successful acquires that were in flight during the tampering,
	// because the history does not show whether they wrote the record before or after it.
	for _, g := range l.Grants {
		for k := l.Epoch(g.Sent); k < l.Epoch(g.Acquire.To+1); k++ {
			l.Damaged[k] = Span{min(l.Damaged[k].From, g.Sent), g.Acquire.To}
		}
	}
	// Extend each interval until the first exclusive grant that was requested after it, because that
	// grant has written a fresh record.
	repaired := x.WritersAfter(l, false)
	for k := range l.Damaged {
		l.Damaged[k].To = repaired(l.Damaged[k].To)
	}
}

// DamagedDuring reports whether tampering may have affected the named lock at some time in [from,
// to].
func (x *Index) DamagedDuring(lock string, from, to time.Duration) bool {
	all := x.ByName[lock].Damaged
	k := sort.Search(len(all), func(k int) bool { return all[k].To >= from })
	return k < len(all) && all[k].From <= to
}

// ReleaseFailedInStore reports whether the release of g certainly failed because the store no
// longer had the lease. The failure must come before the lease can have expired by the holder's
// clock. A later failure proves nothing, because a library may refuse to release an expired lease
// without asking the store.
func (g *Grant) ReleaseFailedInStore(p *history.Promises) bool {
	return g.Release.Phase() == history.Fail && g.Release.To < min(g.Extended+OrForever(p.ShortestHold), g.Expire)
}

// timerChain is how many timers a client is assumed to wait for, one after another, within one time
// limit. For example, it may wait for a request to time out, and then sleep before it retries. Each
// timer may fire late by Params.Lateness, so Index.TimerSlack is timerChain times the lateness.
const timerChain = 4

// collectPauses sets x.Pauses and x.TimerSlack, by which Index.Deadline extends every time limit. A
// stall of the host counts as a pause of all clients.
func (x *Index) collectPauses(p *history.Params) {
	x.Pauses = slices.Clone(p.Paused)
	for _, s := range p.Stalls {
		x.Pauses = append(x.Pauses, history.Interval{Client: history.AllClients, From: s.From, To: s.To})
	}
	slices.SortFunc(x.Pauses, func(a, b history.Interval) int { return cmp.Compare(a.From, b.From) })
	x.TimerSlack = min(timerChain*p.Lateness, history.Forever)
}

// Deadline returns the end of a client's time limit, given the limit's start and its length d. It
// adds x.TimerSlack to d. Time in which the client was paused or the host stalled does not count,
// and so moves the deadline. In the diagram, each row runs from the start to the deadline, and "-"
// is time in which the client runs:
//
//	|-----|                               without interruptions
//	|--[ paused ]--[ host stalled ]-|     with two interruptions
func (x *Index) Deadline(client int, from, d time.Duration) time.Duration {
	return AfterRunning(x.Pauses, client, from, min(d, history.Forever)+x.TimerSlack)
}

// AfterRunning returns when a client has run for the duration d, counted from the given time.
// Pauses of that client, or of all clients, do not count. The pauses must be sorted by start, and
// may overlap.
func AfterRunning(pauses []history.Interval, client int, from, d time.Duration) time.Duration {
	end := from + d
	for _, f := range pauses {
		if f.Client != client && f.Client != history.AllClients || f.To <= from {
			continue
		}
		if f.From > end {
			break
		}
		end += f.To - max(f.From, from)
		from = f.To // so that overlapping pauses are not counted twice
	}
	return end
}
