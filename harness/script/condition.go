package script

// A Condition holds if an acquire of the handle Of is in a state, or if the lock or the probe is.
type Condition struct {
	State   State
	Of      Handle
	Negated bool
}

// Not returns the opposite of c. For a handle, that means that none of its acquires is in the state.
func Not(c Condition) Condition {
	c.Negated = !c.Negated
	return c
}

// State is what a condition asks about.
type State int

// The states of an acquire.
const (
	// Waiting: it has not returned.
	Waiting State = iota + 1
	// Holding: it was granted, and no release was asked for. The lease may have ended.
	Holding
	// Open: it is waiting or holding, or its release has not returned.
	Open
	// Busy: one of its calls has not returned.
	Busy
	// Granted: it was granted at some time.
	Granted
	// Released: its release has succeeded. Unreleased: it has failed, and may be repeated.
	Released
	Unreleased
	// Believed: it is holding, and its holder knows of no expiry or loss. If the lock has a loss
	// signal, only that counts.
	Believed
	// Superseded: it is of the first lock, which another role has been granted since, in a conflicting mode.
	Superseded
	// Outlived: its lease may have ended for lack of a renewal, and no fault has hit its client.
	Outlived
	// Aging: its lease is not renewed, and a third of it has passed.
	Aging
	// ShortLived: it was granted with less than half of a lease left.
	ShortLived
	// Reading: it is shared.
	Reading
	// Stale: it is holding, and superseded or as old as a lease that is not renewed.
	Stale
	// Current: it is holding the first lock, and not stale.
	Current
	// Newest: it is holding, and no other that is was granted later.
	Newest
	// Reentered: it has an inner lease.
	Reentered
	// Renewable: its lease can be renewed manually.
	Renewable
)

// The states of the lock and of the probe.
const (
	// SharedMode and DeclaredPermanent are what the subject declares.
	SharedMode State = iota + 100
	DeclaredPermanent
	// These are as in history.Profile. Measured means that the takeover time is known, and SendsRenewals
	// that a holder repeats a request.
	Measured
	Permanent
	Renewed
	SendsRenewals
	// Serverless: the lock sends no requests.
	Serverless
	// ThreadsExclude: the lock is not shared by the threads of a client.
	ThreadsExclude
	// OwesLossSignal: the lock has a loss signal, and another client's grant proves a loss.
	OwesLossSignal
	// Faultless: the probe has no fault. Armed: it has one in the current step. Disturbed: one has fired.
	Faultless
	Armed
	Disturbed
	// Starved: the host has stalled for a third of a lease.
	Starved
	// Leaving: the probe's reaction is Leaves.
	Leaving
	// Silent: the victim has sent no request that names the first lock for a Gap.
	Silent
	// Settled: the victim has acted on the start or the end of the fault, whichever was last. A delayed request
	// has been applied, and its calls have returned or polled again.
	Settled
	// InDoubt: the victim's session may still expire because of the fault.
	InDoubt
	// Reconnecting: the fault was one of the server, and so recent that a pool may still have broken connections.
	Reconnecting
)

// Of returns the condition that an acquire of h is in the state s.
func (s State) Of(h Handle) Condition { return Condition{State: s, Of: h} }

// Is returns the condition that the lock or the probe is in the state s.
func Is(s State) Condition { return Condition{State: s} }

// A Span is a time, as a multiple of a unit. The zero Span is no limit.
type Span struct {
	Unit  Unit
	Times float64
	// Elastic means that the time in which the host stalls does not count.
	Elastic bool
}

// Unit is a time that depends on the lock.
type Unit int

// The units.
const (
	Millisecond Unit = iota + 1
	// These are as in history.Timing. PatienceBound is the victim's.
	PeriodBound
	LeaseBound
	ExpiryBound
	ReleaseBound
	WakeUpBound
	SilenceBound
	PatienceBound
	// Renewal is the interval between a holder's requests.
	Renewal
	// Gap is a time in which a client that renews or polls sends a request.
	Gap
	// RestOfPeriod is what is left of the period that began with the fault.
	RestOfPeriod
	// RestOfDoubt is how much longer the victim is InDoubt.
	RestOfDoubt
	// RestOfReconnect is how much longer the clients are Reconnecting.
	RestOfReconnect
	// TakeoverLimit is how long a lock that is being measured may stay with a crashed holder.
	TakeoverLimit
)

// Margin is the factor by which a script outwaits a bound, so that the history shows it exceeded.
const Margin = 1.125

// The spans.
var (
	// NoWait goes on at once.
	NoWait = Span{Unit: Millisecond}
	// Instant separates a grant from the release of another lease. At the same time, they would not overlap.
	Instant = Span{Unit: Millisecond, Times: 1}
	// Brief leaves most of a lease. It limits the wait for what may never come, such as the next request
	// of a waiter that does not poll.
	Brief = Span{Unit: LeaseBound, Times: 1.0 / 6}
	// LongHold shows a lock that fails to renew in the second lease, and one that renews only once in the third.
	LongHold = Span{Unit: PeriodBound, Times: 3}
	// LongestHold shows a lock that counts its renewals, or whose credit runs out.
	LongestHold = Span{Unit: PeriodBound, Times: 25}
	// Overstay outlasts a lease that is not renewed.
	Overstay = Span{Unit: PeriodBound, Times: 1.5}
	// Expiry lets a waiter take over from a holder that does not renew.
	Expiry = Span{Unit: ExpiryBound, Times: 1, Elastic: true}
)

// Beyond returns a span that exceeds a bound.
func Beyond(bound Unit) Span { return Span{Unit: bound, Times: Margin, Elastic: true} }

// Times returns a multiple of u.
func (u Unit) Times(n float64) Span { return Span{Unit: u, Times: n} }
