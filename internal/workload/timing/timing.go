// Package timing is the table of the times by which probes act: how long they wait, how often they
// try the lock, and how large their faults are. Nearly every entry is a multiple or a fraction of a
// time that belongs to the lock, so that the same probes suit a lease of a second and of a minute.
// The limits by which a history is judged are in a table of their own, package limits.
//
// The name of an entry's parameter says what the entry is a multiple of:
//
//   - ttl is the length of lease that the lock was asked for.
//   - lease is how long a holder can count on the lock without a renewal.
//   - period is how long the lock may stay with a holder that has gone. It is at least the ttl.
//
// The victim is the client that a probe's faults hit, the contender competes with it for the lock,
// and the observer tries the lock to test that it is taken or free. A fixed lease is one that the
// library does not renew in the background. A burst is a script in which all clients acquire and
// release the lock as fast as they can. A unit of work is one request or line of output by which a
// replica acts as the holder.
//
// A change to an entry, even to its rounding, moves the calls of every probe that uses it, and so
// can change simulated traces and the IDs of findings.
package timing

import "time"

// ---- All probes: waiting for a limit ----

// Beyond is how long a probe waits for something that must happen within limit. The extra eighth
// lets the history show that the limit was exceeded, and not merely reached.
func Beyond(limit time.Duration) time.Duration { return time.Duration(float64(limit) * 1.125) }

// MaxStretch is the most that is added to a wait to make up for stalls of the host. limit is the
// normal length of the wait. With this bound, a probe ends even on a badly overloaded host.
func MaxStretch(limit time.Duration) time.Duration { return 4 * limit }

// MinStretch is the least time that remains of a wait after it has been extended for stalls.
// Whenever a wait runs out, the stalls are measured again, which is slow. The minimum keeps that
// from happening often.
func MinStretch(limit time.Duration) time.Duration { return limit / 8 }

// ---- All probes: the length and size of faults ----

// BriefFault is the length of a fault that should do no harm. It is less than the default timeout
// of a request, which is a sixth of the ttl.
func BriefFault(lease time.Duration) time.Duration { return lease / 8 }

// StoreShift is how far the store's clock is set ahead, or how far a copy of the store lags behind.
// It is more than a whole lease, so that even a lease that has just been renewed is affected.
func StoreShift(period time.Duration) time.Duration { return 2 * period }

// LibraryClockShift is how far the clock of a library's client is set wrong. The shift is longer
// than any wait of a script. It is also meant to exceed the margin for clock skew that a library may
// add in proportion to its lease.
func LibraryClockShift(period time.Duration) time.Duration { return 60 * period }

// LeaderClockShift is like LibraryClockShift, for a replica of an application with a leader.
func LeaderClockShift(lease time.Duration) time.Duration { return 100 * lease }

// TaskClockShift is like LibraryClockShift, for a replica of an application with tasks. The shift
// is enough to make any lease look expired. A larger shift could make a scheduled task fall due
// only after the probe has ended.
func TaskClockShift(period time.Duration) time.Duration { return 2 * period }

// Latency is the delay, each way, of a replica's slow network. A round trip then takes half a
// lease, so a renewal is late but can still succeed.
func Latency(lease time.Duration) time.Duration { return lease / 4 }

// RaceDelay is how long a request or reply about a task is delayed, in order to widen a race. The
// delay is too short for a lease to expire, so a correct lock must still keep the task from running
// twice.
func RaceDelay(lease time.Duration) time.Duration { return min(lease/5, time.Second/2) }

// ---- Libraries: holds ----

// PastExpiry is how long a renewed lease is held before the observer tries the lock again. Without
// its renewals, the lease would have just expired.
func PastExpiry(period time.Duration) time.Duration { return 7 * period / 6 }

// Overstay is a time that clearly outlasts a lease that is not renewed.
func Overstay(period time.Duration) time.Duration { return 3 * period / 2 }

// LongHold is the length of a hold that tests renewals. A lock that never renews is lost in the
// second period, and a lock that renews only once is lost by the third.
func LongHold(period time.Duration) time.Duration { return 3 * period }

// Marathon is the longest hold. It exposes a lock that allows only a limited number of renewals. It
// also exposes a lock whose renewals each add a little less time than has passed.
func Marathon(period time.Duration) time.Duration { return 25 * period }

// FullTurn is how long the contender holds a fixed lease before it releases the lock and acquires
// it again, in order to keep the victim waiting. FullTurn is most of the lease, and leaves time to
// release before the lease expires.
func FullTurn(lease time.Duration) time.Duration { return 2 * lease / 3 }

// Burst is how long the clients take turns as fast as they can. It spans several periods, so that a
// record that a race has left in the store expires during the burst.
func Burst(period time.Duration) time.Duration { return 3 * period }

// BlindBurst is like Burst, for a lock whose requests cannot be seen. Only chance finds a race in
// such a lock, so the burst needs the time for thousands of grants.
func BlindBurst(period time.Duration) time.Duration { return 20 * period }

