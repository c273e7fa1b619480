package history

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
)

// ReleaseProof is what a successful release proves.
type ReleaseProof uint8

// The proofs, from weakest to strongest.
const (
	// ReleaseProvesNothing means that a release may succeed even if the lease was lost long
	// before, or the request never reached the store.
	ReleaseProvesNothing ReleaseProof = iota
	// ReleaseProvesGone means that the grant no longer holds the lock. It may have been lost
	// before the release.
	ReleaseProvesGone
	// ReleaseProvesHeld means that the grant held the lock until the release.
	ReleaseProvesHeld
)

// Promises are the guarantees that a lock under test claims, and is checked against. A property
// that the lock does not promise is reported as not applicable (n/a). The zero value promises only
// mutual exclusion. Durations are in true time and apply to a holder that is running. A client is
// undisturbed if no fault has hit it; see Params.Disturbed.
type Promises struct {
	// Holders is the maximum number of concurrent holders: the permits of a semaphore. All shared
	// holders together take one permit. 0 means 1. Properties that assume a single holder are n/a
	// if it is greater than 1.
	Holders int `json:"holders,omitzero"`
	// ShortestLease is the minimum time for which an unreleased grant excludes others, measured
	// from when the last request that extended it was sent. 0 means that a lease may end at any
	// time, Forever that it never expires.
	ShortestLease time.Duration `json:"shortest_lease,omitzero"`
	// ShortestHold is the minimum time, measured from the same request, before a running holder
	// considers its lease expired by its own clock. Any loss reported earlier must come from the
	// store. 0 means no minimum.
	ShortestHold time.Duration `json:"shortest_hold,omitzero"`
	// Release is what a successful release proves.
	Release ReleaseProof `json:"release"`
	// NoRetake promises that a client is never granted a lock that it already holds. Without it,
	// a client may reacquire its own lease, and releasing either grant may end both.
	NoRetake bool `json:"no_retake,omitzero"`
	// EndIsFinal promises that a lease that has ended for its holder never becomes valid again.
	// Without it, a holder may resume if its lease turns out to be intact.
	EndIsFinal bool `json:"end_is_final,omitzero"`
	// LossNotice promises that a holder is notified of every loss, even if its lease has no local
	// expiry.
	LossNotice bool `json:"loss_notice,omitzero"`
	// Tokens promises fencing tokens that increase with every grant.
	Tokens bool `json:"tokens,omitzero"`
	// KeepsTrying promises that a waiting acquire fails only if its caller gives up or the store
	// returns a non-retryable error.
	KeepsTrying bool `json:"keeps_trying,omitzero"`
	// GrantsFree promises that a free lock is never refused as held.
	GrantsFree bool `json:"grants_free,omitzero"`
	// CallLimit is the maximum duration of a release, renewal or close, and of an acquire after
	// its caller gave up. 0 means no limit.
	CallLimit time.Duration `json:"call_limit,omitzero"`
	// TryRoundTrips limits the duration of an undisturbed acquire that does not wait: it may take
	// one poll interval and this many round trips of every client, because every other client may
	// get to the store first. It needs CallLimit. 0 means no limit.
	TryRoundTrips int `json:"try_round_trips,omitzero"`
	// RenewEvery is the maximum interval between a running client's renewals of an automatically
	// renewed lease. 0 means no limit.
	RenewEvery time.Duration `json:"renew_every,omitzero"`
	Resilience
	Fairness
	Cleanup
	// Replicated promises that the lock is granted only once a replica of the server has the grant, so that a
	// failover does not lose it.
	Replicated bool `json:"replicated,omitzero"`
	// RenewalOff promises that a lease can be acquired without automatic renewal, and then
	// expires by its holder's clock. Without it, the workload lets no lease expire.
	RenewalOff bool `json:"renewal_off,omitzero"`
	// FencedOnly weakens mutual exclusion: a partitioned holder may learn of its loss late, and
	// consider its lease valid while another client holds the lock, for example if it relies on
	// notifications instead of a clock. Such overlaps are reported but do not affect the verdict.
	// It requires Tokens, which protect a resource that compares them, or a ShortestLease, during
	// which the store grants the lock to no other client.
	FencedOnly bool `json:"fenced_only,omitzero"`
	// HandOff is the maximum time an undisturbed client waits for a free lock, measured from the
	// release or from when another client abandoned its acquire. 0 means no limit.
	HandOff time.Duration `json:"hand_off,omitzero"`
	// HandOffRoundTrips extends HandOff by this many round trips of the slowest client, which may
	// be next in line.
	HandOffRoundTrips int `json:"hand_off_round_trips,omitzero"`
	// Exact promises that refused acquires and inspects report the holder, its token and an upper
	// bound on its remaining lease, and that a lease reports its remaining validity. Without it,
	// these may be missing or rounded.
	Exact bool `json:"exact,omitzero"`
	// Recovery is the maximum time for which holders may overlap after the store has lost an
	// acknowledged write (Params.LostWrites), or the record was changed from outside (OpTamper).
	// 0 means no limit.
	Recovery time.Duration `json:"recovery,omitzero"`
}

