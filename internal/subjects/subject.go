// Package subjects defines the contract between the harness and a lock under test, the subject.
//
// A subject uses only [Env], so the same code runs in the simulator and against a real server. A
// subject that wraps an unmodified client library (RealServer) needs a real server.
//
// The built-in subjects are in the packages reference and models; package registry finds them by
// name.
package subjects

import (
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/lock"
)

// Env is the environment of one client process.
type Env struct {
	// Client is the index of the client, Owner its name ("c0", "c1", ...).
	Client int
	Owner  string
	Store  RawStore
	// Runtime's clock keeps counting during suspend. Monotonic reads a clock that does not
	// (CLOCK_MONOTONIC). Wall reads the wall clock, since an epoch that all clients share.
	Runtime   lock.Runtime
	Monotonic func() time.Duration
	Wall      func() time.Duration
	Settings  Settings
	// Server is set for a subject with RealServer.
	Server Server
	// Node is the simulated node that the client runs on. It is nil in the live world.
	Node Node
	// Oracle is set for a subject with UsesOracle.
	Oracle Oracle
	// Observe must be notified of every renewal. It is never nil.
	Observe Observer
	// Fail aborts the run because the subject cannot be tested, for example because its process
	// exited. This is not a verdict on the lock.
	Fail func(error)
}

// Node is a simulated host. Its dynamic type is *sim.Node, which this package does not import so
// that a subject need not link the simulator.
type Node interface {
	// Local reads Env.Runtime's clock without the risk of being preempted.
	Local() time.Duration
}

// Oracle lets a simulated subject check the claims of its API that a history does not show. Its
// methods take no time and are not affected by faults.
type Oracle interface {
	// Record returns the value of key in the store, or nil. The caller must not modify it.
	Record(key string) []byte
	// Wall returns what Env.Wall would return if the clock were exact.
	Wall() time.Duration
	// Check counts a case of the property api-contract. Unless ok, it is a violation, which the
	// other arguments describe as a predicate of the client.
	Check(ok bool, format string, args ...any)
}

// Settings are the lease settings of a run.
type Settings struct {
	TTL              time.Duration
	RenewEvery       time.Duration
	PollEvery        time.Duration
	RequestTimeout   time.Duration
	MaxClockDriftPPM int64
}

// Observer is notified of the renewals that a lock performs in the background.
type Observer interface {
	RenewInvoked(Lease)
	// RenewReturned reports the result of a renewal. lost is true if err proves that the lease is
	// lost; after any other error the renewal is in doubt.
	RenewReturned(l Lease, err error, lost bool)
}

// Subject is a lock under test.
type Subject struct {
	Name string
	// Summary is a one-line description. Source says where the protocol was published.
	Summary string
	Source  string
	// Digest identifies the code of a subject that is loaded from files: a SHA-256 in hex, or one for each member.
	// It is empty for a subject that is linked into this program.
	Digest string
	// Breaks names the property that the subject is expected to violate.
	Breaks string
	// Contract declares the kind of lease, and whether the threads of a client share the lock. Harm that
	// follows from the lock's design is a limitation only if the design is declared here.
	Contract history.Contract
	// Promises returns what the lock promises with the given settings. If it is nil, only mutual
	// exclusion is promised.
	Promises func(Settings) history.Promises
	// ValidateSettings, if set, returns an error if the lock cannot be configured with the settings.
	ValidateSettings func(Settings) error
	// DescribeSettings, if set, returns the library's own configuration for a TTL and RenewEvery, such as
	// "LeaseDuration 15s, RetryPeriod 2s".
	DescribeSettings func(Settings) string
	// BucketTTL requires the store to remove keys that have not been written for TTL.
	BucketTTL bool
	// Preemptible means that the lock never holds a mutex while it reads the clock, so the
	// simulator can preempt it there without deadlock.
	Preemptible bool
	// Raw means that the lock uses Put or Remove.
	Raw bool
	// ValueConditions means that the lock uses PutIf, and so needs a ConditionalStore.
	ValueConditions bool
	// SharedMode means that the lock supports Options.Shared.
	SharedMode bool
	// LossSignal means that the lock has some way to tell a holder of a loss: a callback, a canceled
	// context, or a test of whether the lease is still valid. Unlike Promises.LossNotice, it says
	// nothing about when.
	LossSignal bool
	// Reentrant means that the lock's leases implement Reentrant.
	Reentrant bool
	// ReadInWrite means that the lock's exclusive leases implement ReadReentrant. It needs SharedMode.
	ReadInWrite bool
	// Downgrades means that the lock's exclusive leases implement Downgrader. It needs SharedMode.
	Downgrades bool
	// RealServer means that the lock is a client library that opens its own connections through
	// Env.Server. It cannot run in the simulator, and clock faults do not affect it because it
	// reads the process's clock.
	RealServer bool
	// UsesOracle means that the subject needs Env.Oracle, and so the simulated store.
	UsesOracle bool
	// DrawFeatures, if set, draws the names of the features that one run uses; choose returns a
	// number in [0, n). WithFeatures returns the subject for those features, or any subset of them.
	DrawFeatures func(choose func(n uint64) uint64) []string
	WithFeatures func([]string) (Subject, error)
	// Program is set if the lock is a separate program. The world then starts one process per
	// client, and New is not used.
	Program *Program
	// Application is set if the subject is an unmodified program, which can only be probed. New is not used.
	Application *Application
	New         func(Env) (Locker, error)
	// Members is set if the clients alternate between two subjects. The other fields then say what those have in common.
	Members []Subject
}

