package subject

// This file re-exports what a lock declares about itself, so that the author of a lock need not
// import package history.

import "github.com/lockproof/lockproof/history"

// A Contract is what the author of a lock declares about its design. The zero value declares
// nothing. See [history.Contract] for the fields.
type Contract = history.Contract

// A LeaseKind says what ends a lease that is not released. It is the type of Contract.Lease.
type LeaseKind = history.LeaseKind

// The kinds of leases.
const (
	// Fixed leases expire after the ttl, unless the caller renews them.
	Fixed = history.Fixed
	// Renewed leases are renewed by the library or by its session, and expire a ttl after the
	// renewals stop.
	Renewed = history.Renewed
	// Connection leases last as long as the holder's connection or process.
	Connection = history.Connection
	// Permanent leases never expire, even if the holder crashes.
	Permanent = history.Permanent
)

// Promises are what a lock claims beyond the five rules that every lock is checked against. The zero
// value promises nothing further. See [history.Promises] for the fields.
type Promises = history.Promises

// Forever is the value of Promises.ShortestLease for a lock whose leases never expire.
const Forever = history.Forever

// The values of Promises.Release, which says what a successful release proves.
const (
	// ReleaseProvesNothing means that a release may succeed even if the lease was lost long before,
	// or the request never reached the store.
	ReleaseProvesNothing = history.ReleaseProvesNothing
	// ReleaseProvesGone means that the lease no longer holds the lock. It may have been lost before
	// the release.
	ReleaseProvesGone = history.ReleaseProvesGone
	// ReleaseProvesHeld means that the lease held the lock until the release.
	ReleaseProvesHeld = history.ReleaseProvesHeld
)
