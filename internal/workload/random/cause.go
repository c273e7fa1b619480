package random

// This file finds the cause of a violation of mutual exclusion in a simulated run. It does so by
// examining the writes that the simulated store applied. Of the two clients whose holds overlap,
// "the holder" had the lock first. "The next holder" was granted the lock while the holder still
// relied on its own lease.
//
// A write is a removal, an unconditional write, or a conditional write, which the store applies only
// if the record is as the client expects. The expiry of a record is listed as a write too, with
// fault.Store as its client. A write is late if the store applied it after the call that sent it had
// given up or crashed.

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// These are some of the values of executor.Result.Cause. The function describeOverwrite builds the
// others from parts.
const (
	CauseNoWrite      = "a client was granted the lock without a write to its record"
	CauseEarlyGrant   = "the next holder took the record of the holder before its ttl had passed"
	CauseOverstayed   = "the holder still relied on a lease that it had not renewed for a ttl"
	CausePaused       = "the holder was paused when its lease ran out, and still relied on it"
	CauseSuspended    = "the holder was suspended when its lease ran out, and still relied on it"
	CauseStoreExpired = "the store expired the record of the holder"
	CauseOldRelease   = "the release of an earlier holder freed the lock of the holder"
)

// overlapCause returns a clause that says how the next holder got the lock while the holder still
// had it. The writes parameter lists the writes that the store applied during the run r, in
// order. The result is "" if r's violation is not one of mutual exclusion, or if the writes do not
// single out one explanation.
//
// The function finds the write with which each of the two clients acquired the lock. It then follows
// the changes of the record, beginning with the earlier of those two writes. In this diagram, time
// runs from left to right:
//
//	holder       -- writes the record -- holds ------------------------------
//	any client                   -- changes the record: the cause
//	next holder                                  -- writes the record -- holds
func overlapCause(r *executor.Result, writes []sim.Write) string {
	p := r.Violated()
	// Looking at the writes is of no use if a fault made the store break its own guarantees, because
	// such a store changes records without a write. It is also of no use for a semaphore, where a
	// second holder is normal.
	traceable := len(writes) > 0 && !r.Params.StoreContractBroken && r.Params.Promises.Holders <= 1
	if !traceable || p == nil || p.Name != verdict.MutualExclusion {
		return ""
	}
	// p.Events has the indexes of the events that show the violation. Find the grants of the two
	// clients among them.
	grants := slices.DeleteFunc(slices.Clone(p.Events), func(i int) bool { return r.History[i].Op != history.OpAcquire })
	if len(grants) < 2 {
		return ""
	}
	first, second := grants[0], grants[len(grants)-1]
	// Give up if the overlap did not begin at the second grant. It may have begun later, when a lease
	// that had ended became valid again, and the writes of the acquires do not explain that. Also give
	// up if both grants belong to one client, because the writes of its two acquires cannot be told
	// apart.
	if r.History[second].At != p.At || r.History[first].Client == r.History[second].Client {
		return ""
	}
	if end := slices.IndexFunc(writes, func(w sim.Write) bool { return int64(w.At) > p.At }); end >= 0 {
		writes = writes[:end]
	}
	// For each of the two clients, find the index of the write with which it acquired the lock. The
	// index is -1 if the client did not write to the lock's record during its acquire.
	var wrote []int
	for _, grant := range []int{first, second} {
		e := &r.History[grant]
		invoked := invokeOf(r.History, grant)
		if !slices.ContainsFunc(writes, func(w sim.Write) bool { return w.Client == e.Client && int64(w.At) >= invoked }) {
			// The client has written nothing at all, to any key, since its acquire began.
			return CauseNoWrite
		}
		wrote = append(wrote, lastWrite(writes, p.Lock, e.Client, invoked, e.At))
	}
	// The store's order decides which client is the holder. That is the client whose write was applied
	// first, even if a delayed reply made its acquire return second.
	held, took := slices.Min(wrote), slices.Max(wrote)
	if held < 0 {
		return ""
	}
	return causeAfter(r, writes[held:], writes[took])
}

