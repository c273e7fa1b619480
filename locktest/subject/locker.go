package subject

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// A Locker is one client's instance of the lock library. Several goroutines may call it at once.
type Locker interface {
	// Acquire acquires the lock called name. With opts.Try it does not wait, and returns a
	// *[HeldError] if another client holds the lock. Otherwise it waits until ctx ends.
	//
	// A *HeldError and an error that wraps [ErrUnavailable] say that the lock was not granted, as
	// does any other error for which [lock.Definite] is true. After all other errors, the test
	// assumes that the lock may have been granted.
	Acquire(ctx context.Context, name string, opts Options) (Lease, error)
}

// Options are the options of one call of Acquire.
type Options struct {
	// Try makes the call fail instead of waiting if the lock is held.
	Try bool
	// Shared asks for shared mode, in which several readers may hold the lock at once. It is set
	// only if Spec.SharedMode is.
	Shared bool
	// NoRenewal turns automatic renewal off. The holder may still renew through [Renewer].
	NoRenewal bool
	// WaitLimit, if positive, makes the call fail if the lock is not granted in that time. A lock
	// without such an option may ignore WaitLimit, because the caller cancels shortly afterwards.
	WaitLimit time.Duration
}

// A Lease is one grant of a lock. A test tells leases apart with ==, so a Lease must be comparable,
// and different grants must not be equal. A pointer is the usual choice.
type Lease interface {
	// Token returns the fencing token, or 0 if the lock has no tokens.
	Token() uint64
	// ValidUntil returns the reading of Env.Runtime's clock until which the holder considers the
	// lease valid. bounded is false if the lock has no such deadline.
	ValidUntil() (at time.Duration, bounded bool)
	// Lost returns a context that is canceled when the lock reports that the lease is lost. A lock
	// that never reports a loss returns context.Background().
	Lost() context.Context
	// Release gives the lock up. An error that wraps [ErrLost] says that the lease had already been
	// lost. After any other error, the release may or may not have taken effect.
	Release(ctx context.Context) error
}

// A HeldError is the error of an Acquire that found the lock held. Only its field Name is required.
type HeldError = lock.HeldError

// The errors to which a test gives a meaning. They are those of package lock, and are repeated here
// so that a lock with its own client library need not import that package.
var (
	// ErrUnavailable means that a call has failed and has certainly had no effect, for example
	// because no connection could be made.
	ErrUnavailable = lock.ErrUnavailable
	// ErrLost means that a lease has ended without being released.
	ErrLost = lock.ErrLost
)
