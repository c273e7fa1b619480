package etcdpeer

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

// defaultTTL is the default of concurrency.Session.
const defaultTTL = 60 * time.Second

// mutexClient is a client with one Session for all of its mutexes, as etcd's documentation
// recommends. The etcd client renews the session's lease every TTL/3.
type mutexClient struct {
	client  *clientv3.Client
	dialer  *adapter.Dialer
	session *concurrency.Session
}

// newMutexClient opens a session. etcd supports only whole seconds as its TTL.
func newMutexClient(s *servers.Etcd, settings subjects.Settings) (*mutexClient, error) {
	dialer := &adapter.Dialer{}
	client, err := newClient(s, dialer)
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(settings.TTL/time.Second)))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("etcd: session: %w", err), client.Close())
	}
	return &mutexClient{client: client, dialer: dialer, session: session}, nil
}

func (m *mutexClient) Crash() { m.dialer.Cut() }

func (m *mutexClient) Close() {
	m.session.Orphan()
	_ = m.client.Close() // fails after a crash
}

// Acquire uses a new Mutex for each call, since a Mutex is not safe for concurrent use. A
// Mutex belongs to its session, so a second Acquire of the same name by this client would
// succeed immediately.
func (m *mutexClient) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	mutex := concurrency.NewMutex(m.session, "mutex/"+name)
	if !o.Try {
		if err := mutex.Lock(ctx); err != nil {
			return nil, err
		}
		return m.lease(mutex), nil
	}
	err := mutex.TryLock(ctx)
	if errors.Is(err, concurrency.ErrLocked) {
		return nil, &lock.HeldError{Name: name}
	}
	if err != nil {
		return nil, err
	}
	return m.lease(mutex), nil
}

func (m *mutexClient) lease(mutex *concurrency.Mutex) *mutexLease {
	return &mutexLease{mutex: mutex, session: m.session, token: uint64(mutex.Header().Revision)}
}

type mutexLease struct {
	mutex   *concurrency.Mutex
	session *concurrency.Session
	token   uint64
}

// Token returns the store's revision at the grant, which etcd suggests as a fencing token.
func (l *mutexLease) Token() uint64 { return l.token }

// ValidUntil reports no deadline: a Session does not expose one.
func (l *mutexLease) ValidUntil() (time.Duration, bool) { return 0, false }

// Lost returns the session's context, which is canceled when the lease is revoked or could
// not be renewed for a TTL.
func (l *mutexLease) Lost() context.Context { return l.session.Ctx() }

func (l *mutexLease) Release(ctx context.Context) error { return l.mutex.Unlock(ctx) }
