package advice

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// byClocks has the symptoms that a wrong clock can cause by itself.
var byClocks = kinds{verdict.TwoHolders, verdict.LateWork, verdict.LeaseLost, verdict.Overwrite, verdict.RanTwice, verdict.Overlap}

// ofAll has the advice that applies to every workload.
var ofAll = []piece{
	{nil, undeclared, "If the lock is meant to work this way, declare that."},
	{nil, serverClockJumped, "Let that clock be slewed and never stepped."},
	{nil, serverLostWrite, "Replicate synchronously, or use a store with consensus."},
	{nil, skewExceeded, "Keep the clocks of your hosts within that bound."},
	{byClocks, withinDeclaredSkew, "Allow for that much in the timing of a lease, or declare less."},
	{
		byClocks, onlyClocksWrong,
		"Time the lease with a monotonic clock or the server's. If it is meant to need synchronized clocks, declare a bound: " +
			"max_clock_skew in an adapter, or --max-clock-skew for a program.",
	},
	{
		kinds{verdict.Stuck, verdict.TaskLost, verdict.TakesNoTasks}, halfOpen,
		"Set a read timeout or TCP keepalive. If there is a timeout that is longer than this wait, shorten it for the test.",
	},
}

// The remedies that libraries and leaders share.
const (
	ownID        = "Give each lease an ID of its own, and let the release compare that."
	compareID    = "A release must compare, in the request that frees the lock, an ID that no other lease has."
	takeAtOnce   = "Take the lock, or replace a stale one, in one atomic request that fails if another client was quicker."
	fromRequest  = "Count a lease from when its request was sent, and check it before using it."
	errorIsNot   = "Only a reply that names this lease is a grant."
	mustExpire   = "Let the lock expire, or give an operator a way to free it."
	finishInTime = "Finish well within the lease, counted from before it was asked for, or use fencing tokens."
	fencingToken = "If that is unsafe, check fencing tokens at the protected resource."
)

// revision matches a reply of a store whose conditional writes compare revisions.
var revision = regexp.MustCompile(`\b(revision|version|ETag) \w`)

// fitted returns the remedy in the terms of the store. Some stores can make a deletion depend only on a revision, and
// a file system on nothing.
func (x *scene) fitted(remedy string) string {
	switch {
	case remedy != ownID && remedy != compareID:
	case slices.ContainsFunc(x.run.Requests, func(q wire.Request) bool { return q.File }):
		return "Removing a file has no condition, so a holder whose lease may have ended must leave it."
	case slices.ContainsFunc(x.run.Requests, func(q wire.Request) bool { return revision.MatchString(q.Reply) }):
		return "Free the lock only if it still has the revision of this lease's own last write."
	}
	return remedy
}

// undeclared relies on the checker, which has checked the run again with the declaration.
func undeclared(x *scene) Cause {
	if x.run.Params.HasReplicas() {
		return sayIf(x.Declare.Lease != "", "This is no violation with --lease %s.", x.Declare.Lease)
	}
	var inAdapter, inGo []string
	if x.Declare.Lease != "" {
		inAdapter, inGo = append(inAdapter, fmt.Sprintf("lease to %q", x.Declare.Lease)), append(inGo, "Lease")
	}
	if x.Declare.SharedByThreads {
		inAdapter, inGo = append(inAdapter, "shared_by_threads to true"), append(inGo, "SharedByThreads")
	}
	return sayIf(inGo != nil && (x.Declare.Lease != history.Renewed || x.profile.Renewed),
		"This is no violation if the adapter sets %s (in locktest, the subject's %s).",
		strings.Join(inAdapter, " and "), strings.Join(inGo, " and "))
}

func serverClockJumped(x *scene) Cause {
	return sayIf(x.Lacks != "" && x.hasFault(fault.StoreClock), "The server's clock jumped, and no lease that it times can survive that.")
}

func serverLostWrite(x *scene) Cause {
	return sayIf(x.Lacks != "" && x.hasFault(fault.LostWrite), "The server lost a write that it had confirmed.")
}

func skewExceeded(x *scene) Cause {
	return sayIf(x.Lacks == verdict.LacksSkewTolerance, "The clocks differed by more than the declared %s.", x.run.Params.Contract.MaxClockSkew)
}

func withinDeclaredSkew(x *scene) Cause {
	bound := x.run.Params.Contract.MaxClockSkew
	return sayIf(bound > 0 && onlyClocksWrong(x).Advice != "", "Nothing was wrong but a clock, and that by no more than the declared %s.", bound)
}

// onlyClocksWrong disregards a delay that is too short to cost a lease, with which a probe may order requests.
func onlyClocksWrong(x *scene) Cause {
	skews := func(f span) bool { return f.Fault.Impact() == fault.Skews }
	other := func(f span) bool { return !skews(f) && (f.Fault.Impact() != fault.Delays || f.to-f.from > x.ttl/4) }
	killed := slices.ContainsFunc(x.events, isKill)
	wrong, ok := last(x.faults, skews)
	return sayIf(ok && !killed && !slices.ContainsFunc(x.faults, other), "Nothing was wrong but the clock of c%d.", wrong.Client).
		because(lapses(x).clause)
}

func isKill(e history.Event) bool {
	return e.Op == history.OpCrash || e.Op == history.OpExit && e.Phase == history.Info
}

func halfOpen(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.is(fault.HalfOpen) })
	silent := ok && x.run.Params.HasReplicas() && !x.profile.Permanent &&
		!x.did(f.Client, history.OpRequest, f.from+x.ttl, x.At) && !x.did(f.Client, history.OpExit, f.from, x.At)
	return sayIf(silent, "c%d has not noticed that its connection is gone.", f.Client)
}
