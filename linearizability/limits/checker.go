package limits

// This file is the table of the checker's time limits. A rule that needs a multiple or a fraction of
// the ttl takes it from here. Changing a value, or even its rounding, can change a verdict.

import (
	"cmp"
	"time"

	"github.com/lockproof/lockproof/history"
)

// Limits that do not depend on the lock.
const (
	// StartupTime is how long a client may need to start and connect, or to reconnect after a fault.
	StartupTime = 10 * time.Second

	// WorkSlack is the longest delay between the start of a unit of work and the time recorded for
	// it, on a host that does not stall. The delay arises because a replica's output has to be
	// written and read first.
	WorkSlack = 50 * time.Millisecond

	// unmeasuredTakeover is how long a takeover may take if nothing is known about the lease. Some
	// libraries ignore the ttl and use a lease of their own, which lasts up to a minute.
	unmeasuredTakeover = 70 * time.Second
)

// Stalls.

// LongStall is the total length of stalls beyond which even a correct lock may lose its lease. It
// is a third of the lease, because a holder that renews two thirds into its lease has only the last
// third to spare. The checker, the workloads and package explore all use this threshold.
func LongStall(lease time.Duration) time.Duration { return lease / 3 }

// UnrecordedStalls is how many separate stalls are assumed to go unrecorded in one run, at most. A
// symptom that such a stall could explain is normally believed only if it recurs in another run.
// But if it shows so often in one run that more stalls would be needed, it is believed at once.
const UnrecordedStalls = 2

// UnrecordedReadDelay is how much an unrecorded stall may delay the recording of a unit of work, in
// addition to WorkSlack. It is short, because the process that reads the replicas' output measures
// its own stalls, and misses only brief ones.
const UnrecordedReadDelay = 2 * WorkSlack

// StallInMeasurement is how much of a measured time may consist of stalls, if the measurement is to
// be used. The parameter usual is how long such a time may well be: a lease, or [StartupTime] for the
// start of a program. Stalls may thus double the true value, or add the usual time to it, and the limits
// that follow from it grow too.
func StallInMeasurement(measured, usual time.Duration) time.Duration { return max(measured/2, usual) }

// RequestHeadroom is how long the host may stall during a request without making the request time
// out. It is half the timeout, on the assumption that a healthy server replies within the other
// half.
func RequestHeadroom(requestTimeout time.Duration) time.Duration { return requestTimeout / 2 }

// Leases.

// renewalInterval is the usual time between two renewals. Most libraries renew three times per ttl,
// so that the lease survives a renewal that fails.
func renewalInterval(ttl time.Duration) time.Duration { return ttl / 3 }

// LeastLeaseLeft is the least time for which a leader's lease lasts after any of the leader's
// requests, if nothing keeps the leader from renewing. The request need not be a renewal, so the next
// renewal may be due just then. A leader that renews two thirds into its lease has a third left. The
// limit is a little less, to allow for a renewal that is late.
func LeastLeaseLeft(ttl time.Duration) time.Duration { return ttl / 4 }

// ShortestFixedLease is the least time for which a correct lock keeps a lease of the given length
// if nobody renews it. The result is a tenth less than that length, to allow for clocks that drift.
func ShortestFixedLease(lease time.Duration) time.Duration { return lease * 9 / 10 }

// ShortestRenewedLease applies to a lock that renews its leases in the background
// (history.Renewed). It is the least time for which a correct lock keeps a lease if the holder
// crashes right after the grant.
//
// The result is only half the ttl, because some libraries do not renew each lease. They renew one
// session with the store, and all leases of the client expire with that session. The session may
// already be halfway to its expiry at the time of the grant.
func ShortestRenewedLease(ttl time.Duration) time.Duration { return ttl / 2 }

// OldestGrantRequest is a limit for the checker's estimate of when a lease started. The checker
// assumes that the lease started with the last request of the acquire, but at most
// OldestGrantRequest before the acquire returned.
//
// The limit is needed because a request may wait in the server. For example, c0 sends one request,
// and the server grants it the lock a minute later. c0's lease is then new, and not a minute old.
func OldestGrantRequest(lease time.Duration) time.Duration { return lease / 2 }

// LeaseStartSlack is how much earlier than the last request of an acquire the lease may have
// started. An acquire may need several requests to take a free lock, and the lease may count from
// the first of them.
func LeaseStartSlack(lease time.Duration) time.Duration { return lease / 10 }

// DefaultRequestTimeout is the timeout of one request, for a history that does not state one. It is
// short enough for a renewal to time out and be repeated before the next one is due.
func DefaultRequestTimeout(ttl time.Duration) time.Duration { return ttl / 6 }