// Resilience has the promises about the networks in which a holder keeps its lease.
type Resilience struct {
	// MaxRoundTrip promises that a running holder keeps an automatically renewed lease if its round
	// trip to the store takes at most this long, whatever other clients do. 0 means that a
	// lease may expire at any time.
	MaxRoundTrip time.Duration `json:"max_round_trip,omitzero"`
	// MaxQuietRoundTrip, if greater, replaces MaxRoundTrip while nobody else wants the lock and
	// there is no outage.
	MaxQuietRoundTrip time.Duration `json:"max_quiet_round_trip,omitzero"`
	// MaxOutage extends the promise of MaxRoundTrip to a holder that is cut off from the store for
	// at most this long. The two limits share one budget: a holder whose round trip takes half of
	// MaxRoundTrip survives an outage of half of MaxOutage.
	MaxOutage time.Duration `json:"max_outage,omitzero"`
}

// Fairness has the promises about the order in which waiters are granted the lock.
type Fairness struct {
	// WaitGrants is the maximum number of grants to other clients while one client waits, in the
	// absence of faults. If the waiter is a reader, grants to other readers in the last HandOff of
	// its wait do not count. 0 means no limit.
	WaitGrants int `json:"wait_grants,omitzero"`
	// WaitRoundTrips is how many of its own round trips an undisturbed acquire may need to take its
	// place among the waiters, or to leave it. The other promises of order apply from then on.
	WaitRoundTrips int `json:"wait_round_trips,omitzero"`
	// FairAfter promises that after a release, an undisturbed waiter is not overtaken by a blocking
	// acquire that began at least this much later. 0 means no fairness.
	FairAfter time.Duration `json:"fair_after,omitzero"`
	// StrictOrder promises that an undisturbed waiter is not overtaken by any acquire that began
	// after the waiter had its place, unless both are readers. Not even a try, a takeover or a
	// disturbed client may overtake the waiter. StrictOrder requires WaitRoundTrips, and FairAfter
	// for histories in which round trips are unknown.
	StrictOrder bool `json:"strict_order,omitzero"`
	// Reserves weakens GrantsFree and Exact: a free lock may be refused, without naming a holder,
	// while another acquire is next in line.
	Reserves bool `json:"reserves,omitzero"`
}

