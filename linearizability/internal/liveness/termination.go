package liveness

// This file has rule 5, termination. Calls must return, calls and replicas may fail only for a
// reason, and a client must stop sending requests for a lock that it no longer wants.

import (
	"slices"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/worklog"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var terminationRules = []timeline.Rule{
	{Property: verdict.Termination, Check: subjectYields},
	{Property: verdict.Termination, Check: callReturns, StallProne: true},
	{Property: verdict.Termination, Check: callSucceeds, StallProne: true},
	{Property: verdict.Termination, Check: ReplicaSucceeds},
	{Property: verdict.Termination, Check: requestsEnd},
}

// subjectYields checks that the subject has not brought the simulator to a halt.
func subjectYields(p *timeline.Pass) {
	if p.Hung != "" {
		p.Symptoms = append(p.Symptoms, verdict.Symptom{
			Kind: verdict.CallHangs, Note: "never returns", At: p.End,
			Detail: "a call of the subject got stuck at " + p.End.String() + ": it loops forever or blocks outside of its Runtime and Store, " + p.Hung,
		})
	}
}

// callReturns checks that each call returns within the time limit p.CallLimit. If there were faults,
// that time counts from when they have healed. A reentry must also not wait for the end of its
// caller's lease.
func callReturns(p *timeline.Pass) {
	if !p.Complete {
		return
	}
	for _, k := range p.Calls {
		open := index.Span{From: k.From, To: k.Finished}
		if k.Waits() {
			// A blocking acquire may wait indefinitely, so its time counts only from its cancellation.
			open.From = k.Canceled
		}
		if open.From == index.Never {
			continue
		}
		if k.Op != history.OpReenter && open.To-open.From < p.CallLimit(limits.NoFault) {
			p.Tally.Count(index.NotExempt) // no fault makes the limit shorter
			continue
		}
		s := verdict.Symptom{Kind: verdict.CallHangs, Lock: k.Lock, Client: k.Client}
		if late, ok := p.Overdue(k.Client, open, p.CallLimit); ok {
			s.Note = k.Name() + " never returns"
			s.At = late.To
			p.Report(s, []int{k.Began}, "has been in its %s for %s, which no fault explains", k.Name(), late.Text())
		} else if end, ok := waitsForOwnLease(p, k); ok {
			s.Note = k.Name() + " waits for its own lease"
			s.At = end
			p.Report(s, []int{k.Began, k.Ended}, "was kept in its %s for %s, until its own lease had ended",
				k.Name(), index.Text(k.Finished-k.From))
		}
	}
}

// waitsForOwnLease reports whether k is a reentry that hung for as long as its caller's lease lasted.
// If so, it also returns the earliest time at which that lease may have ended.
//
// Such a call returns well within p.CallLimit, but only because the lease expires. For example, the
// lock does not recognize c0 as its holder, and lets the reentry of c0 wait like any other acquire.
// The reentry succeeds once the lease of c0 has expired, and c0 does not know that c1 could have held
// the lock in between.
func waitsForOwnLease(p *timeline.Pass, k *index.Call) (end time.Duration, ok bool) {
	// The phase Info means that the lock does not offer this kind of reentry. That answer is allowed
	// to be slow.
	if k.Op != history.OpReenter || k.Phase() == history.Info || disturbed(p, k) {
		return 0, false
	}
	for _, h := range p.HoldsOf(k.Lock) {
		if h.Grant.ID != k.Grant || h.From > k.From || p.SharedWithThread(h) {
			continue
		}
		end = h.Known
		if !p.Profile.Renewed {
			end = min(end, p.LeaseStart(h)+p.ShortestLease)
		}
		// Count only the part of the call in which the lease was valid. A reentry that comes too late is
		// an ordinary acquire, and may have to wait for the next holder.
		stillOpen := end <= min(k.Finished, k.Canceled)
		if stillOpen && p.Exceeds(k.From, end, limits.SlowReentry(p.ShortestLease), p.ServerStalls...) {
			return end, true
		}
	}
	return 0, false
}

