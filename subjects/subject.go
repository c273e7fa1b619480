// Package subjects contains the locks under test: the reference lock, models of published
// protocols, and mutants of the reference lock that the harness must catch.
//
// A subject uses only Env, so that the same code runs in the simulator and against a real
// server. A subject that wraps an unmodified client library (RealServer) runs only on real
// servers.
package subjects

import (
	"context"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// RawStore is a lock.Store with the unconditional operations that published protocols use.
// The reference lock does not use them.
type RawStore interface {
	lock.Store
	// Put writes value unconditionally.
	Put(ctx context.Context, key string, value []byte) (lock.Revision, error)
	// Remove deletes key unconditionally; a missing key is not an error.
	Remove(ctx context.Context, key string) error
}

// ConditionalStore is a store whose writes can depend on the current value, as with the
// condition expressions of DynamoDB and the transactions of etcd. The simulated store is one.
type ConditionalStore interface {
	// PutIf writes value if holds returns true for the current value, which is nil if there is
	// none. Otherwise its error wraps lock.ErrConflict. The store calls holds, perhaps late or
	// twice, so holds must depend on nothing else.
	PutIf(ctx context.Context, key string, value []byte, holds func(current []byte) bool) (lock.Revision, error)
	// Change lets the store compute the next value and returns the record that it leaves. change gets
	// the store's time and the current value, and returns nil to leave the record as it is. If seen is
	// false, the record keeps its revision and nobody who waits is told. What holds must do applies
	// to change too.
	Change(ctx context.Context, key string, change func(now time.Duration, current []byte) (next []byte, seen bool)) (lock.Record, error)
}

// PutIf calls the method of store. If store is not a ConditionalStore, the error wraps
// lock.ErrRefused.
func PutIf(ctx context.Context, store RawStore, key string, value []byte, holds func(current []byte) bool) (lock.Revision, error) {
	c, ok := store.(ConditionalStore)
	if !ok {
		return "", errUnconditional
	}
	return c.PutIf(ctx, key, value, holds)
}

// Change calls the method of store. If store is not a ConditionalStore, the error wraps
// lock.ErrRefused.
func Change(ctx context.Context, store RawStore, key string, change func(now time.Duration, current []byte) (next []byte, seen bool)) (lock.Record, error) {
	c, ok := store.(ConditionalStore)
	if !ok {
		return lock.Record{}, errUnconditional
	}
	return c.Change(ctx, key, change)
}

var errUnconditional = fmt.Errorf("this store has no writes that depend on the value: %w", lock.ErrRefused)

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
	// Observe must be told of renewals. It is never nil.
	Observe Observer
	// Fail ends the run with an error, because the subject cannot be tested: for example, it is
	// a program that ended by itself. That is no verdict on the lock.
	Fail func(error)
}

// Node is a simulated host. Its dynamic type is *sim.Node, which this package does not import so
// that a subject need not link the simulator.
type Node interface {
	// Local reads Env.Runtime's clock without the risk of being preempted.
	Local() time.Duration
}

// Settings are the lease settings of a run.
type Settings struct {
	TTL              time.Duration
	RenewEvery       time.Duration
	PollEvery        time.Duration
	RequestTimeout   time.Duration
	MaxClockDriftPPM int64
}

// Observer is told of renewals, which a lock performs in the background.
type Observer interface {
	RenewInvoked(Lease)
	// RenewReturned reports the result of a renewal. lost is true if err proves that the
	// lease is lost; otherwise an error leaves that open.
	RenewReturned(l Lease, err error, lost bool)
}

// Subject is a lock under test.
type Subject struct {
	Name string
	// Summary is one line. Source says where the protocol was published.
	Summary string
	Source  string
	// Digest identifies the code of a subject that is loaded from files: a SHA-256 in hex.
	// It is empty for a subject that is linked into this program.
	Digest string
	// Documented says, for somebody else's library, which version it is and what its own
	// documentation promises.
	Documented string
	// Mutant marks a reference lock with one broken rule. Breaks names the property that
	// the lock must be found to violate.
	Mutant bool
	Breaks string
	// Promises returns what the lock promises with the given settings. nil: only mutual
	// exclusion.
	Promises func(Settings) history.Promises
	// BucketTTL: the store must remove a key that has not been written for TTL.
	BucketTTL bool
	// Expire, if set, says when a part of a record expires, as the keys of a lease do in etcd. It returns
	// the record without what has expired at now, or nil, and when the next part will, or 0. The store
	// must be a ConditionalStore that can watch.
	Expire func(now time.Duration, record []byte) (next []byte, due time.Duration)
	// Preemptible: the lock never holds a mutex while it reads the clock, so that the
	// simulator may interrupt it there. Otherwise it could block forever.
	Preemptible bool
	// Raw: the lock uses Put or Remove.
	Raw bool
	// ValueConditions: the lock uses PutIf or Change, for which it needs a ConditionalStore.
	ValueConditions bool
	// SharedMode: the lock can be acquired in shared mode (Options.Shared).
	SharedMode bool
	// RealServer: the lock is a client library that makes its own connections, through
	// Env.Server. It cannot run in the simulator, and clock faults do not affect it,
	// because it reads the clock of the process.
	RealServer bool
	// Program is set if the lock is a program of its own. The world then starts one for each
	// client, and New is not used.
	Program *Program
	New     func(Env) (Locker, error)
}

