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

// LongStall is a threshold for the total length of stalls. Stalls that take longer may cost a
// correct lock its lease, because a holder that renews two thirds into its lease has only the last
// third to spare. The checker, the workloads and package explore all use this threshold.
func LongStall(lease time.Duration) time.Duration { return lease / 3 }

// RequestHeadroom is the part of a request's timeout that a healthy server leaves unused. A stall
// that is longer than this headroom may make a request time out.
func RequestHeadroom(requestTimeout time.Duration) time.Duration { return requestTimeout / 2 }

// Leases.

// renewalInterval is the usual time between two renewals. Most libraries renew three times per ttl,
// so that the lease survives a renewal that fails.
func renewalInterval(ttl time.Duration) time.Duration { return ttl / 3 }

// ShortestFixedLease is how long a lease of the given length must last if nobody renews it. It may
// end a tenth early, because clocks drift.
func ShortestFixedLease(lease time.Duration) time.Duration { return lease * 9 / 10 }

// ShortestRenewedLease is how long a lease of the kind history.Renewed must last after its grant, if
// the holder crashes before it can renew. That is less than the ttl, because some libraries tie all
// leases of a client to one session with the store. The session may already be halfway to its expiry
// at the time of the grant.
func ShortestRenewedLease(ttl time.Duration) time.Duration { return ttl / 2 }

// OldestGrantRequest limits how far back the start of a lease is dated from the return of its
// acquire. The checker assumes that a lease starts with the last request of the acquire. That date
// needs a limit, because the request may be a watch, sent long before the lock became free.
func OldestGrantRequest(lease time.Duration) time.Duration { return lease / 2 }

// LeaseStartSlack is how long before the last request of an acquire its lease may have started. An
// attempt may take several requests, and the lease may count from the first of them.
func LeaseStartSlack(lease time.Duration) time.Duration { return lease / 10 }

// TakeoverWindow is how long after the end of a fault a takeover can still be blamed on that fault.
// After that time, the holder has had the chance to renew its lease again. The argument is
// [Timing.Expiry].
func TakeoverWindow(expiry time.Duration) time.Duration { return 2 * expiry }

// Tied reports whether the profile m shows a lock that ends with its holder's connection or process.
// A crash frees such a lock long before the ttl has passed, so m.Takeover and m.Lease are both far
// below the ttl.
func Tied(m history.Profile, ttl time.Duration) bool {
	return m.Takeover.D() < ttl/2 && m.Lease.D() < ttl/4
}

// MeasuredLeaseKind returns the kind of lease that the profile m suggests. The result is only
// advice to the user. The checker makes allowances for the declared kind of lease, and never for
// the measured kind.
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

// ShortestWait is how long a blocking acquire must wait before it may report that the lock is held.
// An acquire that gives up sooner has not even waited for its next poll.
func ShortestWait(pollEvery time.Duration) time.Duration { return pollEvery / 2 }

