package models

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// EtcdMutex is a model of the Mutex of etcd's client.
func EtcdMutex() subjects.Subject {
	return subjects.Subject{
		Name: "etcd-mutex", Summary: "etcd v3.7.3's concurrency.Mutex: keys with a lease, of which the oldest holds the lock",
		Source:          "a model of go.etcd.io/etcd/client/v3/concurrency v3.7.3, made from its source; not the library itself",
		Documented:      `etcd v3.7.3: "the lease mechanism itself doesn't guarantee mutual exclusion"; compare revisions`,
		ValueConditions: true, Expire: etcdExpire, Promises: etcdMutexPromises,
		New: func(env subjects.Env) (subjects.Locker, error) {
			return &etcdClient{env: env, rt: goTimers{env.Runtime, env.Monotonic}, sessions: map[string]*etcdSession{}}, nil
		},
	}
}

// EtcdMutexAlone is EtcdMutex, held to what a mutex in one process promises.
func EtcdMutexAlone() subjects.Subject {
	s := EtcdMutex()
	s.Name, s.Summary = "etcd-mutex-alone", "etcd v3.7.3's concurrency.Mutex, if nobody compares the revision of the grant; etcd promises no exclusion then"
	s.Breaks, s.Promises = "mutual-exclusion", nil
	return s
}

// etcdMutexPromises is what the library and its documentation say and no more. A holder is told by the
// channel Done of its session, which may be late: "a lease-based lock service cannot provide mutual
// exclusion to processes". The remedy is to compare the revision at which the lock was granted.
func etcdMutexPromises(subjects.Settings) history.Promises {
	return history.Promises{
		Tokens: true, FencedOnly: true, EndIsFinal: true,
		Release: history.ReleaseProvesGone, // Unlock removes the key, whether or not it is there
	}
}

// etcdClient is a client with one session for each lock. Its requests have the timeout of the run, as
// a connection breaks at some time on which nothing arrives.
type etcdClient struct {
	env subjects.Env
	rt  lock.Runtime // with the clock of Go's package time

	mu       sync.Mutex // never held over a call of the runtime or the store
	sessions map[string]*etcdSession
}

// The default of a session is a lease of 60 s. That and the intervals of the client, which has none
// for other leases, are scaled to the ttl of the run.
func (c *etcdClient) ttl() time.Duration { return c.env.Settings.TTL }

func (c *etcdClient) firstAnswer() time.Duration { return c.ttl() / 12 } // 5 s: defaultTTL

func (c *etcdClient) deadlineEvery() time.Duration { return c.ttl() / 60 } // 1 s: deadlineLoop

func (c *etcdClient) sendEvery() time.Duration { return c.ttl() / 120 } // 500 ms: retryConnWait

// change executes a transaction and returns the keys after it.
func (c *etcdClient) change(ctx context.Context, name string, f func(s *etcdKeys, now time.Duration) (seen bool)) (etcdKeys, error) {
	ctx, stop := subjects.WithTimeout(ctx, c.env.Runtime, c.env.Settings.RequestTimeout)
	defer stop()
	r, err := subjects.Change(ctx, c.env.Store, name, func(now time.Duration, current []byte) ([]byte, bool) {
		s := etcdKeysOf(current)
		seen := f(&s, now)
		return s.record(), seen
	})
	return etcdKeysOf(r.Value), err
}

// get returns the keys of a mutex, with the revision of their record.
func (c *etcdClient) get(ctx context.Context, name string) (etcdKeys, lock.Revision, error) {
	ctx, stop := subjects.WithTimeout(ctx, c.env.Runtime, c.env.Settings.RequestTimeout)
	defer stop()
	r, err := c.env.Store.Get(ctx, name)
	if errors.Is(err, lock.ErrNotFound) {
		err = nil
	}
	return etcdKeysOf(r.Value), r.Revision, err
}

// etcdSession is a Session: a lease that the client keeps alive.
//
//	NewSession     grant a lease
//	while alive    every third of the lease: keep alive      Done, if the lease is gone
//	               no answer for a lease                     Done
type etcdSession struct {
	c    *etcdClient
	name string
	id   uint64
	done context.Context
	end  context.CancelFunc

	mu       sync.Mutex // never held over a call of the runtime or the store
	deadline time.Duration
	next     time.Duration // when to send the next request
}

// session returns the session of a lock, and opens one if there is none or the last is done.
func (c *etcdClient) session(ctx context.Context, name string) (*etcdSession, error) {
	c.mu.Lock()
	s := c.sessions[name]
	c.mu.Unlock()
	if s != nil && s.done.Err() == nil {
		return s, nil
	}
	s = &etcdSession{c: c, name: name, id: c.rt.Uint64()}
	if _, err := c.change(ctx, name, func(k *etcdKeys, now time.Duration) bool {
		k.grant(now, s.id, c.ttl())
		return false
	}); err != nil {
		return nil, fmt.Errorf("%w: no session: %w", lock.ErrUnavailable, err) // nothing was asked for the lock yet
	}
	s.done, s.end = context.WithCancel(context.Background())
	now := c.rt.Now()
	s.deadline, s.next = now+c.firstAnswer(), now
	c.rt.Go(s.send)
	c.rt.Go(s.watch)
	c.mu.Lock()
	c.sessions[name] = s
	c.mu.Unlock()
	return s, nil
}

// send is sendKeepAliveLoop. It does not wait for answers.
func (s *etcdSession) send() {
	for {
		s.mu.Lock()
		next := s.next
		s.mu.Unlock()
		if next <= s.c.rt.Now() {
			s.c.rt.Go(s.keepAlive)
		}
		if s.c.rt.Sleep(s.done, s.c.sendEvery()) != nil {
			return
		}
	}
}

