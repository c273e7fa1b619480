package subject

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Env is the environment of one client, from its start until it crashes or the run ends.
type Env struct {
	// Client is the index of the client, from 0.
	Client int
	// Owner is the name of the client: "c0", "c1" and so on. It stays the same after a restart.
	Owner string
	// Settings say how the lock must be configured. They may differ between the clients of a run.
	Settings Settings

	// Store is the client's connection to the store that all clients share. A request or its reply
	// may be lost, and the call then blocks until its context ends; see [WithTimeout].
	Store RawStore
	// Server says how to reach the real server. It is set only if Spec.RealServer is.
	Server Server

	// Runtime starts goroutines, sleeps and draws random numbers. Its clock is monotonic, and keeps
	// counting while the host is suspended.
	Runtime lock.Runtime
	// Monotonic reads a monotonic clock that does not advance while the host is suspended, as
	// CLOCK_MONOTONIC does on Linux.
	Monotonic func() time.Duration
	// Wall reads the client's wall clock, as the time since an epoch that all clients share. Clock
	// faults make it wrong, and make it jump.
	Wall func() time.Duration

	// Observe must be notified of every renewal of a lease. It is never nil.
	Observe Observer
	// Fail aborts the run because the lock cannot be tested, for example because a process that it
	// needs has exited. The error is not a verdict on the lock.
	Fail func(error)
}

// Settings are the lease settings with which a client must configure its lock.
type Settings struct {
	// TTL is how long a lease lasts without a renewal.
	TTL time.Duration
	// RenewEvery is the interval at which a holder renews its lease. It is at most a third of TTL.
	RenewEvery time.Duration
	// PollEvery is the interval at which a waiting client checks whether the lock is free.
	PollEvery time.Duration
	// RequestTimeout is how long a client waits for the reply to one request.
	RequestTimeout time.Duration
	// MaxClockDriftPPM is the error in the rate of a client's clock that the lock must tolerate, in
	// parts per million.
	MaxClockDriftPPM int64
}

// An Observer records the renewals of a client's leases, which a test cannot otherwise see because
// the lock performs them in the background.
type Observer interface {
	// RenewInvoked reports that the lock is about to renew the lease.
	RenewInvoked(Lease)
	// RenewReturned reports the result of that renewal. lost is true if err proves that the lease is
	// lost. After any other error, the renewal may or may not have taken effect.
	RenewReturned(l Lease, err error, lost bool)
}

// A RawStore is a [lock.Store] that also has unconditional writes. A lock that calls them must set
// Spec.Raw, because not every real store has them.
type RawStore interface {
	lock.Store
	// Put writes value whatever the key holds, and returns the new revision.
	Put(ctx context.Context, key string, value []byte) (lock.Revision, error)
	// Remove deletes key whatever it holds. A missing key is not an error.
	Remove(ctx context.Context, key string) error
}

// A ConditionalStore is a store whose writes can depend on the current value, as with the condition
// expressions of DynamoDB. If a lock sets Spec.ValueConditions, Env.Store implements it.
type ConditionalStore interface {
	// PutIf writes value if cond returns true for the current value, which is nil if the key does
	// not exist. Otherwise the error wraps [lock.ErrConflict]. The store may call cond late or twice,
	// so cond must be a pure function.
	PutIf(ctx context.Context, key string, value []byte, cond func(current []byte) bool) (lock.Revision, error)
}