// causeAfter follows the lock's record through the given writes, and returns the cause or "". The
// first of the writes is the one with which the holder acquired the lock. takeover is
// the write with which the next holder acquired it.
//
// A sim.Write does not say what was written. For example, c0 holds the lock, and c1 makes a
// conditional write to the record. That write may have ended the lease of c0, or may only have added
// c1 to a list of waiters. After such a write, causeAfter cannot be sure of the cause, and often
// returns "".
func causeAfter(r *executor.Result, writes []sim.Write, takeover sim.Write) string {
	holder := writes[0].Client
	key := writes[0].Key
	lease := history.LeasePromises(r.Scenario.Settings(holder).TTL, r.Scenario.MaxClockDriftPPM).ShortestLease
	// end is the earliest time at which the holder's lease may run out, given the holder's writes so
	// far.
	end := writes[0].Sent + lease
	// others collects the changes of the record that may or may not have ended the lease. They are the
	// conditional writes of other clients, and expiries in the store before that time.
	var others []sim.Write
	found := "" // the cause so far; a later change of the record may put it in doubt again
	for i, w := range writes {
		switch {
		case w.Client == holder && w.Kind != sim.Removal:
			if w.Sent < writes[0].Sent && w.Kind == sim.Conditional {
				// The holder sent w before the write with which it acquired the lock, but w was delayed. So
				// w is no renewal of this lease. It may be the release of the holder's previous lease, but
				// that is not certain, so give up.
				return ""
			}
			// Any other write of the holder, except a removal, counts as a renewal, whatever its key,
			// because a lock may write its heartbeats to a separate key.
			end = max(end, w.Sent+lease)
		case w.Key != key:
			// The write does not concern this lock's record.
		case w.Client == fault.Store && w.At >= end:
			return CauseStoreExpired
		case w.Client != fault.Store && w.Kind != sim.Conditional:
			// A client removed the record, or wrote over it without a condition. That write is the cause,
			// unless an earlier change may have ended the lease already.
			if len(others) > 0 {
				return found
			}
			if w.Client != holder && isRelease(r.History, w) {
				return CauseOldRelease
			}
			return describeOverwrite(w, holder, takeover.Client)
		case w != takeover:
			// This change may have ended the lease, so a cause that was found earlier is no longer
			// certain.
			others = append(others, w)
			found = ""
		// In the remaining cases, w is the write with which the next holder acquired the lock.
		case w.At >= end:
			// The holder's lease had run out before w, so the holder is to blame for still relying on
			// the lease.
			return overstayCause(r, holder, end)
		case !slices.ContainsFunc(others, func(o sim.Write) bool { return o.Client != takeover.Client }):
			// The lease was still running, and any earlier change of the record was the next holder's
			// own. So the next holder took the lock too early.
			others = append(others, w)
			found = CauseEarlyGrant
		case len(others) == 1 && others[0] == writes[i-1]:
			// A third client made the only other change, right before w. If that change was a release, and
			// came after the holder's grant, then it freed a lock that belonged to the holder.
			if isRelease(r.History, others[0]) && grantedBy(r.History, writes[0], others[0].At) {
				found = CauseOldRelease
			}
		}
	}
	return found
}

// overstayCause returns the cause for a holder that still relied on its lease after the lease had
// run out. The end parameter is the time at which it ran out. If a fault had paused the holder or
// suspended its machine at that time, the cause names the fault.
func overstayCause(r *executor.Result, holder int, end time.Duration) string {
	found := CauseOverstayed
	for _, x := range r.Firings {
		switch f := x.Fault; {
		case f.Target != holder || x.At > end || x.Until < end:
			// The fault hit another client, or was not active when the lease ran out.
		case f.Effect == fault.Suspend:
			return CauseSuspended
		case f.Effect == fault.Pause:
			found = CausePaused
		}
	}
	return found
}

// grantedBy reports whether the client that made the write w was granted the lock after w and before
// the given time. The write alone does not make its client the holder, because it may only have put
// the client in the queue of waiters.
func grantedBy(h history.Events, w sim.Write, at time.Duration) bool {
	return slices.ContainsFunc(h, func(e history.Event) bool {
		isGrant := e.Op == history.OpAcquire && e.Phase == history.OK
		ofWriter := e.Client == w.Client && e.Lock == w.Key
		between := w.At <= e.Time() && e.Time() < at
		return isGrant && ofWriter && between
	})
}

// isRelease reports whether the write w is certainly part of the release of an exclusive lease.
// When w was sent, its client must have had such a release in progress. The client must also have
// had no acquire of the same lock in progress, because w could belong to that acquire.
func isRelease(h history.Events, w sim.Write) bool {
	// Replay the client's events up to the time at which w was sent.
	release := false // whether a writer's release is in progress
	acquires := 0    // the number of acquires in progress
	for i := range h {
		switch e := &h[i]; {
		case e.At > int64(w.Sent) || e.Client != w.Client:
		case e.Op == history.OpCrash:
			release = false
			acquires = 0
		case e.Lock != w.Key || e.At == int64(w.Sent) && e.Phase != history.Invoke:
			// Skip the events of other locks. Also skip the return of a call at the very instant at which
			// w was sent. That call may have sent w, so it must still count as in progress.
		case e.Op == history.OpRelease:
			release = e.Phase == history.Invoke && e.Mode == history.Exclusive
		case e.Op == history.OpAcquire && e.Phase == history.Invoke:
			acquires++
		case e.Op == history.OpAcquire:
			acquires--
		}
	}
	// w.Late means that the call that sent w had given up or crashed by the time the store applied w.
	// Such a write does not count as part of a release.
	return release && acquires == 0 && !w.Late
}

// describeOverwrite returns the cause for w, a removal or an unconditional write that destroyed the
// holder's record. The parameters "holder" and "second" are the client numbers of the holder and of
// the next holder.
func describeOverwrite(w sim.Write, holder, second int) string {
	who := "a third client"
	switch w.Client {
	case holder:
		who = "the holder itself"
	case second:
		who = "the next holder"
	}
	if w.Late {
		who = "a late write of " + who
	}
	if w.Kind == sim.Removal {
		return who + " removed the record of the holder"
	}
	return who + " wrote over the record of the holder, without a condition"
}

// lastWrite returns the index of the client's last write to the given key between the two given
// times, or -1 if there is none. The times are inclusive and in nanoseconds, and refer to when the
// store applied a write.
func lastWrite(writes []sim.Write, key string, client int, from, to int64) int {
	for i, w := range slices.Backward(writes) {
		between := from <= int64(w.At) && int64(w.At) <= to
		if between && w.Key == key && w.Client == client {
			return i
		}
	}
	return -1
}

// invokeOf returns the time, in nanoseconds, at which an acquire began. i is the index of the event
// that ended the acquire.
func invokeOf(h history.Events, i int) int64 {
	for j := i; j >= 0; j-- {
		if h[j].Process == h[i].Process && h[j].Op == history.OpAcquire && h[j].Phase == history.Invoke {
			return h[j].At
		}
	}
	return h[i].At
}
