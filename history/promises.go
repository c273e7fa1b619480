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
	"github.com/lockproof/lockproof/internal/textfile"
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

// Promises are what a lock's documentation claims beyond the five rules that every lock is checked
// against. The zero value promises nothing further. Durations are in true time, and apply to a
// holder that is running.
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
	// store. 0 means no minimum. It is checked only together with ShortestLease.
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
	}
	return cmp.Or(
		checkDurations("promises:", reflect.ValueOf(*p), Forever),
		inRange("promises: holders", p.Holders, 0, maxClients),
		inRange("promises: release", p.Release, ReleaseProvesNothing, ReleaseProvesHeld),
	)
}

// MarshalJSON writes the promises as in the header of a history.
func (p Promises) MarshalJSON() ([]byte, error) { return json.Marshal(textual(&p)) }

// UnmarshalJSON reads what MarshalJSON writes, and validates it.
func (p *Promises) UnmarshalJSON(b []byte) error {
	*p = Promises{}
	err := textfile.Unmarshal(b, textual(p))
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
	add(p.RenewalOff, "leases without renewal")
	add(p.Replicated, "no grant before a replica has it")
	return strings.Join(all, ", ")
}
