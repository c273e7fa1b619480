package reference

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// An Opener returns a new connection to a store whose server is at address.
type Opener func(ctx context.Context, address string) (lock.Store, error)

// Connected returns package lock on a store that each client opens by itself, through its proxy.
// Faults are then aimed at the store's own requests, and not at the calls of lock.Store, so they
// test how the store handles a failed request.
//
// The subject only acquires and releases. The lock's other calls send the same kinds of request, and
// would multiply the probes.
func Connected(open Opener) subjects.Subject {
	s := Subject()
	s.Name = "lock" // not the name of a built-in subject, whose use of the proxy would be taken for granted
	s.RealServer = true
	s.New = func(env subject.Env) (subject.Locker, error) {
		store, err := open.retry(env)
		if err != nil {
			return nil, err
		}
		env.Runtime.Go(func() {
			<-env.Server.Lifetime.Done()
			CloseStore(store)
		})
		env.Store = subjects.CASOnly(store)
		locker, err := setup{wrap: func(l refLease) subject.Lease { return plainLease{l} }}.newLocker(env)
		return prefixLocker{locker, env.Server.Namespace + "-"}, err
	}
	return s
}

// CloseStore calls the method Close of store, if it has one.
func CloseStore(store lock.Store) {
	switch s := store.(type) {
	case io.Closer:
		_ = s.Close() // a fault may have broken its connections
	case interface{ Close() }:
		s.Close()
	}
}

// OpenTimeout bounds an attempt to open a store.
const OpenTimeout = 10 * time.Second

// retry opens the store of a client. It tries until the client's life ends, because a client may start during a partition.
func (open Opener) retry(env subject.Env) (lock.Store, error) {
	life := env.Server.Lifetime
	for {
		ctx, cancel := context.WithTimeout(life, OpenTimeout)
		store, err := open(ctx, env.Server.Address)
		cancel()
		if err == nil {
			return store, nil
		}
		if errors.Is(err, lock.ErrRefused) || env.Runtime.Sleep(life, env.Settings.PollEvery/10) != nil {
			return nil, fmt.Errorf("open the store: %w", err)
		}
	}
}

// A prefixLocker puts a prefix before the name of each lock, so that runs on one server do not share locks.
type prefixLocker struct {
	locker *refLocker
	prefix string
}

func (p prefixLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	return p.locker.Acquire(ctx, p.prefix+name, o)
}

// A plainLease hides the optional methods of a lease.
type plainLease struct{ subject.Lease }