// BurstStall is a threshold for the total length of the host's stalls during a burst. Stalls above
// the threshold explain why a burst had few grants. The argument is the length of the burst.
func BurstStall(burst time.Duration) time.Duration { return burst / 2 }

// ---- Libraries: short waits, which leave most of a lease for the next calls ----

// BriefWait limits the wait for something that may never come, such as the next request of a
// waiter that does not poll.
func BriefWait(lease time.Duration) time.Duration { return lease / 6 }

// FixedSettle limits the wait for the victim to react to the start or the end of a fault, if the
// victim's lease is fixed. The wait is not extended when the host stalls, because the lease could
// expire meanwhile. To make up for that, FixedSettle is longer than BriefWait, which is the limit
// for other leases.
func FixedSettle(lease time.Duration) time.Duration { return lease / 3 }

// Overtake limits the wait for a call to return while an earlier request of the same client is
// delayed. A limit is needed because, in a client with one connection, the call cannot return during
// the delay. A probe may wait twice, and the client's lease must outlast both waits.
func Overtake(lease time.Duration) time.Duration { return lease / 8 }

// Cancel limits the wait for a canceled call to return, while a fault holds back its request or
// reply. It is more than the default timeout of a request, so a call that ignores its cancellation
// can time out.
func Cancel(lease time.Duration) time.Duration { return lease / 3 }

// EarlyCancel is like Cancel, but so short that the delayed request or reply arrives well before
// the request times out.
func EarlyCancel(lease time.Duration) time.Duration { return BriefWait(lease) / 4 }

// ---- Libraries: the age of a lease ----

// RetryAge is how long after a fault the victim tries the lock again. The call that the fault hit
// may have left a record in the store. A faulty library adopts that old record without renewing it.
// The new lease then ends RetryAge too early, which is enough for the checker to notice.
func RetryAge(lease time.Duration) time.Duration { return lease / 3 }

// RenewalAge is how long a fixed lease is held before it is renewed manually. A renewal directly
// after the grant would hardly move the expiry, and so could not show that it extends the lease.
func RenewalAge(lease time.Duration) time.Duration { return lease / 2 }

// MaxRivalAge is the age at which the contender (the victim's rival) gives up a fixed lease. An
// older lease might expire in the middle of the victim's next calls.
func MaxRivalAge(lease time.Duration) time.Duration { return lease / 3 }

// MinRivalValidity is how much of its lease the contender must have left if a fault has delayed its
// grant. With less, the contender releases the lease, which might otherwise expire before the
// observer has tried the lock.
func MinRivalValidity(lease time.Duration) time.Duration { return lease / 2 }

// ---- Libraries: how often the lock is tried or a lease is queried ----

// ChallengeEvery is the interval between the observer's tries during a long hold. If the lease
// keeps lapsing between renewals, several tries have a chance to hit such a lapse.
func ChallengeEvery(period time.Duration) time.Duration { return period / 4 }

// QueryEvery is the interval at which a holder is asked whether its lease is valid. It bounds how
// long the holder's belief goes unrecorded.
func QueryEvery(lease time.Duration) time.Duration { return lease / 8 }

// TryEvery is the interval between the observer's tries of a lock that should become free. The
// checker lets a lock stay held for a quarter of a period after its release, and several tries fit
// into that time.
func TryEvery(lease time.Duration) time.Duration { return lease / 12 }

// MeasureEvery is the interval between the observer's tries of a crashed holder's lock. The last
// refusal gives the length of the lease, so this is the precision of that measurement.
func MeasureEvery(period time.Duration) time.Duration { return period / 25 }

// RapidTryEvery is the interval between the contender's tries when it looks for a short overlap,
// which a waiter that polls at the usual rate would miss.
func RapidTryEvery(lease time.Duration) time.Duration { return lease / 50 }

// ---- Libraries: waiting for a client's regular requests ----

// RenewalGap is the longest expected time between two requests of a client that renews a lease,
// allowing for a late renewal. It is at least half a period, because renewEvery comes from a
// measurement and may be less than the real interval.
func RenewalGap(renewEvery, period time.Duration) time.Duration {
	return max(3*renewEvery/2, period/2)
}

// PollGap is the longest expected time between two requests of a client that polls, allowing for a
// late poll. It is at most BriefWait, so that a slow poller does not hold up every probe.
func PollGap(pollEvery, lease time.Duration) time.Duration {
	return min(3*pollEvery/2, BriefWait(lease))
}

// NextRenewals is how long a holder gets to learn of a lost lease from its renewals. It covers two
// renewals, because the first may already have been under way when the lease was lost.
func NextRenewals(renewEvery time.Duration) time.Duration { return 2 * renewEvery }

// ---- Applications: waiting for replicas ----

// FirstStart is how long a replica may need to start, as long as the application has not been
// measured. It is generous, because some applications wait for a ttl or more before they first work.
// It matters only for a long lease: the wait is never less than replica.FirstStartLimit.
func FirstStart(lease time.Duration) time.Duration { return 10 * lease }

