// Package oracle says what the reference lock guarantees beyond the five rules and its
// [history.Promises]. These guarantees are the test oracle of that lock: they are exact enough to catch
// its mutants, but no library's documentation would state them, so users never declare them.
//
// Package reference computes the [Guarantees] from a lock's settings. The executor draws networks that
// put them to the test, and stores them in the header of the history. From there they reach
// linearizability/internal/oraclerules, which has the checks. docs/internals/oracle.md lists them.
package oracle

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
)

// The names of the properties that the guarantees enable.
const (
	Recovery          = "recovery"
	HolderAnswers     = "holder-answers"
	RemainingTime     = "remaining-time"
	CallReturns       = "call-returns"
	AcquirePersists   = "acquire-persists"
	NoSpuriousRefusal = "no-spurious-refusal"
	HandOff           = "hand-off"
	Starvation        = "starvation"
	Fairness          = "fairness"
	RenewalInterval   = "renewal-interval"
	LeaseRenewed      = "lease-renewed"
)

// Guarantees are the limits that one configuration of the reference lock keeps to. Any other lock has
// the zero value. Durations are in true time, and apply to a client that is running. A client is
// undisturbed if no fault has hit it; see history.Params.Disturbed.
type Guarantees struct {
	// KeepsTrying guarantees that a waiting acquire fails only if its caller gives up or the store
	// returns a non-retryable error.
	KeepsTrying bool `json:"keeps_trying"`
	// GrantsFree guarantees that a free lock is never refused as held.
	GrantsFree bool `json:"grants_free"`
	// CallLimit is the maximum duration of a release, renewal or close, and of an acquire after
	// its caller gave up. 0 means no limit.
	CallLimit time.Duration `json:"call_limit"`
	// TryRoundTrips limits the duration of an undisturbed acquire that does not wait: it may take
	// one poll interval and this many round trips of every client, because every other client may
	// get to the store first. It needs CallLimit. 0 means no limit.
	TryRoundTrips int `json:"try_round_trips"`
	// TryWatch extends the limit of TryRoundTrips by this much once a client has been disturbed or a
	// lease has expired, because a try then stays to watch a holder or waiter that may have died.
	TryWatch time.Duration `json:"try_watch"`
	// RenewEvery is the maximum interval between a running client's renewals of an automatically
	// renewed lease. 0 means no limit.
	RenewEvery time.Duration `json:"renew_every"`
	// HandOff is the maximum time an undisturbed client waits for a free lock, measured from the
	// release or from when another client abandoned its acquire. 0 means no limit.
	HandOff time.Duration `json:"hand_off"`
	// HandOffRoundTrips extends HandOff by this many round trips of the slowest client, which may
	// be next in line.
	HandOffRoundTrips int `json:"hand_off_round_trips"`
	// Exact guarantees that refused acquires and inspects report the holder, its token and an upper
	// bound on its remaining lease, and that a lease reports its remaining validity. Without it,
	// these may be missing or rounded.
	Exact bool `json:"exact"`
	// Recovery is the maximum time for which holders may overlap after the store has lost an
	// acknowledged write (Params.LostWrites), or the record was changed from outside (OpTamper).
	// 0 means no limit.
	Recovery time.Duration `json:"recovery"`

	// MaxRoundTrip guarantees that a running holder keeps an automatically renewed lease if its round
	// trip to the store takes at most this long, whatever other clients do. 0 means that a
	// lease may expire at any time.
	MaxRoundTrip time.Duration `json:"max_round_trip"`
	// MaxQuietRoundTrip, if greater, replaces MaxRoundTrip while nobody else wants the lock and
	// there is no outage.
	MaxQuietRoundTrip time.Duration `json:"max_quiet_round_trip"`
	// MaxOutage extends the guarantee of MaxRoundTrip to a holder that is cut off from the store for
	// at most this long. The two limits share one budget: a holder whose round trip takes half of
	// MaxRoundTrip survives an outage of half of MaxOutage.
	MaxOutage time.Duration `json:"max_outage"`

	// WaitGrants is the maximum number of grants to other clients while one client waits, in the
	// absence of faults. If the waiter is a reader, grants to other readers in the last HandOff of
	// its wait do not count. 0 means no limit.
	WaitGrants int `json:"wait_grants"`
	// WaitRoundTrips is how many of its own round trips an undisturbed acquire may need to take its
	// place among the waiters, or to leave it. The other guarantees of order apply from then on.
	WaitRoundTrips int `json:"wait_round_trips"`
	// FairAfter guarantees that after a release, an undisturbed waiter is not overtaken by a blocking
	// acquire that began at least this much later. 0 means no fairness.
	FairAfter time.Duration `json:"fair_after"`
	// StrictOrder guarantees that an undisturbed waiter is not overtaken by any acquire that began
	// after the waiter had its place, unless both are readers. Not even a try, a takeover or a
	// disturbed client may overtake the waiter. StrictOrder requires WaitRoundTrips, and FairAfter
	// for histories in which round trips are unknown.
	StrictOrder bool `json:"strict_order"`
	// Reserves weakens GrantsFree and Exact: a free lock may be refused, without naming a holder,
	// while another acquire is next in line.
	Reserves bool `json:"reserves"`

	// Withdraws guarantees that a failed acquire undoes its writes, including a write that is still
	// on its way, and keeps trying to do so for this long. If the client recovers from a fault in
	// that time, HandOff and GrantsFree apply. 0 means that a disturbed acquire may block the lock
	// until somebody takes the lock over.
	Withdraws time.Duration `json:"withdraws"`
	// DeadWaiters extends HandOff by this much while a waiter that crashed or was disturbed may
	// still have its place. If it is set, a client that asks again also comes after the waiters
	// that have crashed by then.
	DeadWaiters time.Duration `json:"dead_waiters"`
	// RevivesReaders is for a lock that deletes a reader's key to release it. No client can stop a
	// late or repeated request from creating that key again. So a disturbed shared acquire,
	// whatever its result, may block the lock until somebody takes the lock over.
	RevivesReaders bool `json:"revives_readers"`
	// RevivesWriters is like RevivesReaders, for exclusive acquires.
	RevivesWriters bool `json:"revives_writers"`
}