// ReplyAfterFault is how long after the end of a fault a client may still get a reply that the
// fault has held up. The arguments are the length of the fault, and the time that one retry takes.
//
// TCP doubles its wait before each retransmission, so the next one may come as long after the fault
// as the fault lasted. The client may also need two retries, because the first may only find that
// its connection is broken.
func ReplyAfterFault(length, retry time.Duration) time.Duration { return length + 2*retry }

// TakeoverWindow is how long after the end of a holder's fault a takeover can still be blamed on
// that fault. The argument is [Timing.Expiry].
//
// For example, c0 holds the lock and is paused for longer than the ttl. If c1 is granted the lock
// soon after the pause, the pause explains that. If c1 is granted it only much later, the pause is
// no excuse, because c0 has had time to renew its lease or to learn that the lease is gone.
func TakeoverWindow(expiry time.Duration) time.Duration { return 2 * expiry }

// Tied reports whether the profile m shows a lock that ends with its holder's connection or
// process. m.Takeover is how soon after a holder's crash another client got the lock, and m.Lease
// is the measured length of the lease. Both are far below the ttl for such a lock, because a crash
// frees it almost at once.
func Tied(m history.Profile, ttl time.Duration) bool {
	return m.Takeover.D() < ttl/2 && m.Lease.D() < ttl/4
}

// ConnectionTakeover is how long a waiter may need to get the lock of a crashed holder, if the lease
// ends with the holder's connection. It is the half ttl that [Tied] allows, plus twice the longest
// hand-off after a release, in case the waiter polls.
func ConnectionTakeover(ttl, handOff time.Duration) time.Duration { return ttl/2 + 2*handOff }

// MeasuredLeaseKind returns the kind of lease that the profile m suggests. The result is only
// advice to the user. The checker judges a lock by the kind of lease that the lock declares, and
// never by the measured kind.
func MeasuredLeaseKind(m history.Profile, ttl time.Duration) history.LeaseKind {
	switch {
	case m.Permanent:
		return history.Permanent
	case Tied(m, ttl):
		return history.Connection
	case m.Renewed:
		return history.Renewed
	}
	return history.Fixed
}

// Calls and faults in a probe.

// FaultEndSlack is how long before its recorded end a fault may really have ended. The end is
// recorded only after the fault has been undone.
func FaultEndSlack(requestTimeout time.Duration) time.Duration { return requestTimeout / 2 }

// ShortestWait is the least time for which a blocking acquire must wait for a lock that another
// client holds. After that time, the acquire may give up and return a refusal. pollEvery is the
// interval at which a waiter should check the lock, so an acquire that gives up sooner has not even
// waited for its second check.
func ShortestWait(pollEvery time.Duration) time.Duration { return pollEvery / 2 }

// BackOff is how long a waiter may pause before its next attempt, given the times of its attempts so far.
// It is four times its longest pause: a waiter may double the pause, and draw it from the upper half.
func BackOff(attempts []time.Duration) (pause time.Duration) {
	for i := 1; i < len(attempts); i++ {
		pause = max(pause, 4*(attempts[i]-attempts[i-1]))
	}
	return pause
}

// FreeAcquire is how long the acquire of a released lock may take, if the first acquire of that lock took
// the given time. It is well below the ttl, so that a wait for the end of the released lease exceeds it.
func FreeAcquire(ttl, first time.Duration) time.Duration { return ttl/2 + first }

// SlowReentry applies to a reentry that is still waiting when its caller's lease ends. If it has by
// then waited for longer than SlowReentry, it is taken to have waited for that end. A shorter wait
// proves nothing, because the lease may happen to expire during a reentry of ordinary length. The
// argument is [Timing.ShortestLease].
func SlowReentry(shortestLease time.Duration) time.Duration { return shortestLease / 2 }