// callSucceeds checks that no call returns an error, unless a fault, a stall, a missing reply, a
// cancellation or the end of the caller's lease explains the error. It also checks that a blocking
// acquire does not give up at once when the lock is held.
func callSucceeds(p *timeline.Pass) {
	if !p.Complete {
		return
	}
	// After a timeout, a client may fail at once until it has reconnected, or its circuit breaker has closed.
	timedOut := map[int]bool{} // by client: whether a stall may have timed out a call, and all have failed since
	for _, k := range p.Calls {
		timedOut[k.Client] = k.Failed() && (timedOut[k.Client] || mayHaveTimedOut(p, k))
		givenUp := k.Canceled != index.Never || k.GiveUpEvent >= 0
		if !k.Returned() || givenUp || p.Exempts(disturbed(p, k), index.ExemptDisturbed) {
			continue
		}
		s := verdict.Symptom{Lock: k.Lock, Client: k.Client, At: k.To}
		switch {
		case k.Waits() && k.Refused() && k.To-k.From < limits.ShortestWait(p.PollEvery) && !mayBeHurried(p, k):
			// A blocking acquire may give up and report that the lock is held, but it must wait
			// first.
			s.Kind = verdict.NoWait
			s.Note = "gives up at once"
			p.Report(s, []int{k.Ended}, "was refused by a blocking acquire after only %s", index.Text(k.To-k.From))
		case !k.Failed():
			p.Tally.Count(index.NotExempt)
		case p.Exempts(p.TimedOutUnanswered(k), index.ExemptUnknownOutcome):
		case p.Exempts(onEndedLease(p, k), index.ExemptMayHaveExpired):
		case p.Exempts(stallExplainsError(p, k, timedOut[k.Client]), index.ExemptStalled):
		case p.Exempts(loadExplainsError(p, k), index.ExemptDisturbed):
		default:
			s.Kind = verdict.CallFails
			s.Note = k.Name() + " fails"
			p.Report(s, []int{k.Ended},
				"got an error from its %s, which no fault explains%s", k.Name(), index.DetailSuffix(k.Result.Detail))
		}
	}
}

// mayBeHurried reports whether the blocking acquire k may have had a very short wait limit. A random
// run draws its limits, and does not record their lengths.
func mayBeHurried(p *timeline.Pass, k *index.Call) bool {
	return !p.IsProbe() && p.Index.Events[k.Began].HasLimit
}

// loadExplainsError reports whether the many clients of a random run may have caused the error of the
// call k. They may keep the server so busy that a request times out. And a try, which must not wait,
// may give up after it has lost several races. Neither makes the server reject a request.
func loadExplainsError(p *timeline.Pass, k *index.Call) bool {
	if p.IsProbe() || k.Result.Refused || timeline.ReadError(k.Result.Detail) == timeline.ServerError {
		return false
	}
	return k.To-k.From > limits.RequestHeadroom(p.RequestTimeout) || k.Try && hasCompetitor(p, k, k.From)
}

// disturbed reports whether a fault may explain an error of the call k. Even a fault that ended long
// before k may do so. For example, a fault breaks c0's connection, and c0 notices only at its next
// call. There is no known limit on how long c0 then needs to reconnect. A hindrance breaks no
// connection, so it counts only if it was recent.
func disturbed(p *timeline.Pass, k *index.Call) bool {
	since := time.Duration(0)
	if g := p.Index.ByGrant[k.Grant]; g != nil && !mayMeetBrokenConnection(p, k) {
		// k is a call on a grant, such as a release. The client's connection worked when it got that
		// grant, so ignore the faults that were over before the grant's acquire began.
		since = g.Acquire.From
	}
	return p.FaultDuring(since, k.To) || p.Hindered(k.Client, max(since, k.From-limits.TakeoverWindow(p.Expiry)), k.To)
}

