// Package timing is the table of the times by which probes act: how long they wait, how often they
// try the lock, and how large their faults are. Each function is one entry of the table. Nearly every
// entry is a multiple or a fraction of a time that belongs to the lock, such as its ttl, so that the
// same probes suit a lease of a second and a lease of a minute. The limits by which a history is
// judged are in a table of their own, package limits.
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

// MaxStretch is the most that is added to a wait to make up for stalls of the host. The limit
// parameter is the normal length of the wait. Without this bound, a probe might never end on a host
// that keeps stalling.
func MaxStretch(limit time.Duration) time.Duration { return 4 * limit }

// MinStretch is the least time that remains of a wait after it has been extended for stalls. Each
// time a wait runs out, executor.Driver.Timer adds up the stalls so far to see whether to extend it.
// That is slow, and a series of tiny extensions would do it again and again. The limit parameter is
// the normal length of the wait.
func MinStretch(limit time.Duration) time.Duration { return limit / 8 }

// PollBackoff is how long a probe may leave a condition untested while nothing happens, if it has waited for the given
// time already. Each test wakes the probe, which costs a jump if idle time is skipped.
func PollBackoff(waited time.Duration) time.Duration { return waited / 100 }

// LoadPoll is the time between two tests of whether an application's load must be suspended.
func LoadPoll(lease time.Duration) time.Duration {
	return min(max(50*time.Millisecond, lease/100), time.Second)
}

// ---- All probes: the length and size of faults ----

// BriefFault is the length of a fault that should do no harm. It is less than the default timeout
// of a request, which is a sixth of the ttl.
func BriefFault(lease time.Duration) time.Duration { return lease / 8 }

// StoreShift is how far the store's clock is set ahead, or how far a copy of the store lags behind.
// It is more than a whole lease, so that even a lease that has just been renewed is affected.
func StoreShift(period time.Duration) time.Duration { return 2 * period }

// LagBeforeRetry replaces StoreShift as the lag of the store's copy if the victim is to retry its
// acquire. The lag is more than the default timeout of a request, so an acquire that waits for the
// copy fails. The lag is less than a lease, so the record of that acquire is still there when the copy
// has caught up.
func LagBeforeRetry(period time.Duration) time.Duration { return period / 2 }

// LibraryClockShift is how far the clock of a library's client is set wrong. The shift is longer than
// any wait of a script. It is so large because a library may tolerate a clock error in proportion to
// its lease, and a shift within that tolerance would show nothing.
func LibraryClockShift(period time.Duration) time.Duration { return 60 * period }

// LeaderClockShift is like LibraryClockShift, for a replica of an application with a leader.
func LeaderClockShift(lease time.Duration) time.Duration { return 100 * lease }

// TaskClockShift is like LibraryClockShift, for a replica of an application with tasks. The shift is
// enough to make any lease look expired, but not much more. A replica whose clock is ahead may
// schedule a task by that clock. For the other replicas, the task then falls due later by the length
// of the shift, and with a large shift only after the probe has ended.
func TaskClockShift(period time.Duration) time.Duration { return 2 * period }

// Latency is the delay, each way, of a replica's slow network. A round trip then takes half a
// lease, so a renewal is late but can still succeed.
func Latency(lease time.Duration) time.Duration { return lease / 4 }

// RaceDelay is how long a request or reply about a task is delayed, so that another replica has more
// time to take the same task by mistake. The delay is too short for a lease to expire, so a correct
// lock must still keep the task from running twice.
func RaceDelay(lease time.Duration) time.Duration { return min(lease/5, time.Second/2) }

// RequeueRaces is the time after which a probe begins no further race for the task of a crashed
// replica. Each race must first wait for a lease to expire, which takes minutes in some queues.
const RequeueRaces = 30 * time.Second

// ---- Libraries: holds ----

// PastExpiry is how long a lease that the library renews is held between two tries of the observer.
// It is a little more than one period, so the lease expires before the second try unless the renewals
// work.
func PastExpiry(period time.Duration) time.Duration { return 7 * period / 6 }