// Cleanup says what an acquire may leave behind in the store, where it delays others.
type Cleanup struct {
	// Withdraws promises that a failed acquire undoes its writes, including a write that is still
	// on its way, and keeps trying to do so for this long. If the client recovers from a fault in
	// that time, HandOff and GrantsFree apply. 0 means that a disturbed acquire may block the lock
	// until somebody takes the lock over.
	Withdraws time.Duration `json:"withdraws,omitzero"`
	// DeadWaiters extends HandOff by this much while a waiter that crashed or was disturbed may
	// still have its place. If it is set, a client that asks again also comes after the waiters
	// that have crashed by then.
	DeadWaiters time.Duration `json:"dead_waiters,omitzero"`
	// RevivesReaders is for a lock that deletes a reader's key to release it. No client can stop a
	// late or repeated request from creating that key again. So a disturbed shared acquire,
	// whatever its result, may block the lock until somebody takes the lock over.
	RevivesReaders bool `json:"revives_readers,omitzero"`
	// RevivesWriters is like RevivesReaders, for exclusive acquires.
	RevivesWriters bool `json:"revives_writers,omitzero"`
}

var releaseProofNames = [...]string{"nothing", "gone", "held"}

// String returns "nothing", "gone" or "held".
func (r ReleaseProof) String() string {
	if int(r) < len(releaseProofNames) {
		return releaseProofNames[r]
	}
	return fmt.Sprintf("proof(%d)", uint8(r))
}

// MarshalText writes "nothing", "gone" or "held".
func (r ReleaseProof) MarshalText() ([]byte, error) {
	if int(r) >= len(releaseProofNames) {
		return nil, fmt.Errorf("unknown release proof %d", uint8(r))
	}
	return []byte(releaseProofNames[r]), nil
}

// UnmarshalText reads what MarshalText writes.
func (r *ReleaseProof) UnmarshalText(b []byte) error {
	return parseName(r, "release proof", b, ReleaseProvesNothing, ReleaseProvesHeld)
}

// Validate returns an error if a promise is out of range or contradicts another.
func (p *Promises) Validate() error {
	switch {
	case p.FencedOnly && !p.Tokens && p.ShortestLease == 0:
		return errors.New("promises: fenced_only needs tokens or a shortest_lease")
	case p.FencedOnly && p.Holders > 1:
		return errors.New("promises: fenced_only needs a lock with one holder")
	case p.StrictOrder && (p.FairAfter == 0 || p.WaitRoundTrips == 0):
		return errors.New("promises: strict_order needs fair_after and wait_round_trips")
	case p.MaxRoundTrip == 0 && max(p.MaxQuietRoundTrip, p.MaxOutage) > 0:
		return errors.New("promises: max_quiet_round_trip and max_outage need max_round_trip")
	}
	return cmp.Or(
		checkDurations("promises:", reflect.ValueOf(*p), Forever),
		inRange("promises: holders", p.Holders, 0, maxClients),
		inRange("promises: wait_grants", p.WaitGrants, 0, maxClients),
		inRange("promises: wait_round_trips", p.WaitRoundTrips, 0, maxClients),
		inRange("promises: try_round_trips", p.TryRoundTrips, 0, maxClients),
		inRange("promises: hand_off_round_trips", p.HandOffRoundTrips, 0, maxClients),
		inRange("promises: release", p.Release, ReleaseProvesNothing, ReleaseProvesHeld),
	)
}

// MarshalJSON writes the promises as in the header of a history.
func (p Promises) MarshalJSON() ([]byte, error) { return json.Marshal(textual(&p)) }

// UnmarshalJSON reads what MarshalJSON writes, and validates it.
func (p *Promises) UnmarshalJSON(b []byte) error {
	*p = Promises{}
	_, err := unmarshalStrict(b, textual(p))
	return cmp.Or(err, p.Validate())
}

// LeasePromises returns the promises of a simple lease lock whose clocks drift by at most driftPPM
// parts per million. In such a lock, a client that wants to take over waits for ttl on its own
// clock, a holder trusts its lease for ttl x (1 - drift) on its own clock, and all responses come
// from the store. These promises are the default for a header that has none.
func LeasePromises(ttl time.Duration, driftPPM int64) Promises {
	if ttl == 0 {
		return Promises{Release: ReleaseProvesHeld, NoRetake: true, EndIsFinal: true}
	}
	margin := time.Duration(scalePPM(int64(ttl), driftPPM))
	return Promises{
		// The clock of a client that takes over may run fast.
		ShortestLease: ttl - margin,
		// The holder gives up one margin early, and its own clock may run fast too.
		ShortestHold: max(0, ttl-2*margin),
		Release:      ReleaseProvesHeld,
		NoRetake:     true,
		EndIsFinal:   true,
	}
}