// mayMeetBrokenConnection reports whether the call k has no definite answer, and an earlier fault may have
// broken connections of its client. A client with a pool can get a grant through one connection, and
// much later pick another that it has not used since the fault.
func mayMeetBrokenConnection(p *timeline.Pass, k *index.Call) bool {
	answered := k.Result.Phase != history.Info || timeline.ReadError(k.Result.Detail) == timeline.ServerError
	type key struct{ client int }
	return !answered && k.To > timeline.Remember(p.Facts, key{k.Client}, func() time.Duration {
		for _, f := range p.FaultsHitting(k.Client) {
			if f.Impact() == fault.Cuts || f.OfServer() {
				return f.From
			}
		}
		return index.Never
	})
}

// stallExplainsError reports whether a stall may have caused the error of the call k, by making a
// request time out (timedOut), or by ending the caller's lease or session.
func stallExplainsError(p *timeline.Pass, k *index.Call, timedOut bool) bool {
	kind := timeline.ReadError(k.Result.Detail)
	if k.Result.Refused {
		return false
	}
	if g := p.Index.ByGrant[k.Grant]; g != nil && p.MayExpireInStall(p.LeaseStart(g.LastHold()), p.ShortestLease, k.To) {
		return true
	}
	if kind == timeline.ServerError {
		// A stall as long as a lease can make the call retry, and the server may then reject the retry
		// because of the first attempt. Count only recorded stalls (Since removes the supposed ones). A
		// call that ends in a deadlock is slow even on an idle host, so a supposed stall would always
		// fit.
		return k.To-k.From-p.Since(k.To).Running(k.From, k.To) >= p.ShortestLease
	}
	// Once a stall has ended a client's session with the server, any later call of that client may
	// fail. Not every session shows in the profile, so the error itself may be the only sign of one.
	hasSession := p.Profile.Session || kind == timeline.TimeoutError
	return timedOut || hasSession && p.StalledLong(sessionExposedFrom(p, k), k.To)
}

// sessionExposedFrom returns the time from which a stall can have ended the session that the call k uses.
// In a random run, a grant shows that its client had a session, which much earlier stalls have not
// harmed. Otherwise one stall would explain all errors in the rest of a long run.
func sessionExposedFrom(p *timeline.Pass, k *index.Call) (from time.Duration) {
	if p.IsProbe() {
		return 0
	}
	if g := p.Index.ByGrant[k.Grant]; g != nil {
		return g.Acquire.From - p.Expiry
	}
	for _, h := range p.HoldsOf(k.Lock) {
		if h.Client == k.Client && h.From <= k.From {
			from = max(from, h.Acquire.From-p.Expiry)
		}
	}
	return from
}

// mayHaveTimedOut reports whether stalls during the call k may have made one of its requests time
// out. It looks only at the last p.Period (at least one ttl) of the call. A timeout before that
// would have made the call fail sooner.
func mayHaveTimedOut(p *timeline.Pass, k *index.Call) bool {
	return p.Stalled(max(k.From, k.To-p.Period), k.To, limits.RequestHeadroom(p.RequestTimeout))
}

// onEndedLease reports whether k is a call on a lease that may have ended. An error is then the
// right answer. Whether the lease should have ended is for package safety to check.
func onEndedLease(p *timeline.Pass, k *index.Call) bool {
	g := p.Index.ByGrant[k.Grant]
	return g != nil && slices.ContainsFunc(g.Holds, func(h *index.Hold) bool {
		// The lease has ended if the lock reported it lost. It has also ended if, before k began,
		// the client knew that its hold was over, or another client took the lock over.
		_, lost := p.LostAt(h)
		ended := lost || h.Known < k.From || p.Takeover(h, h.From, k.From) != nil
		// The lease may also have expired through no fault of the lock. And some locks belong to a
		// whole client instead of one thread, so that another thread's release may have ended h.
		return ended || p.UnavoidableExpiry(h) <= k.To || p.SharedWithThread(h)
	})
}

