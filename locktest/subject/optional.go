package subject

// This file has the optional interfaces of a Locker and of a Lease. A test uses those that a lock
// implements.

import (
	"context"
	"time"
)

// A Doer is a Locker that can run a function under the lock: it acquires the lock, calls f,
// and releases the lease when f returns. Options.Try is never set. The error joins the
// error of f and that of the lease.
type Doer interface {
	Do(ctx context.Context, name string, o Options, f func(context.Context, Lease) error) error
}

// A Closer is a Locker that can be closed. Close releases all its leases and fails the acquires in
// progress.
type Closer interface {
	Close(ctx context.Context) error
}

// An Inspector is a Locker that can report the holder of a lock without acquiring it. owner is "" if
// the lock is free. token is the fencing token of the last grant, or 0 if the lock does not say.
type Inspector interface {
	Inspect(ctx context.Context, name string) (owner string, token uint64, err error)
}

// A Renewer is a Lease that supports manual renewal. The Observer is notified of these renewals too.
type Renewer interface {
	Renew(ctx context.Context) error
}

// A Downgrader is an exclusive Lease that can be converted to a shared one, with no other writer in
// between. It is used only if Spec.Downgrades is set.
type Downgrader interface {
	// Downgrade ends the lease like Release. After an error, the client holds the lock in neither mode.
	Downgrade(ctx context.Context) (Lease, error)
}

// A Reentrant is a Lease whose holder can acquire the lock again. It is used only if
// Spec.Reentrant is set.
type Reentrant interface {
	// Reenter acquires the same lock again, in the same mode and as the same owner or thread. The
	// inner lease that it returns is released first, and the lock stays held until the outer one is.
	Reenter(ctx context.Context) (Lease, error)
}

// A ReadReentrant is an exclusive Lease whose holder can also acquire the lock in shared mode. It is used only
// if Spec.ReadInWrite is set.
type ReadReentrant interface {
	// ReenterShared is like Reentrant.Reenter, for a shared inner lease. It may refuse with a *HeldError.
	ReenterShared(ctx context.Context) (Lease, error)
}

// A DataCarrier is a Lease whose lock stores data for later holders.
type DataCarrier interface {
	// Data returns the data as of the grant or the last SetData.
	Data() []byte
	// SetData sets the data, which is stored by a later renewal or the release. After a successful
	// Renewer.Renew it has been stored.
	SetData(data []byte)
}

// A ValidityChecker is a Lease that can be asked whether it is valid.
type ValidityChecker interface {
	// Valid reports whether the lease is valid at this moment. If it returns true while another
	// client holds the lock, no fault excuses that. A lock that merely reads a flag which a background
	// goroutine sets cannot make this claim, and should report the flag only through Lease.Lost.
	// Valid may return false only once ValidUntil has passed or Lost is canceled.
	Valid() bool
	// Remaining returns the time left on Env.Runtime's clock, or 0 if the lock does not say.
	Remaining() time.Duration
}