// Timing has the limits that depend on a lock's profile. The script of a probe takes the lengths of
// its waits from these limits, and the checker judges the probe's history against them.
type Timing struct {
	// Period is how long the lock may stay with a holder that has gone: the ttl, or the measured
	// time of a takeover if that is longer. Most other limits grow with Period.
	Period time.Duration
	// Lease is the assumed length of one lease. For a lock that does not renew by itself, it is the
	// measured length, if there is one. Otherwise it equals Period.
	Lease time.Duration
	// ShortestLease is the least time for which a correct lock keeps a lease that is not renewed.
	ShortestLease time.Duration
	// Expiry is how long a waiter may need to take over from a holder that does not renew.
	Expiry time.Duration
	// Release is how long a lock may stay held after its release has returned.
	Release time.Duration
	// WakeUp is how long a waiter may need to notice a release.
	WakeUp time.Duration
	// Unblock is how long a waiter may need to get a free lock after brief faults (see Brief).
	Unblock time.Duration
	// Silence is how long a client may go on sending requests for a lock that it has given up.
	Silence time.Duration
	// Brief is the length below which a fault is called brief. A brief fault leaves a holder enough
	// time to renew, and so should not cost the holder its lease.
	Brief time.Duration
	// livenessTimeout is the result of LivenessTimeout if there was no fault.
	livenessTimeout time.Duration
}

// NewTiming returns the limits for a lock, given its profile m and the ttl that it was asked for.
func NewTiming(m history.Profile, ttl time.Duration) Timing {
	var t Timing
	t.Period = max(ttl, m.Takeover.D())
	t.Lease = t.Period
	if !m.Renewed && m.Lease > 0 {
		t.Lease = m.Lease.D()
	}

	// A lease must last for nearly the ttl, or for nearly its measured length if that is longer.
	// Take a second off the measured length, because some servers round the end of a lease up to a
	// whole second. The lease that was measured may thus have been up to a second longer than the
	// next one will be.
	t.ShortestLease = ShortestFixedLease(max(ttl, m.Lease.D()-time.Second))

	// A hand-off may take twice as long as it did when it was measured.
	slowHandOff := 2 * m.HandOff.D()
	// timeToNotice is how long a waiter may need to notice that the lock is free. A waiter
	// that polls may need a whole polling interval. The measured hand-off can be much shorter than
	// that, because the measured waiter may have happened to poll just after the release.
	timeToNotice := max(slowHandOff, min(m.PollEvery.D(), t.Period))

	// A takeover may take one and a half times as long as usual, because servers expire leases late.
	t.Expiry = 3*t.Period/2 + timeToNotice

	// Release and WakeUp should be well below the length of a lease, so that an expiry cannot hide
	// a bug. For example, c0's release frees nothing, and c1 gets the lock only when c0's lease
	// expires. With a limit as long as the lease, c1 would seem to have got the lock in time. So
	// WakeUp counts the polling interval only up to a quarter of a takeover. A lock with a very
	// slow hand-off can still get a WakeUp that is longer than its lease.
	t.Release = t.Period / 4
	t.WakeUp = t.Release + slowHandOff + min(m.PollEvery, m.Takeover/4).D()

	// Unblock allows the time for a release and a wake-up, up to a cap. The cap is normally
	// ShortestLease. With a higher cap, a waiter that had to wait for an expiry would seem to be in
	// time. But a waiter that is slow to notice a free lock may need longer even without an expiry.
	// So the cap is never less than t.Release+notice.
	t.Unblock = min(t.Release+t.WakeUp, max(t.ShortestLease, t.Release+timeToNotice))

	// A client may retry a release for a while, but that is pointless once the lease has expired.
	t.Silence = 3 * t.Period

	// To compute Brief, first estimate how far into its lease a holder renews. Use the measured
	// interval, or half the ttl if no renewal was seen. Keep the estimate between a third and two
	// thirds of the ttl.
	renewalDue := min(max(cmp.Or(m.RenewEvery.D(), ttl/2), renewalInterval(ttl)), 2*ttl/3)
	// In the worst case, a fault begins just when a renewal is due, so that ttl-renewalDue is left
	// of the lease. A fault is brief if it still leaves the holder a sixth of the ttl in which to
	// renew.
	t.Brief = ttl - renewalDue - ttl/6

	// An acquire may be blocked by its own writes. For example, c0's write takes the lock, but the
	// reply is lost. The lock then stays taken for one Period, although c0 does not know that it is
	// the holder. The same may happen to c0's retry. Double those two Periods as a margin, and add
	// the time to notice the free lock.
	t.livenessTimeout = 4*t.Period + timeToNotice
	return t
}

// FaultScope says what the faults so far have done to a client.
type FaultScope uint8

// The scopes, from the mildest to the worst.
const (
	// NoFault means that there was no fault.
	NoFault FaultScope = iota
	// OtherClient means that another client had a fault, and may have left a lease behind.
	OtherClient
	// ThisClient means that the client itself or the server had a fault, so that the client may also
	// have to reconnect.
	ThisClient
)