// String returns the promises as a comma-separated list in English.
func (p Promises) String() string {
	all := []string{"mutual exclusion"}
	switch {
	case p.Holders > 1:
		all[0] = fmt.Sprintf("at most %d holders at once", p.Holders)
	case p.FencedOnly && p.Tokens:
		all[0] = "mutual exclusion at resources that check tokens"
	case p.FencedOnly:
		all[0] = "no mutual exclusion for holders that learn of a loss late"
	}
	add := func(promised bool, format string, args ...any) {
		if promised {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	expires := p.ShortestLease < Forever
	add(p.ShortestLease > 0 && expires, "leases of at least %s", humanize.Time(int64(p.ShortestLease)))
	add(!expires, "grants that never expire")
	add(p.ShortestHold > 0 && p.ShortestHold < Forever, "holds of at least %s", humanize.Time(int64(p.ShortestHold)))
	add(p.Release == ReleaseProvesHeld, "a successful release proves that the lock was held")
	add(p.Release == ReleaseProvesGone, "a successful release proves that the grant has ended")
	add(p.NoRetake, "no grant to a client that holds the lock")
	add(p.EndIsFinal, "an ended lease stays ended")
	add(p.LossNotice, "notice of every loss")
	add(p.Tokens, "fencing tokens")
	add(p.KeepsTrying, "waiting until granted or given up")
	add(p.GrantsFree, "a free lock is not refused")
	add(p.Reserves, "unless it is reserved for a waiter")
	add(p.RenewalOff, "leases without renewal")
	add(p.CallLimit > 0, "calls that return within %s", humanize.Time(int64(p.CallLimit)))
	add(p.TryRoundTrips > 0, "tries within %s of every client", humanize.Counted(p.TryRoundTrips, "round trip"))
	add(p.RenewEvery > 0, "a renewal every %s", humanize.Time(int64(p.RenewEvery)))
	add(p.MaxRoundTrip > 0, "leases kept at a round trip of %s", humanize.Time(int64(p.MaxRoundTrip)))
	add(p.MaxQuietRoundTrip > 0, "or of %s without contention", humanize.Time(int64(p.MaxQuietRoundTrip)))
	add(p.MaxOutage > 0, "or through an outage of %s", humanize.Time(int64(p.MaxOutage)))
	add(p.WaitGrants > 0, "at most %s to others while one waits", humanize.Counted(p.WaitGrants, "grant"))
	add(p.WaitRoundTrips > 0, "a place in the queue within %s", humanize.Counted(p.WaitRoundTrips, "round trip"))
	add(p.FairAfter > 0, "no waiter overtaken by one that arrived %s later", humanize.Time(int64(p.FairAfter)))
	add(p.StrictOrder, "not even by a try or a takeover")
	add(p.HandOff > 0, "hand-off to a waiter within %s", humanize.Time(int64(p.HandOff)))
	add(p.HandOffRoundTrips > 0, "plus %s", humanize.Counted(p.HandOffRoundTrips, "round trip"))
	add(p.DeadWaiters > 0, "plus %s behind dead waiters", humanize.Time(int64(p.DeadWaiters)))
	add(p.Withdraws > 0, "failed acquires withdrawn for up to %s", humanize.Time(int64(p.Withdraws)))
	add(p.RevivesReaders, "readers that a late request may revive")
	add(p.RevivesWriters, "writers that a late request may revive")
	add(p.Replicated, "no grant before a replica has it")
	add(p.Exact, "exact answers about leases")
	add(p.Recovery > 0, "recovery from a lost write within %s", humanize.Time(int64(p.Recovery)))
	return strings.Join(all, ", ")
}