// Overstay is a time that clearly outlasts a lease that is not renewed.
func Overstay(period time.Duration) time.Duration { return 3 * period / 2 }

// LongHold is the length of a hold that tests renewals. A lease that is never renewed expires after
// one period, and a lease that is renewed only once expires within two. A hold of three periods shows
// both bugs.
func LongHold(period time.Duration) time.Duration { return 3 * period }

// Marathon is the longest hold. It exposes a lock that allows only a limited number of renewals. It
// also exposes a lock whose renewals each extend the lease by a little less than the time since the
// previous renewal, so that the lease slowly runs out.
func Marathon(period time.Duration) time.Duration { return 25 * period }

// FullTurn is used in a script that keeps the victim waiting for longer than a fixed lease lasts. One
// lease of the contender is too short for that, so the contender repeatedly releases the lock and at
// once acquires it again. FullTurn is how long it holds the lock each time. That is most of the
// lease, but leaves time to release before the lease expires.
func FullTurn(lease time.Duration) time.Duration { return 2 * lease / 3 }

// Burst is the longest time for which the clients of a burst acquire and release the lock as fast as
// they can. A race between them may leave a record in the store that blocks everyone until it
// expires. The time spans several periods, so that the burst can go on after that.
func Burst(period time.Duration) time.Duration { return 3 * period }

// BlindBurst is like Burst, for a lock whose requests cannot be seen. No fault can be aimed at those
// requests to provoke a race. Only chance finds one, so the burst must be long enough for thousands
// of grants.
func BlindBurst(period time.Duration) time.Duration { return 20 * period }

// BurstStall is a threshold for the total length of the host's stalls during a blind burst (see
// BlindBurst). Such a burst needs many grants to find a race. If it had few, and the host stalled for
// longer than this, the host is blamed, and the probe does not count as a pass. The parameter is the
// time limit of the burst.
func BurstStall(burst time.Duration) time.Duration { return burst / 2 }

// ---- Libraries: short waits, which leave most of a lease for the next calls ----

// BriefWait limits the wait for something that may never come, such as the next request of a
// waiter that does not poll.
func BriefWait(lease time.Duration) time.Duration { return lease / 6 }

// FixedSettle limits the wait for the victim to react to the start or the end of a fault, if the
// victim's lease is fixed. With other leases the limit is BriefWait, and is extended when the host
// stalls. A fixed lease could expire during an extended wait, so its limit is never extended, and is
// longer from the start instead.
func FixedSettle(lease time.Duration) time.Duration { return lease / 3 }

// Overtake limits the wait for a call to return while a fault delays an earlier request of the same
// client. The wait may be in vain: if the client has only one connection, the call is stuck behind
// the delayed request. The limit is short, because a probe may wait twice, and the client's lease
// must outlast both waits.
func Overtake(lease time.Duration) time.Duration { return lease / 8 }

// Cancel limits the wait for a canceled call to return, while a fault holds back its request or
// reply. The fault ends after that wait. The limit is more than the default timeout of a request. So
// if the call ignores its cancellation, its request still has time to fail with a timeout.
func Cancel(lease time.Duration) time.Duration { return lease / 3 }

// EarlyCancel is like Cancel, but so short that the fault ends, and the delayed request or reply
// arrives, well before the request times out.
func EarlyCancel(lease time.Duration) time.Duration { return BriefWait(lease) / 4 }

// CallRecovery limits the wait for the victim to get over a fault that has hit one of its calls. The
// limit leaves time for a slow timeout, but ends before a record that the call has written expires.
func CallRecovery(lease time.Duration) time.Duration { return 2 * lease / 3 }

// QuietAfterFault is how long the victim must be quiet, with no request and no reply, before the
// probe assumes that it has got over a fault. It is longer than the time between two requests of one
// renewal, and much shorter than the time between two renewals.
func QuietAfterFault(lease time.Duration) time.Duration { return lease / 25 }

// ---- Libraries: the age of a lease ----

