package liveness

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var terminationRules = []timeline.Rule{
	{Property: verdict.CallReturns, Check: callReturns},
	{Property: verdict.CallReturns, Check: callSucceeds},
	{Property: verdict.CallReturns, Check: ReplicaSucceeds},
	{Property: verdict.CallReturns, Check: requestsEnd},
}

// callReturns checks that a call returns once the faults have healed, unless it waits for the lock.
func callReturns(p *timeline.Pass) {
	for _, k := range p.Calls {
		open := index.Span{From: k.From, To: min(k.To, p.End)}
		if k.Waits() {
			open.From = k.Canceled
		}
		if open.From == index.Never {
			continue
		}
		if late, ok := p.Overdue(k.Client, open, p.CallLimit); ok {
			s := verdict.Symptom{Kind: verdict.CallHangs, Note: k.Name() + " never returns", Lock: k.Lock, Client: k.Client, At: late.To}
			p.Report(s, []int{k.Began}, "has been in its %s for %s, with no fault active", k.Name(), late.Text())
		}
	}
}

// callSucceeds checks that no call fails unless a fault explains it. A lock may limit a wait if it then says that
// it is held, but a limit is of no use unless it lets the lock ask again.
func callSucceeds(p *timeline.Pass) {
	for _, k := range p.Calls {
		if !k.Returned() || k.Canceled != index.Never || p.Exempts(disturbed(p, k), index.ExemptDisturbed) {
			continue
		}
		s := verdict.Symptom{Lock: k.Lock, Client: k.Client, At: k.To}
		switch {
		case k.Waits() && k.Refused() && k.To-k.From < limits.ShortestWait(p.PollEvery):
			s.Kind, s.Note = verdict.NoWait, "gives up at once"
			p.Report(s, []int{k.Ended}, "was refused by a blocking acquire after only %s", index.Text(k.To-k.From))
		case !k.Failed():
			p.Tally.Count(index.NotExempt)
		case p.Exempts(onEndedLease(p, k), index.ExemptMayHaveExpired):
		case p.Exempts(afterLongStall(p, k.To) || p.Stalled(max(k.From, k.To-p.Period), k.To, limits.RequestHeadroom(p.RequestTimeout)), index.ExemptStalled):
		default:
			s.Kind, s.Note = verdict.CallFails, k.Name()+" fails"
			p.Report(s, []int{k.Ended}, "got an error from its %s, which no fault explains%s", k.Name(), index.DetailSuffix(k.Result.Detail))
		}
	}
}

// disturbed reports whether a fault may explain an error of k. After any fault a client may need time to reconnect. A
// later grant shows that it has, so a call on that lease has an excuse only if a fault reaches into its hold.
func disturbed(p *timeline.Pass, k *index.Call) bool {
	since := time.Duration(0)
	if g := p.Index.ByGrant[k.Grant]; g != nil {
		since = g.Acquire.From
	}
	return slices.ContainsFunc(p.Faults, func(f timeline.Fault) bool { return p.WithRecovery(f).Overlaps(since, k.To) })
}

// afterLongStall reports whether the host has stalled before a time, for long enough to end a session.
func afterLongStall(p *timeline.Pass, at time.Duration) bool {
	return slices.ContainsFunc(p.LongStalls(), func(s index.Span) bool { return s.From <= at })
}

// onEndedLease reports whether k is a call on a lease that may have ended, and so may say that it has. If the
// lease should not have ended, the rules of package safety say so.
func onEndedLease(p *timeline.Pass, k *index.Call) bool {
	return slices.ContainsFunc(p.HoldsOf(k.Lock), func(h *index.Hold) bool {
		if h.Grant.ID != k.Grant {
			return false
		}
		_, lost := p.LostAt(h)
		ended := lost || h.Known < k.From || p.Takeover(h, h.From, k.From) != nil
		return ended || p.UnavoidableExpiry(h) <= k.To || p.SharedWithThread(h)
	})
}

// ReplicaSucceeds checks that no replica exits with an error before the first fault. A program that does so
// whenever the lock is held may, unless it has worked.
func ReplicaSucceeds(p *timeline.Pass) {
	worked := map[int]bool{} // since its start, by client
	for i, e := range p.Index.Events {
		at := e.Time()
		switch {
		case e.Op == history.OpStart, e.Op == history.OpWork, e.Op == history.OpTask:
			worked[e.Client] = e.Op != history.OpStart
		case e.Op == history.OpExit && e.Phase == history.Info: // it was killed, which is a fault
			return
		case e.Op != history.OpExit || len(p.Faults) > 0 && p.Faults[0].From <= at:
		case e.Phase == history.OK:
			p.Tally.Count(index.NotExempt)
		case p.Exempts(p.Profile.Work.FailsIfHeld && !worked[e.Client], index.ExemptMayBeHeld):
		case p.Exempts(afterLongStall(p, at) || p.Stalled(at-p.Period, at, limits.LongStall(p.TTL)), index.ExemptStalled):
		default:
			s := verdict.Symptom{Kind: verdict.ReplicaFails, Note: "fails without a fault", Client: e.Client, At: at}
			p.Report(s, []int{p.LastEvent(e.Client, at, history.OpStart), p.LastEvent(e.Client, at, history.OpOutput), i},
				"failed, though nothing was disturbed%s", index.DetailSuffix(e.Detail))
		}
	}
}

// requestsEnd checks that a client stops sending requests for a lock that it has given up.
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

// idleSince returns when a client's last call on a lock returned. ok is false if it has made none by a time, or
// has one in progress, or has a grant that it has not released.
func idleSince(p *timeline.Pass, client int, lock string, at time.Duration) (since time.Duration, ok bool) {
	for _, k := range p.Calls {
		if k.Client == client && k.Lock == lock && k.From <= at {
			since, ok = max(since, k.To), true
		}
	}
	holds := func(h *index.Hold) bool { return h.Client == client && h.From <= at && at <= h.Grant.GivenUp() }
	return since, ok && since < at && !slices.ContainsFunc(p.HoldsOf(lock), holds)
}