// keepAlive sends one request. The lease counts from its answer.
func (s *etcdSession) keepAlive() {
	keys, err := s.c.change(s.done, s.name, func(k *etcdKeys, now time.Duration) bool { return k.keepAlive(now, s.id) })
	switch {
	case err == nil && keys.lease(s.id) == nil:
		s.end()
	case err == nil:
		now := s.c.rt.Now()
		s.mu.Lock()
		s.deadline, s.next = now+s.c.ttl(), now+s.c.ttl()/3
		s.mu.Unlock()
	}
}

// watch is deadlineLoop.
func (s *etcdSession) watch() {
	for s.c.rt.Sleep(s.done, s.c.deadlineEvery()) == nil {
		now := s.c.rt.Now()
		s.mu.Lock()
		late := s.deadline < now
		s.mu.Unlock()
		if late {
			s.end()
		}
	}
}

// etcdLock is a Mutex, made anew for each Lock.
//
//	Lock      put my key, unless it exists; the oldest is mine            held
//	          else: until no key is older than mine:
//	                get the youngest of those; wait until it is removed
//	                get my key                                            held
//	TryLock   the same, and else: remove my key                           not held
//	Unlock    remove my key
type etcdLock struct {
	*etcdSession
	created uint64 // revision of my key; 0: there is none
	token   uint64 // the store's revision at the grant
}

var (
	errEtcdLease    = fmt.Errorf("requested lease not found: %w", lock.ErrUnavailable)
	errEtcdExpired  = errors.New("mutex: session is expired")
	errEtcdReleased = errors.New("mutex: lock has already been released")
)

// Acquire is Lock or TryLock.
func (c *etcdClient) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	s, err := c.session(ctx, name)
	if err != nil {
		return nil, err
	}
	m := &etcdLock{etcdSession: s}
	if owner, err := m.tryAcquire(ctx); err != nil || owner {
		return m.granted(err)
	}
	if o.Try {
		if err := m.unlock(ctx); err != nil {
			return nil, err
		}
		return nil, &lock.HeldError{Name: name}
	}
	if err := m.waitForOlder(ctx); err != nil {
		_ = m.unlock(context.Background())
		return nil, err
	}
	keys, _, err := c.get(ctx, name)
	if err != nil {
		_ = m.unlock(context.Background())
		return nil, err
	}
	if _, exists := keys.key(s.id); !exists {
		return nil, errEtcdExpired
	}
	m.token = keys.Revision
	return m.granted(nil)
}

func (m *etcdLock) granted(err error) (subjects.Lease, error) {
	if err != nil {
		return nil, err
	}
	return &etcdLease{modelLease: newModelLease(m.c.rt), m: m}, nil
}

// tryAcquire puts the key of the session, and reports whether it is the oldest.
func (m *etcdLock) tryAcquire(ctx context.Context) (owner bool, err error) {
	keys, err := m.c.change(ctx, m.name, func(k *etcdKeys, _ time.Duration) bool { return k.put(m.id) })
	if err != nil {
		return false, err
	}
	mine, exists := keys.key(m.id)
	if !exists {
		return false, errEtcdLease
	}
	m.created, m.token = mine.Created, keys.Revision
	return keys.Keys[0] == mine, nil
}

// waitForOlder is waitDeletes.
func (m *etcdLock) waitForOlder(ctx context.Context) error {
	for {
		keys, at, err := m.c.get(ctx, m.name)
		if err != nil {
			return err
		}
		var last *etcdKey
		for i := range keys.Keys {
			if keys.Keys[i].Created < m.created {
				last = &keys.Keys[i]
			}
		}
		if last == nil {
			return nil
		}
		if err := m.waitDelete(ctx, *last, at); err != nil {
			return err
		}
	}
}

// waitDelete waits until a key that existed at a revision of the record is removed. Where an answer is
// lost, the client asks again: its connection would deliver the event later.
func (m *etcdLock) waitDelete(ctx context.Context, key etcdKey, at lock.Revision) error {
	watcher, ok := m.c.env.Store.(lock.Watcher)
	if !ok {
		return fmt.Errorf("this store cannot watch: %w", lock.ErrRefused)
	}
	for {
		limited, stop := subjects.WithTimeout(ctx, m.c.env.Runtime, m.c.env.Settings.RequestTimeout)
		r, err := watcher.Wait(limited, m.name, at)
		stop()
		switch {
		case err == nil || errors.Is(err, lock.ErrNotFound):
			keys := etcdKeysOf(r.Value)
			if now, exists := keys.key(key.Lease); !exists || now != key {
				return nil
			}
			at = r.Revision
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case lock.Definite(err):
			if err := m.c.rt.Sleep(ctx, m.c.sendEvery()); err != nil {
				return err
			}
		}
	}
}

// unlock removes the key.
func (m *etcdLock) unlock(ctx context.Context) error {
	if m.created == 0 {
		return errEtcdReleased
	}
	if _, err := m.c.change(ctx, m.name, func(k *etcdKeys, _ time.Duration) bool { return k.remove(m.id) }); err != nil {
		return err
	}
	m.created = 0
	return nil
}

type etcdLease struct {
	modelLease
	m *etcdLock
}

// Token is the revision in the Header of the Mutex.
func (l *etcdLease) Token() uint64 { return l.m.token }

// Lost is the Ctx of the session, which ends with Done.
func (l *etcdLease) Lost() context.Context { return l.m.done }

// Release calls Unlock.
func (l *etcdLease) Release(ctx context.Context) error {
	return l.release(ctx, func() error { return l.m.unlock(ctx) })
}