// ForClient returns the subject that the client with an index runs: one of the members, or else s.
func (s Subject) ForClient(client int) Subject {
	if len(s.Members) == 0 {
		return s
	}
	return s.Members[client%len(s.Members)]
}

// Program is a lock that speaks the subject protocol (docs/reference/subject-protocol.md).
type Program struct {
	// Command is the executable and its arguments.
	Command []string
	// Can lists the capabilities that the program declared.
	Can []protocol.Capability
	// DescribeErr, if set, returns the first error that Subject.Promises got from the program. The
	// run fails with it, since it would otherwise check no promises.
	DescribeErr func() error
	// WallClockErr, if set, returns nil if the program's wall clock can be offset from outside, and
	// otherwise the reason and the remedy. The first call starts the program to find out.
	WallClockErr func() error
}

// SetsWallClock reports whether the program applies an offset to its wall clock by itself.
func (p *Program) SetsWallClock() bool {
	return slices.Contains(p.Can, protocol.CanSetClock) || slices.Contains(p.Can, protocol.CanSetWallClock)
}

// PromisesFor returns what the lock promises with the given settings.
func (s Subject) PromisesFor(set Settings) history.Promises {
	if s.Promises == nil {
		return history.Promises{}
	}
	return s.Promises(set)
}

// Locker is one client's lock library.
type Locker interface {
	// Acquire acquires the lock called name. With opts.Try it does not wait, and returns a
	// *lock.HeldError if another client holds the lock. Otherwise it waits until ctx ends.
	// After any error that is neither a *lock.HeldError nor lock.Definite, the lock may
	// have been granted.
	Acquire(ctx context.Context, name string, opts Options) (Lease, error)
}

// Options are the options of one Acquire.
type Options struct {
	Try bool
	// Shared requests shared mode. It is set only for subjects with SharedMode.
	Shared bool
	// NoRenewal disables automatic renewal; the holder may still renew manually.
	NoRenewal bool
	// WaitLimit, if positive, makes the acquire fail if it is not granted in that time. A lock
	// without such an option may ignore it; the caller cancels shortly afterwards.
	WaitLimit time.Duration
}

// Lease is a granted lock.
type Lease interface {
	// Token returns the fencing token, or 0 if the protocol has none.
	Token() uint64
	// ValidUntil returns the time on Env.Runtime's clock until which the holder considers the lease
	// valid. bounded is false if the protocol has no such deadline.
	ValidUntil() (at time.Duration, bounded bool)
	// Lost returns a context that is canceled when the lock reports the lease lost.
	Lost() context.Context
	Release(ctx context.Context) error
}

// The following interfaces are optional. The workload uses those that a Locker or Lease
// implements.

// Doer is a Locker that can run a function under the lock: it acquires the lock, calls f,
// and releases the lease when f returns. Options.Try is never set. The error joins the
// error of f and that of the lease.
type Doer interface {
	Do(ctx context.Context, name string, o Options, f func(context.Context, Lease) error) error
}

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

// Closer is a Locker that can be closed. Close releases all its leases and fails the acquires in
// progress.
type Closer interface {
	Close(ctx context.Context) error
}

// Inspector is a Locker that can report the holder of a lock without acquiring it. owner is "" if
// the lock is free. token is the fencing token of the last grant, or 0 if the lock does not say.
type Inspector interface {
	Inspect(ctx context.Context, name string) (owner string, token uint64, err error)
}

// Renewer is a Lease that supports manual renewal. The Observer is notified of these renewals too.
type Renewer interface {
	Renew(ctx context.Context) error
}

// Downgrader is an exclusive Lease that can be converted to a shared one, with no other writer in
// between.
type Downgrader interface {
	// Downgrade ends the lease like Release. After an error, the client holds the lock in neither mode.
	Downgrade(ctx context.Context) (Lease, error)
}

// Reentrant is a Lease whose holder can acquire the lock again. It is used only if the subject sets
// Subject.Reentrant.
type Reentrant interface {
	// Reenter acquires the same lock again, in the same mode and as the same owner or thread. The
	// inner lease that it returns is released first, and the lock stays held until the outer one is.
	Reenter(ctx context.Context) (Lease, error)
}

// ReadReentrant is an exclusive Lease whose holder can also acquire the lock in shared mode. It is used only
// if the subject sets Subject.ReadInWrite.
type ReadReentrant interface {
	// ReenterShared is like Reentrant.Reenter, for a shared inner lease. It may refuse with lock.ErrHeld.
	ReenterShared(ctx context.Context) (Lease, error)
}

// DataCarrier is a Lease whose lock stores data for later holders.
type DataCarrier interface {
	// Data returns the data as of the grant or the last SetData.
	Data() []byte
	// SetData sets the data, which is stored by a later renewal or the release. After a successful
	// Renewer.Renew it has been stored.
	SetData(data []byte)
}

// ValidityChecker is a Lease that can be asked whether it is valid.
type ValidityChecker interface {
	// Valid is a claim about now: nothing excuses another holder at the time of a call that returns true. A flag
	// that a background task sets makes no such claim, and belongs in Lost alone. Valid may return false only
	// once ValidUntil has passed or Lost is canceled.
	Valid() bool
	// Remaining returns the time left on Env.Runtime's clock, or 0 if the lock does not say.
	Remaining() time.Duration
}

// Remote is a Lease held by a separate program. Its state may have changed since the program last
// reported it, and the program may be paused.
type Remote interface {
	Lease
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
