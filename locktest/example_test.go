package locktest_test

import (
	"context"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest"
	"github.com/lockproof/lockproof/locktest/subject"
)

// myLock describes the lock under test, which is here package lock with its defaults.
var myLock = subject.Spec{
	Name:       "mylock",
	Contract:   subject.Contract{Lease: subject.Renewed},
	Promises:   func(subject.Settings) subject.Promises { return subject.Promises{Tokens: true} },
	LossSignal: true,
	New: func(env subject.Env) (subject.Locker, error) {
		client, err := lock.New(env.Store, lock.Config{
			Owner: env.Owner, TTL: env.Settings.TTL, Runtime: env.Runtime,
			Hooks: lock.Hooks{
				RenewStart: func(l *lock.Lease) { env.Observe.RenewInvoked(myLease{l}) },
				RenewEnd:   func(l *lock.Lease, err error) { env.Observe.RenewReturned(myLease{l}, err, false) },
			},
		})
		return myLocker{client}, err
	},
}

type myLocker struct{ client *lock.Client }

func (m myLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	acquire := m.client.Acquire
	if o.Try {
		acquire = m.client.TryAcquire
	}
	l, err := acquire(ctx, name)
	if err != nil {
		return nil, err
	}
	return myLease{l}, nil
}

type myLease struct{ l *lock.Lease }

func (m myLease) Token() uint64                     { return m.l.Token() }
func (m myLease) ValidUntil() (time.Duration, bool) { return m.l.ValidUntil(), true }
func (m myLease) Lost() context.Context             { return m.l.Context() }
func (m myLease) Release(ctx context.Context) error { return m.l.Release(ctx) }

// testMyLock is the test. In your package, call it TestMyLock.
func testMyLock(t *testing.T) {
	locktest.Run(t, myLock, locktest.Seeds(20), locktest.Faults("none", "all"))
}

// This example tests a lock in the simulator, without faults and then with all of them.
func Example() {
	_ = testMyLock // go test calls a test with its *testing.T, which an example does not have
}

// testLateRelease is a regression test. In your package, call it TestLateRelease.
func testLateRelease(t *testing.T) {
	locktest.Replay(t, myLock, "testdata/late-release.race")
}

// This example keeps a race as a test. The file has these steps:
//
//	A acquire
//	A start release
//	hold A every write as delete
//	B acquire
//	deliver delete
//	C try -> refused
func ExampleReplay() {
	_ = testLateRelease // go test calls a test with its *testing.T, which an example does not have
}
