package random

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// Some causes, as Result.Cause has them.
const (
	CauseNoWrite      = "a client was granted the lock without a write to its record"
	CauseEarlyGrant   = "the next holder took the record of the holder before its ttl had passed"
	CauseOverstayed   = "the holder still relied on a lease that it had not renewed for a ttl"
	CausePaused       = "the holder was paused when its lease ran out, and still relied on it"
	CauseSuspended    = "the holder was suspended when its lease ran out, and still relied on it"
	CauseOverwritten  = "the next holder wrote over the record of the holder, without a condition"
	CauseLateRemoval  = "a late write of a third client removed the record of the holder"
	CauseStoreExpired = "the store expired the record of the holder"
	CauseOldRelease   = "the release of an earlier holder freed the lock of the holder"
)

// cause returns how a second client got the lock while the first still held it.
// writes are the writes that the store applied. It returns "" for other violations, and if the writes
// allow more than one explanation.
//
//	holder   ── writes its record ── holds ───────────────────────
//	anybody               └── the next write to the record: the cause
//	next                              └── writes its record ── holds
func cause(r *executor.Result, writes []sim.Write) string {
	p := r.Violated()
	// A store that breaks its contract changes records without a write.
	traceable := len(writes) > 0 && !r.Params.StoreContractBroken && r.Params.Promises.Holders <= 1
	if !traceable || p == nil || p.Name != verdict.MutualExclusion {
		return ""
	}
	grants := slices.DeleteFunc(slices.Clone(p.Events), func(i int) bool { return r.History[i].Op != history.OpAcquire })
	if len(grants) < 2 {
		return ""
	}
	first, second := grants[0], grants[len(grants)-1]
	if r.History[second].At != p.At || r.History[first].Client == r.History[second].Client {
		return "" // a hold was resumed, or the writes of the two cannot be told apart
	}
	if end := slices.IndexFunc(writes, func(w sim.Write) bool { return int64(w.At) > p.At }); end >= 0 {
		writes = writes[:end]
	}
	var wrote []int
	for _, grant := range []int{first, second} {
		e, invoked := &r.History[grant], invokeOf(r.History, grant)
		if !slices.ContainsFunc(writes, func(w sim.Write) bool { return w.Client == e.Client && int64(w.At) >= invoked }) {
			return CauseNoWrite
		}
		wrote = append(wrote, lastWrite(writes, p.Lock, e.Client, invoked, e.At))
	}
	// The client that wrote first is the holder, even if its reply came second.
	held, took := slices.Min(wrote), slices.Max(wrote)
	if held < 0 {
		return ""
	}
	return causeAfter(r, writes[held:], writes[took])
}

// causeAfter follows the record from writes[0], with which the holder acquired the lock, to took, with
// which the next holder did.
//
// Records are opaque: a conditional write may end a lease, or only add a waiter. So a write is
// blamed only if no other client has changed the record since the holder wrote it.
func causeAfter(r *executor.Result, writes []sim.Write, took sim.Write) string {
	holder, key := writes[0].Client, writes[0].Key
	lease := history.LeasePromises(r.Scenario.Settings(holder).TTL, r.Scenario.MaxClockDriftPPM).ShortestLease
	end := writes[0].Sent + lease
	var others []sim.Write // conditional writes of other clients
	found := ""
	for i, w := range writes {
		switch {
		case w.Client == holder && w.Kind != sim.Removal:
			if w.Sent < writes[0].Sent && w.Kind == sim.Conditional {
				return "" // it may be an earlier release
			}
			end = max(end, w.Sent+lease) // a heartbeat may have a separate key
		case w.Key != key:
		case w.Client == fault.Store && w.At >= end:
			return CauseStoreExpired
		case w.Client != fault.Store && w.Kind != sim.Conditional:
			if len(others) > 0 {
				return found
			}
			if w.Client != holder && releasing(r.History, w) {
				return CauseOldRelease
			}
			return describeOverwrite(w, holder, took.Client)
		case w != took:
			others, found = append(others, w), ""
		case w.At >= end:
			return overstayed(r, holder, end)
		case !slices.ContainsFunc(others, func(o sim.Write) bool { return o.Client != took.Client }): // it may have queued first
			others, found = append(others, w), CauseEarlyGrant
		case len(others) == 1 && others[0] == writes[i-1]:
			if releasing(r.History, others[0]) && grantedBy(r.History, writes[0], others[0].At) {
				found = CauseOldRelease
			}
		}
	}
	return found
}

// overstayed returns the cause for a holder whose lease ran out at end.
func overstayed(r *executor.Result, holder int, end time.Duration) string {
	found := CauseOverstayed
	for _, x := range r.Firings {
		switch f := x.Fault; {
		case f.Target != holder || x.At > end || x.Until < end:
		case f.Effect == fault.Suspend:
			return CauseSuspended
		case f.Effect == fault.Pause:
			found = CausePaused
		}
	}
	return found
}

// grantedBy reports whether w's client was granted the lock between w and at. Before that, a release
// may legitimately hand it the lock from a queue.
func grantedBy(h history.Events, w sim.Write, at time.Duration) bool {
	return slices.ContainsFunc(h, func(e history.Event) bool {
		isGrant := e.Op == history.OpAcquire && e.Phase == history.OK
		ofWriter := e.Client == w.Client && e.Lock == w.Key
		between := w.At <= e.Time() && e.Time() < at
		return isGrant && ofWriter && between
	})
}

// releasing reports whether w was sent while its client was releasing the exclusive lock, and not
// also acquiring it.
func releasing(h history.Events, w sim.Write) bool {
	release, acquires := false, 0
	for i := range h {
		switch e := &h[i]; {
		case e.At > int64(w.Sent) || e.Client != w.Client:
		case e.Op == history.OpCrash:
			release, acquires = false, 0
		case e.Lock != w.Key || e.At == int64(w.Sent) && e.Phase != history.Invoke:
		case e.Op == history.OpRelease:
			release = e.Phase == history.Invoke && e.Mode == history.Exclusive
		case e.Op == history.OpAcquire && e.Phase == history.Invoke:
			acquires++
		case e.Op == history.OpAcquire:
			acquires--
		}
	}
	return release && acquires == 0 && !w.Late
}

// describeOverwrite describes a removal or an unconditional write that ended the holder's record before the
// second client acquired the lock.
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

// lastWrite returns the last write of a client to key from one time to another, or -1.
func lastWrite(writes []sim.Write, key string, client int, from, to int64) int {
	for i, w := range slices.Backward(writes) {
		between := from <= int64(w.At) && int64(w.At) <= to
		if between && w.Key == key && w.Client == client {
			return i
		}
	}
	return -1
}

// invokeOf returns the time at which the acquire that ended with event i was invoked.
func invokeOf(h history.Events, i int) int64 {
	for j := i; j >= 0; j-- {
		if h[j].Process == h[i].Process && h[j].Op == history.OpAcquire && h[j].Phase == history.Invoke {
			return h[j].At
		}
	}
	return h[i].At
}
