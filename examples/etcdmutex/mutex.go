// Package etcdmutex puts a lock library under test that exists already, as it is:
// concurrency.Mutex of etcd's client, on a real etcd, under partitions, latency and
// crashes. What is written here is what any user of that library writes: a client, a
// session and the calls. mutex_test.go runs it:
//
//	GOWORK=off go test -C examples/etcdmutex
package etcdmutex

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Subject is the Mutex as locktest takes it.
func Subject() subjects.Subject {
	return subjects.Subject{
		Name: "etcd-mutex", RealServer: true, Promises: promises,
		Source: "go.etcd.io/etcd/client/v3/concurrency, unmodified",
		New:    func(env subjects.Env) (subjects.Locker, error) { return open(env) },
	}
}

// promises is what the library says of itself, and no more.
//
// A mutex is held as long as its session lives, and a session ends with its lease. The
// holder is told by Session.Done, which goes by the last answer that it got, and is
// looked at every 500 ms; the server counts from the last request that it got, and lets
// the next one in. So a holder that is cut off hears of it late, and etcd says so: "a
// lease-based lock service cannot provide mutual exclusion to processes"
// (contrib/lock/README.md). The remedy that it names is a token, which the resource
// compares: the revision at which the lock was granted.
func promises(subjects.Settings) history.Promises {
	return history.Promises{
		Tokens: true, FencedOnly: true, EndIsFinal: true,
		Release: history.ReleaseProvesGone, // Unlock deletes the key, whether or not it is there
	}
}

// locker is one process with one client and one session at a time.
type locker struct {
	env    subjects.Env
	client *clientv3.Client

	mu      sync.Mutex
	session *concurrency.Session
}

// open connects by way of the client's own proxy.
func open(env subjects.Env) (*locker, error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return env.Server.Dial(ctx, "tcp", address)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{env.Server.Address}, Context: env.Server.Lifetime, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
	})
	if err != nil {
		return nil, fmt.Errorf("etcd client: %w", err)
	}
	env.Runtime.Go(func() { // ends with the process, dead or at the end of the run
		<-env.Server.Lifetime.Done()
		_ = client.Close()
	})
	return &locker{env: env, client: client}, nil
}

// alive returns the session, and opens another where that has ended.
func (l *locker) alive(ctx context.Context) (*concurrency.Session, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.session != nil && l.session.Ctx().Err() == nil {
		return l.session, nil
	}
	lease, err := l.client.Grant(ctx, int64((l.env.Settings.TTL+time.Second-1)/time.Second))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", lock.ErrUnavailable, err) // nothing was asked for the lock yet
	}
	session, err := concurrency.NewSession(l.client, concurrency.WithLease(lease.ID))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
	}
	l.session = session
	return session, nil
}

// Acquire locks a Mutex of its own for each grant: a Mutex is not for two goroutines.
func (l *locker) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	session, err := l.alive(ctx)
	if err != nil {
		return nil, err
	}
	mutex := concurrency.NewMutex(session, l.env.Server.Namespace+"/"+name)
	if !o.Try {
		err = mutex.Lock(ctx)
	} else if err = mutex.TryLock(ctx); errors.Is(err, concurrency.ErrLocked) {
		return nil, &lock.HeldError{Name: name}
	}
	if err != nil {
		return nil, err
	}
	return &lease{mutex, session}, nil
}

type lease struct {
	mutex   *concurrency.Mutex
	session *concurrency.Session
}

// Token is the store's revision at the grant, which rises with every write.
func (l *lease) Token() uint64 { return uint64(l.mutex.Header().Revision) }

// ValidUntil: a session does not tell until when its lease is good.
func (l *lease) ValidUntil() (time.Duration, bool) { return 0, false }

func (l *lease) Lost() context.Context             { return l.session.Ctx() }
func (l *lease) Release(ctx context.Context) error { return l.mutex.Unlock(ctx) }