// Timing has the limits that depend on a lock's profile. The script of a probe takes the lengths of
// its waits from these limits, and the checker judges the probe's history against them.
type Timing struct {
	// Period is how long the lock may stay with a holder that has gone: the ttl, or the measured
	// time of a takeover if that is longer. Most other limits are multiples of Period.
	Period time.Duration
	// Lease is the assumed length of one lease. For a lock that does not renew by itself, it is the
	// measured length, if there is one. Otherwise it equals Period.
	Lease time.Duration
	// ShortestLease is how long a lease that is not renewed must last.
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

	// A lease must last for nearly the ttl, or for nearly its measured length if that is longer. A
	// second is taken off the measured length, because some servers round a lease up to whole
	// seconds.
	t.ShortestLease = ShortestFixedLease(max(ttl, m.Lease.D()-time.Second))

	// A hand-off may take twice as long as it did when it was measured.
	slowHandOff := 2 * m.HandOff.D()
	// A waiter that polls may need a whole polling interval to notice a free lock. The measured
	// hand-off may not show that, because the waiter may have happened to poll at once.
	notice := max(slowHandOff, min(m.PollEvery.D(), t.Period))

	// A takeover may take one and a half times as long as usual, because servers expire leases late.
	t.Expiry = 3*t.Period/2 + notice

	// Release and WakeUp must end well before the lease does. Otherwise the expiry of the lease
	// would hide a release that freed nothing, or a waiter that missed the release.
	t.Release = t.Period / 4
	t.WakeUp = t.Release + slowHandOff + min(m.PollEvery, m.Takeover/4).D()

	// Allow the time for a release and a wake-up, but cap it. A limit above ShortestLease would hide
	// that a waiter had to wait for an expiry. The cap is higher only if a waiter needs more than
	// ShortestLease to notice a release.
	t.Unblock = min(t.Release+t.WakeUp, max(t.ShortestLease, t.Release+notice))

	// A client may retry a release for a while, but that is pointless once the lease has expired.
	t.Silence = 3 * t.Period

	// Estimate how far into its lease a holder renews. Use the measured interval, or half the ttl if
	// no renewal was seen. Keep the estimate between a third and two thirds of the ttl.
	renewalDue := min(max(cmp.Or(m.RenewEvery.D(), ttl/2), renewalInterval(ttl)), 2*ttl/3)
	// In the worst case, a fault begins just when a renewal is due. After the fault, the holder needs
	// a sixth of the ttl to renew. A brief fault may take the rest of the ttl.
	t.Brief = ttl - renewalDue - ttl/6

	// A write whose outcome is unknown may block the lock for one Period, and its retry for another.
	// Double those two Periods as a margin, and add the time to notice the free lock.
	t.livenessTimeout = 4*t.Period + notice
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
// takeover is not known yet. If the lock tells its holder when a lease ends, the limit is derived
// from the length of the lease. Otherwise it is a generous constant.
func TakeoverLimit(m history.Profile, ttl time.Duration) time.Duration {
	if m.Deadline {
		return NewTiming(m, max(ttl, m.Lease.D())).LivenessTimeout(ThisClient)
	}
	return unmeasuredTakeover
}

// Replicas of an application.

// longestUsualGap is the longest time between two units of work of a replica that works steadily.
// It is twice the longest time that was measured, because the measurement is short.
func longestUsualGap(w history.Work) time.Duration { return 2 * w.Every.D() }

// longestWorkGap is the longest gap between two units of work across which a replica is assumed to
// have kept the lock. It is half the ttl, because in a longer gap the replica could have lost the
// lock and got it back. For a replica that works rarely, it is longestUsualGap instead.
func longestWorkGap(w history.Work, ttl time.Duration) time.Duration {
	if w.Job {
		// A job takes the lock once, works, and exits, so it has the lock across any gap.
		return history.Forever
	}
	return max(ttl/2, longestUsualGap(w))
}

// ReplicaNotice is how long a replica may go on working after it has lost its lease during a pause.
// The time counts from the replica's first request after the pause. It is one interval between
// renewals, because the next renewal must reveal the loss.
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
// not be nil.
func TaskTimeout(p *history.Params) time.Duration {
	m := *p.Profile
	limit := WorkLimit(m, p.TTL)
	if p.Contract.Lease == "" {
		// No kind of lease is declared, so only the measured takeover says how long a lease lasts. That
		// one takeover may have been unusually fast, because many task queues look for expired leases
		// only now and then.
		limit = max(limit, TakeoverLimit(m, p.TTL))
	}
	return limit + m.Work.Tasks.Length.D()
}

// TaskMargin returns how long a replica may own a task without running it, both before the task
// begins and after the task ends. Replicas fetch tasks in advance, and acknowledge them in batches.
// The margin is one [Timing.Period], but at most StartupTime. p.Profile must not be nil.
func TaskMargin(p *history.Params) time.Duration {
	return min(NewTiming(*p.Profile, p.TTL).Period, StartupTime)
}

// Promises: the guarantees that a lock declares in history.Promises.

// LongestReportedLease applies when a refused acquire reports how much is left of the holder's
// lease. It is the longest time that may be reported, and exceeds the ttl by the drift of two
// clocks, the holder's and the caller's.
func LongestReportedLease(p *history.Params) time.Duration {
	return p.TTL + 2*p.MaxDrift() + p.NoticeSlack
}

// LongestOwnLease is the longest validity that a holder may report right after a renewal. For a
// later report, the checker subtracts the true time since the renewal. The holder measures that
// time on its own clock, which may drift. So this limit exceeds LongestReportedLease by the drift
// of one more clock.
func LongestOwnLease(p *history.Params) time.Duration { return LongestReportedLease(p) + p.MaxDrift() }

// WaitToSeeHolder is how long an acquire must have waited before it is expected to know that the
// lock is held. A shorter wait may have ended before the first reply came.
func WaitToSeeHolder(ttl time.Duration) time.Duration { return ttl / 4 }

// HeldBeforeWait is how long a client must already have held the lock when another client's acquire
// begins. Only then is the acquire expected to report that holder. The acquiring client may not yet
// have heard of a more recent grant.
func HeldBeforeWait(ttl time.Duration) time.Duration { return ttl / 2 }

// QuietAfterHealing is how long after the end of all faults a lock may still be taken because of
// them. A delayed request may still acquire the lock up to one ttl after the faults, and its lease
// lasts for another ttl.
func QuietAfterHealing(ttl time.Duration) time.Duration { return 2 * ttl }

// Failover is how long a waiter may need to take over from a crashed holder in a random run. The
// waiter waits for one ttl plus the drift of two clocks, polls once more, and then reads and
// writes.
func Failover(p *history.Params) time.Duration {
	return p.TTL + 2*p.MaxDrift() + 2*p.RoundTrip + p.PollEvery
}

// LongestRetryGap is the longest gap between two acquires of a client that count as one wait for the
// lock. waitLimit is the time limit for such a wait. A client that leaves longer gaps cannot be
// expected to get the lock within waitLimit.
func LongestRetryGap(waitLimit time.Duration) time.Duration { return waitLimit / 2 }
