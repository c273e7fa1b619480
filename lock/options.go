package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Option configures one call of Acquire, Do or one of their variants.
type Option func(*options)

type options struct {
	mode            Mode
	waitLimit       time.Duration // never if there is none
	manualRenewal   bool
	deleteOnRelease bool
	firstFree       bool
	warnLeft        time.Duration
	warn            func(*Lease)
	healthCheck     func(context.Context) error
	data            *[]byte // to store with the grant, or nil
	try             bool    // the call is TryAcquire or TryDo
	scoped          bool    // the lease belongs to Do
	onOverdue       func()  // if set, a try calls it instead of watching a holder that seems dead
	err             error   // of an option with an invalid argument
}

func parseOptions(opts []Option) options {
	o := options{mode: Exclusive, waitLimit: never}
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

func try(o *options) {
	if 0 < o.waitLimit && o.waitLimit < never {
		o.err = errors.New("WithWaitLimit cannot be combined with TryAcquire or TryDo, which do not wait")
	}
	o.try = true
	o.waitLimit = 0
}

func scoped(o *options) { o.scoped = true }

// WithMode acquires the lock in the given mode. The default is Exclusive.
//
// Concurrent readers have the same fencing token. A writer that waits for readers keeps new ones out,
// so a goroutine must not acquire the same lock twice. A reader cannot become a writer (ErrUpgrade).
// Each reader has a key of its own, which the client must be allowed to create and delete.
func WithMode(m Mode) Option { return func(o *options) { o.mode = m } }

// WithWaitLimit bounds the wait for the lock. If d is zero or negative, the call acts like TryAcquire.
// The error matches ErrWaitLimit, and is a *HeldError if the lock is known to be held. To finish its
// requests, the call may take TTL/6 longer, at most 5 s. It takes a whole TTL to replace a holder that
// has died, so a process that makes only one call needs a longer limit than that, or a try.
func WithWaitLimit(d time.Duration) Option {
	return func(o *options) { o.waitLimit = min(max(0, d), never/2) }
}

// WithFirstFree makes AcquireAny try the locks in the order given. By default it begins with a random
// one, which spreads a crowd over the locks.
func WithFirstFree() Option { return func(o *options) { o.firstFree = true } }

// WithManualRenewal turns off the heartbeat: the caller renews with Lease.Renew.
func WithManualRenewal() Option { return func(o *options) { o.manualRenewal = true } }

// WithDeleteOnRelease deletes the lock's record when an exclusive lease is released. It is for
// single-use lock names. The data is lost and tokens restart at 1, so do not use them for fencing.
// Use it in all clients of the lock, since the others take a deletion for a loss of data.
//
// If the network delays or repeats the write that created the record, it may be applied after
// the deletion. The lock is then blocked for one TTL, and its record stays until the name is used
// again. So it does after a crash.
func WithDeleteOnRelease() Option { return func(o *options) { o.deleteOnRelease = true } }

// WithWarning calls f on a goroutine of the client whenever the lease's remaining time
// drops to left because no renewal was confirmed.
func WithWarning(left time.Duration, f func(*Lease)) Option {
	if left <= 0 || f == nil {
		return func(o *options) { o.err = errors.New("WithWarning needs a positive duration and a function") }
	}
	return func(o *options) {
		o.warnLeft = left
		o.warn = f
	}
}

// WithData stores data with an exclusive grant, as Lease.SetData would afterwards. The data also
// stays if the call gives the grant back, because its caller gave up in the meantime.
func WithData(data []byte) Option {
	data = slices.Clone(data)
	return func(o *options) { o.data = &data }
}

// WithHealthCheck calls check before each renewal in the background. While it fails or blocks
// the lease is not renewed, so a holder whose work hangs loses the lock after a TTL, and the
// LostError has the check's error. Its context ends with the lease.
func WithHealthCheck(check func(context.Context) error) Option {
	return func(o *options) { o.healthCheck = check }
}

func (o *options) validate() error {
	switch {
	case o.mode != Exclusive && o.mode != Shared:
		return fmt.Errorf("mode %q is neither %q nor %q", o.mode, Exclusive, Shared)
	case o.mode == Shared && (o.data != nil || o.deleteOnRelease):
		return errors.New("WithData and WithDeleteOnRelease need exclusive mode")
	case o.healthCheck != nil && o.manualRenewal:
		return errors.New("WithHealthCheck cannot be combined with WithManualRenewal: nothing would call it")
	}
	return o.err
}
