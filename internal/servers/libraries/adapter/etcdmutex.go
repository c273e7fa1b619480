package adapter

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/local"
)

// The library renews a Session every ttl/3 and waits with a watch, so only the ttl applies,
// with or without defaults.
func etcdMutexAdapter(bool) lockproof.Adapter[*etcdLock] {
	c := new(etcdClient)
	return lockproof.Adapter[*etcdLock]{
		Name: "etcd concurrency.Mutex", Lease: "renewed", LossCallback: true, Connect: c.connect,
		Disconnect: func() { _ = c.client.Close() },
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*etcdLock, error) {
			return c.acquire(ctx, call, (*concurrency.Mutex).TryLock)
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (*etcdLock, error) {
			return c.acquire(ctx, call, (*concurrency.Mutex).Lock)
		},
		Token:   func(l *etcdLock) uint64 { return uint64(l.mutex.Header().Revision) },
		Release: c.release,
	}
}

// etcdClient uses one Session for all locks. It opens another when that has expired, or already holds or
// awaits the same lock: two Mutexes of one Session do not exclude each other.
type etcdClient struct {
	client *clientv3.Client
	ttl    time.Duration
	busy   sync.Map // of etcdUse

	mu       sync.Mutex
	sessions []*concurrency.Session
}

// etcdUse is a Session's use of a lock.
type etcdUse struct {
	session *concurrency.Session
	name    string
}

// etcdLock is a locked Mutex.
type etcdLock struct {
	etcdUse
	mutex   *concurrency.Mutex
	unwatch func() bool
}

// connect opens the first Session, so that no acquire is timed with it.
func (c *etcdClient) connect(env lockproof.Env) (err error) {
	c.ttl = env.TTL
	if c.client, err = connect.Etcd(connect.Endpoint{Server: cmp.Or(os.Getenv(local.EtcdVariable), env.Address), Via: env.Address}); err != nil {
		return err
	}
	use, err := c.reserve("")
	if err != nil {
		return errors.Join(err, c.client.Close())
	}
	c.busy.Delete(use)
	return nil
}

// reserve finds or opens a Session that does not use the lock, and marks it as busy.
func (c *etcdClient) reserve(name string) (etcdUse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessions = slices.DeleteFunc(c.sessions, func(s *concurrency.Session) bool { return s.Ctx().Err() != nil })
	for i := 0; ; i++ {
		if i == len(c.sessions) {
			s, err := concurrency.NewSession(c.client, concurrency.WithTTL(int(c.ttl/time.Second)))
			if err != nil {
				return etcdUse{}, err
			}
			c.sessions = append(c.sessions, s)
		}
		use := etcdUse{c.sessions[i], name}
		if _, busy := c.busy.LoadOrStore(use, true); !busy {
			return use, nil
		}
	}
}

// acquire returns when ctx is canceled. The library does not: NewSession, and the cleanup of a canceled
// Lock, wait until the server is reachable.
func (c *etcdClient) acquire(ctx context.Context, call *lockproof.Call, lock func(*concurrency.Mutex, context.Context) error) (*etcdLock, error) {
	l, result := new(etcdLock), make(chan error)
	go func() {
		var err error
		if l.etcdUse, err = c.reserve(call.Name); err == nil {
			l.mutex = concurrency.NewMutex(l.session, call.Namespace+"/"+call.Name)
			err = lock(l.mutex, ctx)
		}
		if err == nil {
			l.unwatch = context.AfterFunc(l.session.Ctx(), call.Lost)
		} else {
			c.busy.Delete(l.etcdUse)
		}
		select {
		case result <- err:
		case <-ctx.Done():
			if err == nil {
				_ = c.release(l.session.Ctx(), l) // the caller was told that the outcome is unknown
			}
		}
	}()
	select {
	case err := <-result:
		return l, translate(err, concurrency.ErrLocked, lockproof.ErrHeld)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *etcdClient) release(ctx context.Context, l *etcdLock) error {
	l.unwatch()
	err := l.mutex.Unlock(ctx)
	if err == nil {
		c.busy.Delete(l.etcdUse)
	}
	return err
}