// ReplicaSucceeds checks that no replica exits with an error before the first fault. An exit is
// exempt if a stall may explain it, or if the application may have exited because the lock was
// held.
func ReplicaSucceeds(p *timeline.Pass) {
	worked := map[int]bool{} // by client: whether its current process has worked
	for i, e := range p.Index.Events {
		at := e.Time()
		switch {
		case e.Op == history.OpStart, e.Op == history.OpWork, e.Op == history.OpTask:
			worked[e.Client] = e.Op != history.OpStart
		case e.Op == history.OpFault, e.Op == history.OpExit && e.Phase == history.Info, len(p.Faults) > 0 && p.Faults[0].From <= at:
			// This is the first sign of a fault. No one of the three is enough: p.Faults lacks the crashes of
			// replicas, and a pause may be only in the header.
			return
		case e.Op != history.OpExit:
		case e.Phase == history.OK:
			p.Tally.Count(index.NotExempt)
		case p.Exempts(!worked[e.Client] && mayReportHeldLock(p, &e), index.ExemptMayBeHeld):
			// A process that has worked did get the lock, so a held lock does not explain its exit.
		case p.Exempts(stallExplainsExit(p, i, worked[e.Client]), index.ExemptStalled):
		default:
			s := verdict.Symptom{Kind: verdict.ReplicaFails, Note: "fails without a fault", Client: e.Client, At: at}
			p.Report(s, []int{p.LastEvent(e.Client, at, history.OpStart), p.LastEvent(e.Client, at, history.OpOutput), i},
				"failed, though nothing was disturbed%s", index.DetailSuffix(e.Detail))
		}
	}
}

// mayReportHeldLock reports whether a replica may have exited with an error because the lock was held,
// as some applications do. Such an application can still fail for another reason. For example, c0 and
// c1 start together and race to create a table, and c1 fails with a duplicate key.
func mayReportHeldLock(p *timeline.Pass, exit *history.Event) bool {
	w := p.Profile.Work
	if exit.Held && (w.FailsIfHeld || w.Tasks.Finite()) { // a lock that is a row reports a duplicate key too
		return true
	}
	return w.FailsIfHeld && !exit.Refused && (isQueue(p) || timeline.ReadError(exit.Detail) != timeline.ServerError)
}

// isQueue reports whether the history is one of tasks that have no end. Its replicas share no lock.
func isQueue(p *timeline.Pass) bool {
	return p.Kind == history.KindTasks && !p.Profile.Work.Tasks.Finite()
}

// stallExplainsExit reports whether a stall may have made a replica's process exit with an error, by
// making something time out, or by ending or endangering a lease. The exit parameter is the position of
// the event, and the last argument says whether the process has worked.
func stallExplainsExit(p *timeline.Pass, exit int, worked bool) bool {
	e := &p.Index.Events[exit]
	kind := timeline.ReadError(e.Detail)
	start := max(0, p.LastEvent(e.Client, e.Time(), history.OpStart))
	started := p.Index.Events[start].Time()
	// If a stall may have ended the lease of any replica, two replicas may have done the same work.
	// Either of them may then fail with any error.
	if followsLapse(p, started, e.Time()) {
		return true
	}
	if kind == timeline.ServerError {
		return false
	}
	timedOut := e.TimedOut || kind == timeline.TimeoutError
	for _, o := range p.Index.Events[start:exit] {
		// The Detail of the exit has only one line of output, so look for a timeout in recent lines
		// too.
		recent := o.Client == e.Client && e.Time()-o.Time() <= p.Period
		says := recent && o.Op == history.OpOutput && timeline.ReadError(o.Detail) == timeline.TimeoutError
		// If this process has not worked but another has, this one was waiting for the lock. Its wait
		// may have timed out because a stall made the holder slow.
		waited := !worked && (o.Op == history.OpWork || p.Profile.Work.Tasks.Finite())
		timedOut = timedOut || says || waited
	}
	if timedOut && p.Stalled(started, e.Time(), limits.LongStall(p.TTL)) {
		return true
	}
	// A careful leader exits well before its lease ends if it cannot renew. Its lease may be a
	// session that the history does not show. So any long stall since it got the lock may explain the
	// exit. For a job, which takes the lock once and then exits, require some sign of a lease,
	// because many jobs have none.
	mayGiveUp := worked && (!p.Profile.Work.Job || p.ReplicasHaveLease())
	if mayGiveUp && p.MayExpireInStall(p.FirstKnownLease(e.Client, e.Time()), limits.LongStall(p.TTL), e.Time()) {
		return true
	}
	// A process may also have taken a lease, and have lost it in a stall, before its first work.
	return p.ReplicasHaveLease() && p.ReplicaMayLapse(e.Client, e.Time())
}