// SlowNetwork returns how much longer than p.LivenessTTLs a free lock may go ungranted after the faults
// of a random run, because of the round trips that g allows. The run lasts longer by as much.
//
// A waiter has to outlast a lease and the dead waiters, take its place, and be handed the lock. The
// round trips of the last two first use up what the waits leave of p.LivenessTTLs. So the result is 0
// on a fast network, and for a lock without guarantees.
//
//	stated      |--------------- LivenessTTLs ----------------|- SlowNetwork -|
//	guaranteed  |- ttl -|- DeadWaiters -|- HandOff -|------ round trips ------|
func (g Guarantees) SlowNetwork(p *history.Params) time.Duration {
	if len(p.RoundTrips) == 0 {
		return 0
	}
	trips := RoundTrips(p, g.WaitRoundTrips+g.HandOffRoundTrips, slices.Max(p.RoundTrips))
	waits := p.TTL + g.DeadWaiters + g.HandOff
	spare := max(0, time.Duration(p.LivenessTTLs)*p.TTL-waits)
	return max(0, trips-spare)
}

// RoundTrips is how long n requests in a row may take. Each takes the time roundTrip, and the
// first may also have to open a connection. The function computes in floating point to avoid an
// overflow, and returns at most history.Forever.
func RoundTrips(p *history.Params, n int, roundTrip time.Duration) time.Duration {
	if n == 0 {
		return 0
	}
	return time.Duration(min(float64(n)*float64(roundTrip)+float64(p.Reconnect), float64(history.Forever)))
}
