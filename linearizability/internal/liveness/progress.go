package liveness

// This file has rule 4, progress. A client that keeps asking for a free lock must get it, some
// replica of an application must work, and a release must free the lock and wake a waiter.

import (
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var progressRules = []timeline.Rule{
	{Property: verdict.Progress, Check: waiterGranted},
	{Property: verdict.Progress, Check: workResumes},
	{Property: verdict.Progress, Check: releaseFrees, StallProne: true},
	{Property: verdict.Progress, Check: waiterWakes},
	{Property: verdict.Progress, Check: shutdownFrees},
}

// waiterGranted checks that a client which keeps asking is granted a lock that nobody holds, once
// the faults have healed. A wait beyond the liveness timeout (p.LivenessTimeout) is a violation, unless
// the waiter was backing off. After a release or brief faults, a wait beyond the much shorter limit
// p.Unblock is a warning.
//
// The header of a random run may state a tighter limit for the time after its last fault; see
// statedBound.
func waiterGranted(p *timeline.Pass) {
	bound := statedBound(p.Timeline)
	if bound == 0 && !p.Complete {
		p.Skip("ttl or liveness bound not given")
		return
	}
	stuck := map[string]bool{}
	for _, d := range demands(p, bound) {
		switch lock := d.last.Lock; {
		case stuck[lock] && !p.IsProbe():
			// A long run has many demands for a lock that is stuck, and only the first is reported.
		case checkStuck(p, d, bound):
			stuck[lock] = true
		default:
			checkBlocked(p, d)
		}
	}
	if bound > 0 {
		permitsUsed(p, bound)
		p.Result = grantedAfterHealing(p, bound)
	}
}

// checkStuck reports a symptom, and returns true, if the demand d waited for a free lock for too long.
// The bound parameter is the result of statedBound.
func checkStuck(p *timeline.Pass, d *demand, bound time.Duration) bool {
	k := d.last
	if bound > 0 && d.To-d.From <= min(bound, p.LivenessTimeout(limits.NoFault)) {
		return false // most demands of a long run are too short to exceed any limit
	}
	// A stated bound may also be longer than the liveness timeout, for a lock that is known to be slow.
	timeout := func(scope limits.FaultScope) time.Duration { return max(p.LivenessTimeout(scope), bound) }
	// A wait counts only from the end of the last fault, and of the last hold of any client. So at
	// the end of the demand it may look short, although it was too long before that fault or hold.
	// Therefore also measure it just before each fault, and before other clients' grants.
	for _, at := range slices.Concat(p.TimesToCheck(d.Span), passedAt(p, d, bound)) {
		holders, free := holdersAt(p, k.Lock, at)
		if p.Exempts(holders >= p.Permits(), index.ExemptMayBeHeld) {
			continue
		}
		wait := index.Span{From: max(d.From, free), To: at}
		// While a semaphore has holders, permitsUsed applies the stated bound, with further allowances.
		late, tooLong := beyondBound(p, wait, bound)
		tooLong = tooLong && holders == 0
		note := index.DetailSuffix(d.lastError)
		if tooLong {
			note = ", limit " + index.Text(bound) + errorNote(p.Index.ByName[k.Lock])
		} else if p.Complete {
			late, tooLong = p.Overdue(k.Client, wait, timeout)
		}
		if !tooLong {
			continue
		}
		s := stuckDuring(p, k, late)
		events := []int{d.first.Began, k.Began, p.LastGrant(k.Lock, late.To)}
		// Only a probe records the waiter's requests, and lets a new client ask.
		if p.IsProbe() && s.Grade == verdict.GradeViolation {
			if scope, _ := p.FaultScope(k.Client, late.To); p.Running(backsOffUntil(p, k, late.From), late.To) <= timeout(scope) {
				p.Report(slowWaiter(k, late.To), events, "was backing off, and did not get the lock for %s, though nobody held it", late.Text())
				continue
			}
			newcomer, stuck := askedAnew(p, d, free, late)
			if !stuck {
				s.Kind, s.Note = verdict.StuckWaiter, "nobody holds it: still waiting"
			}
			if newcomer != nil && newcomer.Client != k.Client {
				events = append(events, newcomer.Began, newcomer.Ended)
				outcome := "got it"
				if stuck {
					outcome = "did not get it either"
				}
				note += fmt.Sprintf("; c%d asked anew, and %s", newcomer.Client, outcome)
			}
		}
		p.Report(s, events, "was not granted the lock within %s, though nobody held it%s", late.Text(), note)
		return true
	}
	return false
}

// askedAnew tells a stuck lock from a stuck waiter, given a demand d that was overdue during "late".
// The lock is stuck only if an acquire that began after the last hold, which ended at "free", could not
// get it either. That may be an acquire of d itself, but the grant of a later one outweighs it.
//
// newcomer is the acquire that decides the question, or nil if nobody asked anew.
func askedAnew(p *timeline.Pass, d *demand, free time.Duration, late index.Span) (newcomer *index.Call, stuck bool) {
	for _, k := range p.Index.ByName[d.last.Lock].Acquires {
		switch {
		case k.From < free || k.From > late.To || failedByItself(p, k):
		case k.Succeeded() && k.Client != d.last.Client && d.From <= k.From && k.To <= d.To && p.Running(k.From, k.To) <= p.Expiry:
			return k, false
		// An earlier refusal proves nothing, because the last holder's lease may not have expired yet.
		case k.Finished > late.From+p.Expiry && (mayRetry(k) || k.Finished-k.From > p.Release):
			newcomer = k
		}
	}
	return newcomer, newcomer != nil
}

// failedByItself reports whether a fault has hit the client of the acquire k, and k then ended with an error
// without asking the server. That happens on a connection that is gone, and shows nothing about the lock.
func failedByItself(p *timeline.Pass, k *index.Call) bool {
	scope, _ := p.FaultScope(k.Client, k.From)
	return scope == limits.ThisClient && mayRetry(k) && !p.Index.Events[k.Ended].Held && len(p.RequestsOf(k)) == 0
}

// slowWaiter returns the warning that the acquire k had left a free lock alone until the given time.
func slowWaiter(k *index.Call, at time.Duration) verdict.Symptom {
	return verdict.Symptom{
		Kind: verdict.SlowWaiter, Grade: verdict.GradeWarning, Note: "nobody held it: slow to notice",
		Lock: k.Lock, Client: k.Client, At: at,
	}
}

// stuckDuring returns the symptom for the acquire k, whose client waited for too long during "late".
func stuckDuring(p *timeline.Pass, k *index.Call, late index.Span) verdict.Symptom {
	s := verdict.Symptom{Kind: verdict.Stuck, Note: "nobody holds it: stuck", Lock: k.Lock, Client: k.Client, At: late.To}
	if !p.IsProbe() {
		// The report of a random run shows only an excerpt, and needs to know the whole wait for that.
		s.At = late.From
		s.Size = late.To - late.From
	}
	// A lock whose leases never expire cannot recover from a lease that a fault left behind.
	if p.Contract.Lease == history.Permanent && p.LeftBehind(k.Lock, late.To) {
		s.Grade = verdict.GradeLimitation
		s.Lacks = "an expiry"
	}
	return s
}

// passedAt returns the times at which other acquires overtook the demand d. Each time is the start
// of a successful acquire. An acquire counts only if d had by then lasted for longer than the
// liveness timeout. A stated bound is more exact, so with one, the times are those of the grants.
//
// The wait of d must be measured at those times. For example, c0 waits far too long for a free
// lock. Then c1 acquires and releases the lock, and c0 is granted it at once. At the end of c0's
// wait, the lock has been free only since the release by c1, so the wait looks short.
func passedAt(p *timeline.Pass, d *demand, bound time.Duration) (times []time.Duration) {
	limit := p.LivenessTimeout(limits.NoFault)
	if bound > 0 {
		limit = min(limit, bound)
	}
	previous := d.From // the start of d, or of the previous hold if that is later
	for h := range p.HoldsByAcquire(d.last.Lock).During(d.From, d.To) {
		at := h.Acquire.From
		if bound > 0 {
			at = h.From
		}
		// A lock with one permit cannot have been free for longer than since the previous grant.
		if previous+limit < at && at < d.To {
			times = append(times, at)
		}
		if p.Permits() == 1 && bound > 0 {
			previous = max(previous, h.From)
		}
	}
	return times
}

// checkBlocked reports a warning if the demand d waited for longer than p.Unblock, although nobody held
// the lock. After brief faults, the likely cause is a lease that the lock could have removed from the
// store, but left to expire.
func checkBlocked(p *timeline.Pass, d *demand) {
	if !p.IsProbe() {
		return // without a measured hand-off, a slow waiter looks the same as such a lease
	}
	k := d.last
	released, since := releasedSince(p, k.Lock, d.To)
	from := max(d.From, since)
	// releaseFrees judges the acquires that begin after a clean release.
	handedOff := released == cleanly && k.From < since && k.Succeeded() && !reconnecting(p, k.Client, since)
	if released != despiteBriefFaults && !handedOff || !p.Exceeds(from, d.To, p.Unblock) {
		return
	}
	events := []int{d.first.Began, k.Began, p.LastGrant(k.Lock, d.To)}
	if handedOff || p.Running(backsOffUntil(p, k, from), d.To) <= p.Release {
		p.Report(slowWaiter(k, d.To), events, "waited for %s more, though nobody held the lock", index.Text(d.To-from))
		return
	}
	s := verdict.Symptom{
		Kind: verdict.Blocked, Grade: verdict.GradeWarning, Note: "had to wait, though nobody held it",
		Lock: k.Lock, Client: k.Client, At: d.To,
	}
	p.Report(s, events, "waited for %s after a brief fault, though nobody held the lock", index.Text(d.To-from))
}

// reconnecting reports whether a fault has hit the client so recently that it may still lack a connection.
func reconnecting(p *timeline.Pass, client int, at time.Duration) bool {
	scope, healed := p.FaultScope(client, at)
	return scope == limits.ThisClient && at < healed+limits.StartupTime
}

// workResumes checks that an application is never idle for longer than [limits.WorkLimit] while no
// fault is active. The application is idle when none of its replicas works. The crash of a replica
// does not count as an active fault, because another replica should take over.
func workResumes(p *timeline.Pass) {
	if !p.HasReplicas() {
		return
	}
	// last is the start of the current idle time. The first idle time starts with the first event,
	// because no replica runs before that event.
	last := time.Duration(0)
	if len(p.Index.Events) > 0 {
		last = p.Index.Events[0].Time()
	}
	// lastWork is the index of the last event that showed progress, such as a unit of work. Until
	// there is such an event, it is 0, or -1 if the history is empty.
	lastWork := min(0, len(p.Index.Events)-1)

	// checkIdle reports a symptom if the idle time from "last" to "next" was too long.
	// After a fault, only the time since the end of that fault counts.
	checkIdle := func(next time.Duration) {
		for _, at := range p.TimesToCheck(index.Span{From: last, To: next}) {
			for f := range p.FaultsByTime.During(last, at) {
				last = max(last, min(f.To, at))
			}
			if p.Exceeds(last, at, limits.WorkLimit(*p.Profile, p.TTL)) {
				idle := humanize.Duration(at - last)
				s := verdict.Symptom{Kind: verdict.Stuck, Note: "nobody works for " + idle, Client: shouldWork(p, at), At: at}
				// If the lock is permanent, no standby would take over with working connections either.
				if p.LaterTakeover || !p.Profile.Permanent && p.HalfOpenDuring(index.Span{From: last, To: at}) {
					s.Grade = verdict.GradeWarning
				}
				// Any fault, such as a crash or a lost reply, may leave a permanent lease behind.
				faulted := slices.ContainsFunc(p.Index.Events, func(e history.Event) bool { return e.Op == history.OpFault && e.Time() <= at })
				if p.Contract.Lease == history.Permanent && faulted {
					s.Grade = verdict.GradeLimitation
					s.Lacks = "an expiry"
				}
				events := []int{
					lastWork,
					p.LastEvent(0, at, history.OpStart, history.OpExit),
					p.LastEvent(1, at, history.OpStart, history.OpExit),
				}
				p.Report(s, events, "did not work for %s, although no fault was active and no other replica worked", idle)
			}
		}
		last = next
	}
	for i, e := range p.Index.Events {
		if e.Op == history.OpWork {
			checkIdle(e.Time())
			lastWork = i
		}
	}
	checkIdle(p.End)
}

// shouldWork returns the replica to name if none works at the given time. In a probe, that is
// normally the standby c1. It is c0 if the probe has killed c1 to see whether c0 can work alone.
func shouldWork(p *timeline.Pass, at time.Duration) (client int) {
	killed := func(client int) bool {
		i := p.LastEvent(client, at, history.OpStart, history.OpExit)
		return i >= 0 && p.Index.Events[i].Op == history.OpExit && p.Index.Events[i].Phase == history.Info
	}
	if killed(1) && !killed(0) {
		return 0
	}
	return 1
}

// releaseFrees checks that a release frees the lock: a try that begins more than p.Release after a
// release must not be refused. The try is not judged if another client has asked for the lock
// since, or if a fault or a failed call may have left a lease in the store.
func releaseFrees(p *timeline.Pass) {
	if !p.Complete {
		return
	}
	for _, k := range p.Calls {
		if k.Try && k.Succeeded() {
			p.Tally.Count(index.NotExempt)
		}
		if !k.Try || !k.Refused() || !p.IsProbe() && !quietBefore(p, k) {
			continue
		}
		released, since := releasedSince(p, k.Lock, k.From)
		// Judge the try only if the lock must be free in the store: it was released, and no recent
		// request can have failed. The try is exempt if another client has asked for the lock since the
		// release, because that client may have the lock, or be ahead in the queue of a fair lock.
		if released != cleanly || p.Exempts(hasCompetitor(p, k, since), index.ExemptMayBeHeld) {
			continue
		}
		if p.Exceeds(since, k.From, p.Release) {
			s := verdict.Symptom{Kind: verdict.NotFreed, Note: "refused: still held", Lock: k.Lock, Client: k.Client, At: k.To}
			p.Report(s, []int{k.Ended, p.LastGrant(k.Lock, k.From)},
				"was refused %s after the last holder had released the lock", index.Text(k.From-since))
		}
	}
	if p.IsProbe() && len(p.Symptoms) == 0 {
		checkWaitedOut(p)
	}
}

// checkWaitedOut is the part of releaseFrees for an acquire that is not refused, but waits. If it begins after
// a release and has no competitor, it should take about as long as the first acquire of the lock did. If it
// takes much longer, it has probably waited for the released lease to expire, which is a warning.
//
// The limit must not follow from the measured hand-off, which includes that expiry if no release works.
func checkWaitedOut(p *timeline.Pass) {
	for _, l := range p.Index.Locks {
		for i := 1; i < len(l.Grants); i++ {
			first, previous, k := l.Grants[0].Acquire, l.Grants[i-1], l.Grants[i].Acquire
			follows := previous.Release.Succeeded() && previous.Release.To <= k.From
			if !follows || p.Running(k.From, k.To) <= limits.FreeAcquire(p.TTL, first.To-first.From) {
				continue
			}
			released, since := releasedSince(p, l.Name, k.From)
			disturbed := p.FaultDuring(k.From, k.To) || reconnecting(p, k.Client, k.From)
			if released == cleanly && !disturbed && !hasCompetitor(p, k, since) {
				s := verdict.Symptom{
					Kind: verdict.NotFreed, Grade: verdict.GradeWarning, Note: "had to wait, though it was released",
					Lock: l.Name, Client: k.Client, At: k.To,
				}
				p.Report(s, []int{previous.Release.Ended, k.Began, k.Ended},
					"asked after the last holder had released the lock, and had to wait for %s", index.Text(k.To-k.From))
			}
		}
	}
}

// quietBefore reports whether the given try of a random run follows a release so plainly that
// releasedSince can judge it. releasedSince assumes that an old lease has expired by itself. But in
// some locks a lease ends only once a waiter has watched it for a ttl, and a long run leaves many
// leases behind. So the last grant must have proved that there was no other lease, by being exclusive
// and taking the only permit. Nor may anything have hit a client since, because it may have a ticket.
func quietBefore(p *timeline.Pass, try *index.Call) bool {
	l := p.Index.ByName[try.Lock]
	n := l.GrantsBefore(try.To + 1)
	if n == 0 || p.Permits() > 1 {
		return false
	}
	last := l.Grants[n-1]
	released := last.Release.Succeeded() && last.Release.To < try.From-p.Release
	from := last.Acquire.From - p.Expiry - p.Oracle.DeadWaiters
	return released && last.Mode == history.Exclusive && !p.FaultDuring(from, try.To) && !p.Hindered(history.AllClients, from, try.To)
}

// hasCompetitor reports whether the given try had a competitor: another acquire that was
// asking for the lock at some time in [from, try.To]. A competing try does not count if it had been
// refused before the given try began, because it then has neither the lock nor a place in a queue.
func hasCompetitor(p *timeline.Pass, try *index.Call, from time.Duration) bool {
	return p.CallsByTime().Any(from, try.To, func(k *index.Call) bool {
		// In a random run, several threads of one client may compete with each other.
		other := k.Client != try.Client || k != try && !p.IsProbe()
		ofRival := k.Op == history.OpAcquire && k.Lock == try.Lock && other
		over := k.Try && k.Refused() && k.To <= try.From
		return ofRival && !over
	})
}

// waiterWakes checks that a blocking acquire notices a release within p.WakeUp. For example, c0
// releases the lock, and c1 goes on waiting. That alone does not show that c1 missed the release,
// because the release may have reported success without freeing the lock. But if a try by c2
// succeeds while c1 still waits, the lock was free. So the check starts from the successful tries.
//
// The limit follows from the measured hand-off. No multiple of the ttl can replace that, because a
// waiter may poll at any interval.
func waiterWakes(p *timeline.Pass) {
	if !p.IsProbe() {
		return
	}
	for _, try := range p.Calls {
		if !try.Try || !try.Succeeded() {
			continue
		}
		// Find the first blocking acquire that waited throughout the try. It counts only if another
		// client made it.
		calls := slices.Collect(p.CallsByTime().During(try.From, try.To))
		i := slices.IndexFunc(calls, func(k *index.Call) bool {
			throughout := k.From < try.From && min(k.To, k.Canceled) >= try.To
			return throughout && k.Waits() && k.Lock == try.Lock
		})
		if i < 0 || calls[i].Client == try.Client {
			continue
		}
		waiter := calls[i]
		released, since := releasedSince(p, try.Lock, try.From)
		since = max(since, waiter.From)
		if released != cleanly || !p.Exceeds(since, try.From, p.WakeUp) {
			continue
		}
		s := verdict.Symptom{
			Kind: verdict.MissedRelease, Note: "the lock was free: still waiting",
			Lock: try.Lock, Client: waiter.Client, At: try.To,
		}
		if backsOffUntil(p, waiter, since) >= try.From {
			s = slowWaiter(waiter, try.To)
		}
		p.Report(s, []int{waiter.Began, try.Ended, p.LastGrant(try.Lock, try.From)},
			"still waited %s after the lock was released; the usual hand-off takes %s",
			index.Text(try.From-since), index.Text(p.Profile.HandOff.D()))
	}
}