// LivenessTimeout returns how long a client may need to acquire a lock that nobody holds, or to
// learn that it has lost a lock. The timeout is longer after a fault.
func (t Timing) LivenessTimeout(scope FaultScope) time.Duration {
	switch scope {
	case OtherClient:
		// The fault may have left a lease behind, which has to expire first.
		return t.livenessTimeout + t.Expiry
	case ThisClient:
		// The client may also have to reconnect while it waits for that expiry.
		return t.livenessTimeout + max(t.Expiry, StartupTime)
	}
	return t.livenessTimeout
}

// CallLimit returns the time limit for a call that does not wait for the lock, such as a release.
// It is at least StartupTime, because any call may have to open a connection.
func (t Timing) CallLimit(scope FaultScope) time.Duration {
	return max(t.LivenessTimeout(scope), StartupTime)
}

// TakeoverLimit returns how long to wait for the lock of a crashed holder, when the time of a
// takeover is not known yet. If the lock tells its holder when a lease ends (m.Deadline), the
// length of the lease is known, and the limit is the liveness timeout for such a lease. Otherwise
// the limit is a generous constant.
func TakeoverLimit(m history.Profile, ttl time.Duration) time.Duration {
	if m.Deadline && !m.Work.GuessedExpiry {
		return NewTiming(m, max(ttl, m.Lease.D())).LivenessTimeout(ThisClient)
	}
	return unmeasuredTakeover
}

// Replicas of an application.

// longestUsualGap is the longest time between two units of work of a replica that works steadily.
// It is twice the longest time that was measured, because the measurement is short.
func longestUsualGap(w history.Work) time.Duration { return 2 * w.Every.D() }

// LongestWorkGap is the longest gap between two units of work across which a replica is assumed to
// have kept the lock. It is normally half the ttl, because in a longer gap the replica could have
// lost the lock and got it back. But it is at least longestUsualGap, so that a replica that works
// rarely does not seem to lose the lock between any two units.
func LongestWorkGap(w history.Work, ttl time.Duration) time.Duration {
	return max(ttl/2, longestUsualGap(w))
}

// LeaseEnd returns when the lease of a replica has ended at the latest, if q is its last request that may
// have renewed the lease, or the history.OpClaim of its release. The second result is false if q does not
// tell. The end is only a guess if p.Profile.Work says so.
func LeaseEnd(p *history.Params, q *history.Event) (end time.Duration, ok bool) {
	renewsVisibly := p.Profile.RenewEvery > 0 && p.Profile.RenewEvery.D() < p.TTL
	switch {
	case q.Op == history.OpClaim:
		return q.Time(), true
	case q.TTL > 0: // the request states the length of its lease
		return q.Time() + q.TTL, true
	case q.Op == history.OpRequest && renewsVisibly && p.Contract.Lease == history.Renewed:
		// At best the request was a renewal, so the lease ends at most one ttl later. If the lock's
		// renewals were not recorded as requests, the replica might have renewed since.
		return q.Time() + p.TTL, true
	}
	return 0, false
}

// FirstUnit is how long a replica may need to do a unit of work, once it has got the lock or has
// checked that it still has the lock. Time in which the replica cannot run does not count.
func FirstUnit(w history.Work) time.Duration { return w.Startup.D() + longestUsualGap(w) + WorkSlack }

// ReplicaNotice is how long a replica may go on working after it has lost its lease during a pause.
// The time counts from the replica's first request after the pause, because the reply to that
// request can tell the replica of the loss. The limit is one interval between renewals, because the
// replica must learn of the loss at the latest when its next renewal fails.
func ReplicaNotice(ttl time.Duration) time.Duration { return renewalInterval(ttl) }

// WorkLimit returns how long it may take until some replica works, once no fault prevents that.
// A replica has to start, to get the lock, and to reach its first unit of work.
func WorkLimit(m history.Profile, ttl time.Duration) time.Duration {
	limit := NewTiming(m, ttl).LivenessTimeout(ThisClient)
	if m.Takeover == 0 { // no takeover has been measured yet
		limit = max(limit, TakeoverLimit(m, ttl))
	}
	return limit + m.Work.Startup.D() + longestUsualGap(m.Work)
}

