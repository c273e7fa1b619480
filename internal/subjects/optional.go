package subjects

// This file has the optional interfaces of a Locker and of a Lease that only our own subjects
// implement. Those that any lock may implement are in package subject.

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/locktest/subject"
)

// RolePlayer is a Locker that restricts how the random workload uses it.
type RolePlayer interface {
	Role() Role
}

// Role is how a client uses its Locker. The zero value has no restrictions.
type Role struct {
	// TryOnly sets Options.Try in every acquire.
	TryOnly bool
	// OneTurn closes the Locker after each turn, as a cron job would.
	OneTurn bool
	// ExitAfterClose ends the process as soon as Close has returned.
	ExitAfterClose bool
}

// Remote is a Lease held by a separate program. Its state may have changed since the program last
// reported it, and the program may be paused.
type Remote interface {
	subject.Lease
	// Check queries the program for the state of the lease and waits for the response, however long
	// the program is paused.
	Check(ctx context.Context) error
	// Report returns the latest state that the program reported.
	Report() Report
	// OnLossAfterRelease has f called if the program reports the loss of the lease after a release has succeeded.
	// If it has done so already, f is called at once. f must not block.
	OnLossAfterRelease(f func())
}

// Timed is a Lease of a program that times its own calls to the library. A benchmark uses these times,
// so that it does not measure the pipe to the program.
type Timed interface {
	// AcquireTimes returns the times of the acquire that granted the lease.
	AcquireTimes() CallTimes
	// ReleaseTimes returns the times of the last release that has returned.
	ReleaseTimes() CallTimes
}

// CallTimes are readings of Env.Runtime's clock just before and just after a call. Each is 0 if the
// program did not report it.
type CallTimes struct{ Start, End time.Duration }

// Report is the state of a lease at one moment. Times are readings of Env.Runtime's clock.
type Report struct {
	// At and By are the earliest and latest time at which the lease was in this state. They differ
	// if the program sent no timestamp.
	At, By time.Duration
	// Until and Bounded are what ValidUntil returned then.
	Until   time.Duration
	Bounded bool
	// HeldUntil is the latest time at which the holder had certainly not been notified of a loss.
	HeldUntil time.Duration
	// Confirmed is when the latest query began to which the lock itself answered that the lease is valid, or 0.
	Confirmed time.Duration
}
