// Package etcdmutex tests an existing library unmodified: etcd's concurrency.Mutex on a real
// etcd, under partitions, latency and crashes. The code here is what any user of that library
// writes: a client, a session and the calls. To run mutex_test.go:
//
//	go test -C examples/etcdmutex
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

	"github.com/lockproof/lockproof/locktest/subject"
)

// Spec describes the Mutex to locktest.
func Spec() subject.Spec {
	return subject.Spec{
		Name: "etcd-mutex", RealServer: true, LossSignal: true, Promises: promises,
		// The key of a Mutex is named after its session, which all threads of a client use.
		Contract: subject.Contract{Lease: subject.Renewed, SharedByThreads: true},
		Source:   "go.etcd.io/etcd/client/v3/concurrency, unmodified",
		New:      func(env subject.Env) (subject.Locker, error) { return open(env) },
	}
}

// promises returns only what the library documents.
//
// A mutex is held as long as its session's lease lasts. The server counts the ttl from the
// last request that it received. The holder's Session.Done counts from the last response, and
// is checked only every 500ms. So a partitioned holder learns of its loss late, as etcd
// documents: "a lease-based lock service cannot provide mutual exclusion to processes"
// (contrib/lock/README.md). Its remedy is a fencing token: the revision at which the lock was
// granted.
func promises(subject.Settings) subject.Promises {
	return subject.Promises{
		Tokens: true, FencedOnly: true, EndIsFinal: true,
		Release: subject.ReleaseProvesGone, // Unlock deletes the key, whether or not it exists
	}
}

// locker is one process with one client and one session at a time.
type locker struct {
	env    subject.Env
	client *clientv3.Client

	mu      sync.Mutex
	session *concurrency.Session
}

// open connects through the client's own proxy.
func open(env subject.Env) (*locker, error) {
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
	env.Runtime.Go(func() { // returns when the client crashes or the run ends
		<-env.Server.Lifetime.Done()
		_ = client.Close()
	})
	return &locker{env: env, client: client}, nil
}

// currentSession returns the session, replacing it if it has expired.
func (l *locker) currentSession(ctx context.Context) (*concurrency.Session, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.session != nil && l.session.Ctx().Err() == nil {
		return l.session, nil
	}
	lease, err := l.client.Grant(ctx, int64((l.env.Settings.TTL+time.Second-1)/time.Second))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", subject.ErrUnavailable, err) // definite: the lock has not been requested yet
	}
	session, err := concurrency.NewSession(l.client, concurrency.WithLease(lease.ID))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", subject.ErrUnavailable, err)
	}
	l.session = session
	return session, nil
}

// Acquire uses a new Mutex for each grant, because a Mutex is not safe for concurrent use.
func (l *locker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	session, err := l.currentSession(ctx)
	if err != nil {
		return nil, err
	}
	mutex := concurrency.NewMutex(session, l.env.Server.Namespace+"/"+name)
	if !o.Try {
		err = mutex.Lock(ctx)
	} else if err = mutex.TryLock(ctx); errors.Is(err, concurrency.ErrLocked) {
		return nil, &subject.HeldError{Name: name}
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

// Token returns the store's revision at the grant, which increases with every write.
func (l *lease) Token() uint64 { return uint64(l.mutex.Header().Revision) }

// ValidUntil returns false: a session does not expose its expiry.
func (l *lease) ValidUntil() (time.Duration, bool) { return 0, false }

func (l *lease) Lost() context.Context             { return l.session.Ctx() }
func (l *lease) Release(ctx context.Context) error { return l.mutex.Unlock(ctx) }