// RetryAge is how long after the start of a fault the victim tries the lock again. For example, c0's
// acquire writes a record, but the reply is lost. When c0 tries again, a faulty library finds its own
// record, and reports a grant without renewing that record. The new lease then expires with the old
// record, RetryAge too early, which is enough for the checker to notice.
func RetryAge(lease time.Duration) time.Duration { return lease / 3 }

// RenewalAge is how long a fixed lease is held before it is renewed manually. A renewal directly
// after the grant would hardly move the expiry, and so could not show that it extends the lease.
func RenewalAge(lease time.Duration) time.Duration { return lease / 2 }

// MaxRivalAge is the age beyond which the contender (the victim's rival) releases a fixed lease
// before the probe goes on. An older lease might expire in the middle of the victim's next calls.
func MaxRivalAge(lease time.Duration) time.Duration { return lease / 3 }

// MinRivalValidity is how much of its lease the contender (the victim's rival) must have left if a
// fault has delayed its grant. Such a lease may be mostly over, because it can count from when the
// request was sent. With less left, the contender releases the lease, which might otherwise expire
// before the observer has tested that the lock is taken.
func MinRivalValidity(lease time.Duration) time.Duration { return lease / 2 }

// ---- Libraries: how often the lock is tried or a lease is queried ----

// ChallengeEvery is the interval between the observer's tries during a long hold. If the lease
// keeps lapsing between renewals, several tries have a chance to hit such a lapse.
func ChallengeEvery(period time.Duration) time.Duration { return period / 4 }

// QueryEvery is the interval at which a probe asks a holder whether its lease is still valid, and
// records the answer. The history thus shows, to within this interval, for how long the holder
// believed that it had the lock.
func QueryEvery(lease time.Duration) time.Duration { return lease / 8 }

// TryEvery is the interval between the observer's tries of a lock that should become free. The
// checker lets a lock stay held for a quarter of a period after its release, and several tries fit
// into that time.
func TryEvery(lease time.Duration) time.Duration { return lease / 12 }

// MeasureEvery is the interval between the observer's tries of a crashed holder's lock. Each refused
// try shows that the lease has lasted until then, so the last one measures the length of the lease.
// The interval is the precision of that measurement.
func MeasureEvery(period time.Duration) time.Duration { return period / 25 }

// RapidTryEvery is the interval between the contender's tries when it looks for a short overlap,
// which a waiter that polls at the usual rate would miss.
func RapidTryEvery(lease time.Duration) time.Duration { return lease / 50 }

// ---- Libraries: waiting for a client's regular requests ----

// RenewalGap is the longest expected time between two requests of a client that renews a lease,
// allowing for a late renewal. The parameter renewEvery is the measured interval between renewals.
// The measurement can be too low, for example if retries were taken for renewals, so the result is at
// least half a period.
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

// FirstStart is how long a replica may need to start in the application's first run, before anything
// has been measured. It is generous, because some applications wait for a ttl or more before they
// first work. It matters only for a long lease: the wait is never less than replica.FirstStartLimit.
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

// AfterRenewal is how long after a leader's renewal a fault begins. That is the worst moment for a
// leader that notices a fault only when a renewal fails. The last renewal has just had time to
// complete, and the next is nearly a whole interval away.
func AfterRenewal(renewEvery time.Duration) time.Duration { return renewEvery / 10 }

// LateGrant is how long the reply to a starting replica is delayed, to test from when the replica
// counts its lease. Only a quarter of the lease is left when the reply arrives. A
// longer delay would make more replicas time out, and never see the reply.
func LateGrant(lease time.Duration) time.Duration { return lease * 3 / 4 }

// LateRenewal is like LateGrant, for the reply to a leader's renewal. Suppose that the leader relies
// on its lease for a time T after each reply. The delay must be less than T-renewEvery, or the leader
// gives up before the reply comes. It must be more than lease-T+workEvery, or no unit of work need
// follow the end of the lease. The result is midway between these bounds, whatever T is.
func LateRenewal(lease, renewEvery, workEvery time.Duration) time.Duration {
	return (lease - renewEvery + workEvery) / 2
}