// followsLapse reports whether a stall may have let the lease of any replica run out by the time
// "to". It considers the processes that had worked, and that ran at some time in [from, to].
//
// The contract must have a lease that expires. Unlike ReplicasHaveLease, followsLapse does not take
// regular requests for renewals, because a job without a lease may send them as part of its work.
func followsLapse(p *timeline.Pass, from, to time.Duration) bool {
	return p.Contract.Lease.Expires() && !isQueue(p) && slices.ContainsFunc(worklog.Tasks(p.Index.Events).Processes, func(o *worklog.Process) bool {
		until := min(to, o.To)
		worked := p.FirstKnownLease(o.Client, until) != index.Never
		return max(from, o.From) <= until && worked && p.ReplicaMayLapse(o.Client, until)
	})
}

// requestsEnd checks that a client stops sending requests for a lock within p.Silence after it has
// given up the lock and the faults have healed. The typical bug is a renewal loop that never stops.
func requestsEnd(p *timeline.Pass) {
	for i, q := range p.Index.Events {
		if q.Op != history.OpRequest || q.Lock == "" {
			continue
		}
		at := q.Time()
		idle, isIdle := idleSince(p, q.Client, q.Lock, at)
		if !isIdle {
			continue
		}
		if _, healed := p.FaultScope(q.Client, at); p.Exceeds(max(idle, healed), at, p.Silence) {
			s := verdict.Symptom{Kind: verdict.RequestsContinue, Note: "still sending", Lock: q.Lock, Client: q.Client, At: at}
			p.Report(s, []int{p.LastEvent(q.Client, idle, history.OpAcquire, history.OpRelease), i},
				"still sends requests for the lock %s after its last call returned", index.Text(at-idle))
		}
	}
}

// idleSince reports whether a client is done with a lock at the given time: it has made calls on the
// lock, all of them have returned, and it has given up every grant. If so, idleSince also returns
// the time at which the last of those calls returned.
func idleSince(p *timeline.Pass, client int, lock string, at time.Duration) (since time.Duration, ok bool) {
	own := usesOfLocks(p)[user{client, lock}]
	n := sort.Search(len(own), func(i int) bool { return own[i].From > at })
	if n == 0 {
		return 0, false
	}
	type key struct{ lock string }
	holds := timeline.Remember(p.Facts, key{lock}, func() intervals.Index[*index.Hold] {
		return intervals.New(p.HoldsOf(lock), func(h *index.Hold) (from, to time.Duration) { return h.From, h.Grant.GivenUp() })
	})
	since = own[n-1].To
	return since, since < at && !holds.Any(at, at, func(h *index.Hold) bool { return h.Client == client })
}

// A user is a client of one lock.
type user struct {
	client int
	lock   string
}

// usesOfLocks returns a span for each call of each user. It lasts until that call and all earlier ones had returned.
func usesOfLocks(p *timeline.Pass) map[user][]index.Span {
	type key struct{}
	return timeline.Remember(p.Facts, key{}, func() map[user][]index.Span {
		all, returned := map[user][]index.Span{}, map[user]time.Duration{}
		for _, k := range p.Calls {
			u := user{k.Client, k.Lock}
			returned[u] = max(returned[u], k.To)
			all[u] = append(all[u], index.Span{From: k.From, To: returned[u]})
		}
		return all
	})
}