// TaskTimeout returns how long idle replicas may need to take a task and finish it. p.Profile must
// not be nil. If p.LivenessTTLs is set, it takes the place of the time in which the replicas recover
// from a fault.
func TaskTimeout(p *history.Params) time.Duration {
	m := *p.Profile
	if p.LivenessTTLs > 0 {
		return time.Duration(p.LivenessTTLs)*p.TTL + longestUsualGap(m.Work) + m.Work.Tasks.Length.D()
	}
	// After a crash, the replicas may have to replace their scheduler, which can take much longer than
	// the lease of a task.
	m.Takeover = max(m.Takeover, m.Work.Tasks.Failover)
	limit := WorkLimit(m, p.TTL)
	if p.Contract.Lease == "" && !m.Work.Tasks.Finite() {
		// The application does not declare a kind of lease, so the length of its lease is known
		// only from one measured takeover. Other takeovers may take much longer, because many task
		// queues look for expired leases only now and then, and the measured lease may have expired
		// just before such a check. So allow at least TakeoverLimit.
		limit = max(limit, TakeoverLimit(m, p.TTL))
	}
	return limit + m.Work.Tasks.Length.D()
}

// RedeliveryTimeout is the [TaskTimeout] for a task whose process has died, and for any task of a run without a
// fault. The two differ only while no takeover has been measured. TaskTimeout is then generous, because after
// a crash the replicas may have to replace their scheduler before any new task begins. But the other tasks
// wait only for a claim to expire, and a declared ttl says how long that takes.
func RedeliveryTimeout(p *history.Params) time.Duration {
	if p.Profile.Takeover > 0 || !p.Contract.Lease.Expires() && p.Contract.Lease != history.Permanent {
		return TaskTimeout(p)
	}
	declared := *p
	declared.Profile = new(*p.Profile)
	declared.Profile.Takeover = history.Duration(p.TTL)
	return TaskTimeout(&declared)
}

// Limits for the requests with which a replica claims and acknowledges a task.
const (
	// StepSlack is how much earlier than recorded a claim may have begun, and how much later than
	// recorded an acknowledgment may have ended. Either may consist of several requests in a row, but
	// the history has only one time for it.
	StepSlack = 2 * WorkSlack

	// LatestAcknowledgment is the longest time that is assumed between the end of a task and its
	// acknowledgment, if the history shows no acknowledgments. It is twice the interval at which
	// Kafka's clients send their acknowledgments.
	LatestAcknowledgment = 10 * time.Second
)

// LargestPool is how many connections a process is assumed to use in turn for its acknowledgments. A
// fault can break them all, and each may then lose one acknowledgment before it is replaced. A process
// that misses more in a row, for longer than [TaskTimeout] and for good, does not replace them.
const LargestPool = 20

// ShortestTaskLease is the shortest lease that a task queue is assumed to have. The ttl of a queue is
// only an upper bound, because it includes the wait until somebody looks for expired leases. So the
// result is at most two seconds, the shortest lease that the guide to tasks recommends.
func ShortestTaskLease(ttl time.Duration) time.Duration { return min(ttl, 2*time.Second) }

// EarliestTaskExpiry is the least time for which a replica must be kept from the server to lose the
// lease of a task. It is less than ShortestTaskLease, because the lease may be that of a session which
// is nearly due for renewal; see LongStall.
func EarliestTaskExpiry(ttl time.Duration) time.Duration { return LongStall(ShortestTaskLease(ttl)) }

// TaskLead is how old the lease of a task may be when the task begins, if the history shows neither
// its claim nor its submission. It is one interval between renewals, because a replica would
// normally have renewed an older lease. So a stall that ended more than TaskLead before the task
// began is not taken to have cost the lease.
func TaskLead(ttl time.Duration) time.Duration { return renewalInterval(ttl) }

// TaskMargin returns how long before the beginning of a task a replica is assumed to have claimed it,
// if the history does not show the claim. Replicas may fetch tasks in advance. The margin is one
// [Timing.Period], but at most StartupTime. p.Profile must not be nil.
func TaskMargin(p *history.Params) time.Duration {
	return min(NewTiming(*p.Profile, p.TTL).Period, StartupTime)
}

// Random runs: the wait for a free lock after the last fault.

// Failover is how long a waiter may need to take over from a crashed holder in a random run. The
// waiter first lets the holder's lease expire. That takes one ttl, plus a margin for the drift of
// both clients' clocks. Up to one polling interval may pass before the waiter looks at the lock
// again. It then needs two round trips, to read the record and to write it.
func Failover(p *history.Params) time.Duration {
	return p.TTL + 2*p.MaxDrift() + 2*p.RoundTrip + p.PollEvery
}

// LongestRetryGap applies to a client that waits for a lock by acquiring again after each failure.
// The checker counts such a series of acquires as one wait, which must succeed within waitLimit. A
// gap of more than LongestRetryGap between two acquires begins a new wait, because the lock is not
// to blame if a client that rarely asks has to wait long.
func LongestRetryGap(waitLimit time.Duration) time.Duration { return waitLimit / 2 }