// RivalMargin is how long after the end of a lease a rival asks for the lock. The server began that lease a
// little after the request had left the proxy, and a rival that is refused may not ask again for long.
const RivalMargin = 20 * time.Millisecond

// LeadPoll is the time between two looks at the requests of a leader, for the moment at which a rival is to
// ask for its lock. An expiry is foreseen, so only a release is noticed this much later.
func LeadPoll(lease time.Duration) time.Duration { return max(10*time.Millisecond, lease/200) }

// SuccessorWork is how long a fault goes on after another replica has begun to work, so that an
// overlap with the former leader is long enough to show.
func SuccessorWork(lease time.Duration) time.Duration { return lease / 3 }

// WithoutRenewal is how long a leader's renewals are held up while a former leader comes back. In that
// time a standby must find the lock free, if the former leader has freed it, and begin to work. A longer
// time would not help, because a careful leader stops working before its lease ends.
func WithoutRenewal(lease time.Duration) time.Duration { return lease * 3 / 4 }

// NextTasks is added to a wait, so that the replicas have the time to reach their next task. The
// argument is the longest time between two tasks. The result covers two such intervals, because a
// replica may just have missed a task.
func NextTasks(every time.Duration) time.Duration { return 2 * every }

// Prefetch is how long a replica that has begun its first task gets to claim further tasks in the
// background. It is enough for a few requests, and ends well before a task that a fault can hit.
const Prefetch = 25 * time.Millisecond

// ---- Applications: telling a leader from replicas that take turns ----

// LeaderGap is a threshold for the usual time between two units of work. A real leader is expected to
// work several times in a ttl, so its gaps are shorter. An application with gaps of LeaderGap or more
// may have no leader: its replicas may take the lock anew for each unit of work.
func LeaderGap(ttl time.Duration) time.Duration { return ttl / 2 }

// SkipOverMean returns how long a gap in a replica's work must be to show that the replica skipped a
// unit of work, and so really stopped while another replica worked. The parameter is the mean gap. If
// units were evenly spaced, a skipped unit would double the gap. Real gaps vary, so the threshold is
// lower, in order not to miss a skipped unit.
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
// expiry. A lock that ends with the holder's connection would be free much sooner. The threshold is
// less than the ttl, because the measurement gives only a lower bound for how long the lock stayed
// taken.
func OutlastsCrash(ttl time.Duration) time.Duration { return ttl * 3 / 4 }

// MinMeasuredLease is the shortest plausible result of measuring a lease, given the time of a
// takeover. To measure a lease, its holder is crashed, and the observer keeps trying the lock. The
// lease is taken to last until the last refused try, so the result should be close to the time of the
// takeover. But in some libraries a try waits for the lock instead of being refused. The result is
// then far too short, and says nothing about the lease.
func MinMeasuredLease(takeover time.Duration) time.Duration { return takeover / 4 }

// SameCall is used in measuring how often a client renews or polls. One renewal or poll may send
// several requests in quick succession. So two requests that are at most SameCall apart count as
// parts of the same renewal or poll.
func SameCall(ttl time.Duration) time.Duration { return ttl / 200 }

// BeforeTimeout is a time well within a client's timeout for requests. A client that sent a request
// less than this time ago has not yet given up on it.
func BeforeTimeout(requestTimeout time.Duration) time.Duration { return requestTimeout / 2 }

// ---- Scheduling probes, and telling the user how long they take ----

// Congestion is the rise in the server's latency at which fewer probes are run side by side. It is
// small, so that the server is relieved long before requests time out.
func Congestion(requestTimeout time.Duration) time.Duration { return requestTimeout / 16 }

// OverdueExpiry is how long the lock or task of a crashed holder may stay taken before the user is
// told why the measurement takes so long. A lease of ttl would have expired long before.
func OverdueExpiry(ttl time.Duration) time.Duration { return 2 * ttl }