// Program is a lock that speaks the subject protocol (docs/subject-protocol.md).
type Program struct {
	// Command is the program with its arguments, which runs on this machine.
	Command []string
	// Can is what it says that it can do.
	Can []protocol.Capability
	// DescribeErr, if set, returns the first error with which Subject.Promises asked the program.
	// A run fails with it, since it would otherwise check no promise.
	DescribeErr func() error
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

// Options of one Acquire.
type Options struct {
	Try bool
	// Shared: the lock is acquired in shared mode. It is set only for a subject with
	// SharedMode.
	Shared bool
	// NoRenewal: the lock does not renew the lease; only the holder may.
	NoRenewal bool
	// WaitLimit: an acquire that is not granted within this time fails; 0: no limit. A
	// lock without such an option can ignore it, and the caller cancels a little later.
	WaitLimit time.Duration
}

// Lease is a granted lock.
type Lease interface {
	// Token is the fencing token, 0 if the protocol has none.
	Token() uint64
	// ValidUntil returns the reading of Env.Runtime's clock until which the lease is valid
	// for its holder. bounded is false if the protocol has no such time.
	ValidUntil() (at time.Duration, bounded bool)
	// Lost returns a context that ends when the lock reports the lease lost.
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

// Closer is a Locker that can be closed: it releases all its leases, and acquires in
// progress fail.
type Closer interface {
	Close(ctx context.Context) error
}

// Inspector is a Locker that can tell who holds a lock without acquiring it. owner is ""
// if the lock is free.
type Inspector interface {
	Inspect(ctx context.Context, name string) (owner string, err error)
}

// Describer is an Inspector that also returns the fencing token of the last grant.
type Describer interface {
	Inspector
	Describe(ctx context.Context, name string) (owner string, token uint64, err error)
}

// Renewer is a Lease that its holder can renew explicitly. The observer is told of such
// renewals too.
type Renewer interface {
	Renew(ctx context.Context) error
}

// Transferrer is a Lease that can name who is to have the lock next.
type Transferrer interface {
	// ReleaseTo releases the lock like Release. If the client with the given owner is waiting, it has the
	// lock next.
	ReleaseTo(ctx context.Context, owner string) error
}

// Downgrader is an exclusive Lease that can be exchanged for a shared one, with no other writer in between.
type Downgrader interface {
	// Downgrade ends the lease like Release. After an error, the client holds the lock in neither mode.
	Downgrade(ctx context.Context) (Lease, error)
}

// DataCarrier is a Lease whose lock keeps data for whoever holds it next.
type DataCarrier interface {
	// Data returns the data as the holder found or last changed it.
	Data() []byte
	// SetData changes the data, which is stored with a later renewal or with the release. A
	// renewal by Renewer that succeeds has stored it.
	SetData(data []byte)
}

// ValidityChecker is a Lease that can tell how long it is still valid, on the clock of Env.Runtime.
type ValidityChecker interface {
	Valid() bool
	Remaining() time.Duration
}

// Remote is a Lease whose holder is a program of its own. Anything may have happened to the
// lease since the program last spoke of it, and the program may be stopped.
type Remote interface {
	Lease
	// Check asks the program about the lease, and returns when it has answered. It waits for as
	// long as the program is stopped.
	Check(ctx context.Context) error
	// Report returns the latest state that the program reported.
	Report() Report
}

// Report is the state of a lease at one moment. Times are readings of Env.Runtime's clock.
type Report struct {
	// At is when the lease was in this state, and By when it was at the latest. They differ if the
	// program does not say when.
	At, By time.Duration
	// Until and Bounded are what ValidUntil returned then.
	Until   time.Duration
	Bounded bool
	// HeldUntil is the latest time at which the holder had certainly not been told of a loss.
	HeldUntil time.Duration
}