// Start is how long a replica may need from its start to its first request or work. It is twice the
// measured startup time, plus one lease, because a replica may wait out a lease before it acts.
func Start(startup, lease time.Duration) time.Duration { return 2*startup + lease }

// Attempt is how long another replica gets for one attempt at the lock while a fault delays the
// victim. The time is short, so that the victim's lease, if it has one, does not expire meanwhile.
func Attempt(lease time.Duration) time.Duration { return lease / 4 }

// RestOfAttempt is how long a standby gets, after its first request, to finish its first attempt at
// the lock. A fault that began earlier would test a starting replica, and not a standby.
func RestOfAttempt(lease time.Duration) time.Duration { return lease / 3 }

// AfterRenewal is how long after a renewal a fault begins. The renewal is complete by then. The next
// renewal, at which the leader can notice the fault, is still nearly a whole interval away.
func AfterRenewal(renewEvery time.Duration) time.Duration { return renewEvery / 10 }

// SuccessorWork is how long a fault goes on after another replica has begun to work, so that an
// overlap with the former leader is long enough to show.
func SuccessorWork(lease time.Duration) time.Duration { return lease / 3 }

// NextTasks is added to a wait, so that the replicas have the time to reach their next task. The
// argument is the longest time between two tasks. The result covers two such intervals, because a
// replica may just have missed a task.
func NextTasks(every time.Duration) time.Duration { return 2 * every }

// ---- Applications: telling a leader from replicas that take turns ----

// LeaderGap is a threshold for the time between two units of work. A leader works several times in a
// ttl, so its gaps are shorter. Gaps of LeaderGap or more may mean that the replicas take turns and
// have no leader.
func LeaderGap(ttl time.Duration) time.Duration { return ttl / 2 }

// SkipOverMean returns how long a gap in a replica's work must be to show that the replica skipped a
// unit of work. The argument is the mean gap. With evenly spaced units, a skipped unit would double
// the gap. The spacing varies, so the threshold is less than twice the mean.
func SkipOverMean(mean time.Duration) time.Duration { return mean * 4 / 3 }

// SkipOverLongest is like SkipOverMean, given the longest gap in a run without faults.
func SkipOverLongest(longest time.Duration) time.Duration { return longest * 3 / 2 }

// ---- Measuring a lock ----

// SlowTakeover is a threshold for the measured time of a takeover. If a takeover took longer and
// the host stalled, the takeover is measured again. The stalls may have lengthened it, which would
// also lengthen every limit that is derived from it.
func SlowTakeover(ttl time.Duration) time.Duration { return ttl * 5 / 4 }

// SlowHandOff is like SlowTakeover, for the time of a hand-off.
func SlowHandOff(ttl time.Duration) time.Duration { return ttl / 8 }

// OutlastsCrash is how long a crashed holder's lock must stay taken to show that the lock ends by
// expiry, and not with the holder's connection. It is less than the ttl, because a lease may appear
// shorter in a measurement than it really is.
func OutlastsCrash(ttl time.Duration) time.Duration { return ttl * 3 / 4 }

// MinMeasuredLease is the shortest plausible result of measuring a lease, given the time of a
// takeover. A lease is measured by crashing its holder, and timing the observer's last refused try.
// A result below MinMeasuredLease suggests that the library's tries wait for the lock, and so are
// not refused.
func MinMeasuredLease(takeover time.Duration) time.Duration { return takeover / 4 }

// SameCall is the gap up to which two requests count as parts of one renewal or poll. Two separate
// renewals or polls are assumed to be further apart.
func SameCall(ttl time.Duration) time.Duration { return ttl / 200 }

// BeforeTimeout is the age up to which a request has surely not timed out in its client.
func BeforeTimeout(requestTimeout time.Duration) time.Duration { return requestTimeout / 2 }

// ---- Scheduling probes, and telling the user how long they take ----

// Congestion is the rise in the server's latency at which fewer probes are run side by side. It is
// small, so that the server is relieved long before requests time out.
func Congestion(requestTimeout time.Duration) time.Duration { return requestTimeout / 16 }

// LibraryProbe is about how long a probe of a library takes.
func LibraryProbe(lease time.Duration) time.Duration { return 4 * lease }

// ApplicationProbe is about how long a probe of an application takes. The estimate is based on
// crashRun, the length of the run that measured the takeover after a crash. If nobody took over,
// that run was much longer than a probe, so the estimate has a cap. The cap is based on workLimit,
// the longest time for which a probe waits until some replica works.
func ApplicationProbe(crashRun, workLimit time.Duration) time.Duration {
	return min(2*crashRun, workLimit*3/2)
}

// OverdueExpiry is how long the lock or task of a crashed holder may stay taken before the user is
// told why the measurement takes so long. A lease of ttl would have expired long before.
func OverdueExpiry(ttl time.Duration) time.Duration { return 2 * ttl }
