package models

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// EtcdMutex returns a model of etcd's concurrency.Mutex.
func EtcdMutex() subjects.Subject {
	return subjects.Subject{
		Name: "etcd-mutex", Summary: "etcd v3.7.3's concurrency.Mutex: keys with a lease, of which the oldest holds the lock",
		Source:          "a model of go.etcd.io/etcd/client/v3/concurrency v3.7.3, made from its source; not the library itself",
		ValueConditions: true, LossSignal: true, Expire: etcdExpire, Promises: etcdMutexPromises,
		New: func(env subjects.Env) (subjects.Locker, error) {
			return &etcdClient{env: env, rt: monotonicRuntime{env.Runtime, env.Monotonic}, sessions: map[string]*etcdSession{}}, nil
		},
	}
}

// EtcdMutexAlone is like EtcdMutex, but is checked for mutual exclusion without fencing.
func EtcdMutexAlone() subjects.Subject {
	s := EtcdMutex()
	s.Name, s.Summary = "etcd-mutex-alone", "etcd v3.7.3's concurrency.Mutex, if nobody compares the revision of the grant; etcd promises no exclusion then"
	s.Breaks, s.Promises = "mutual-exclusion", nil
	return s
}

// etcdMutexPromises returns only what the library documents. A holder learns of a loss from its
// session's Done channel, which may be late: "a lease-based lock service cannot provide mutual
// exclusion to processes". The remedy is to compare the revision of the grant.
func etcdMutexPromises(subjects.Settings) history.Promises {
	return history.Promises{
		Tokens: true, FencedOnly: true, EndIsFinal: true,
		Release: history.ReleaseProvesGone, // Unlock removes the key, whether or not it is there
	}
}

// etcdClient is a client with one session per lock. Its requests use the run's request timeout,
// which stands in for the failure of a silent connection.
type etcdClient struct {
	env subjects.Env
	rt  lock.Runtime // with the clock of Go's package time

	mu       sync.Mutex // never held across a call of the runtime or the store
	sessions map[string]*etcdSession
}

// A session's default lease is 60 s. The client's intervals are constants; here they and the lease
// are scaled to the ttl of the run.
func (c *etcdClient) ttl() time.Duration { return c.env.Settings.TTL }

func (c *etcdClient) firstKeepAliveTimeout() time.Duration { return c.ttl() / 12 } // 5 s: defaultTTL

func (c *etcdClient) deadlineEvery() time.Duration { return c.ttl() / 60 } // 1 s: deadlineLoop

func (c *etcdClient) sendEvery() time.Duration { return c.ttl() / 120 } // 500 ms: retryConnWait

// change executes a transaction and returns the resulting keys.
func (c *etcdClient) change(ctx context.Context, name string, f func(s *etcdKeys, now time.Duration) (notify bool)) (etcdKeys, error) {
	ctx, stop := subjects.WithTimeout(ctx, c.env.Runtime, c.env.Settings.RequestTimeout)
	defer stop()
	r, err := subjects.Change(ctx, c.env.Store, name, func(now time.Duration, current []byte) ([]byte, bool) {
		s := parseEtcdKeys(current)
		seen := f(&s, now)
		return s.marshal(), seen
	})
	return parseEtcdKeys(r.Value), err
}

// get returns the keys of a mutex, with the revision of their record.
func (c *etcdClient) get(ctx context.Context, name string) (etcdKeys, lock.Revision, error) {
	ctx, stop := subjects.WithTimeout(ctx, c.env.Runtime, c.env.Settings.RequestTimeout)
	defer stop()
	r, err := c.env.Store.Get(ctx, name)
	if errors.Is(err, lock.ErrNotFound) {
		err = nil
	}
	return parseEtcdKeys(r.Value), r.Revision, err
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

	mu       sync.Mutex // never held across a call of the runtime or the store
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
		return nil, fmt.Errorf("%w: no session: %w", lock.ErrUnavailable, err) // the lock has not been requested yet
	}
	s.done, s.end = context.WithCancel(context.Background())
	now := c.rt.Now()
	s.deadline, s.next = now+c.firstKeepAliveTimeout(), now
	c.rt.Go(s.send)
	c.rt.Go(s.watch)
	c.mu.Lock()
	c.sessions[name] = s
	c.mu.Unlock()
	return s, nil
}

// send is sendKeepAliveLoop. It does not wait for responses.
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

// keepAlive sends one request. The lease counts from the response.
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

// etcdLock is a Mutex, created for each Lock call.
//
//	Lock      put my key, unless it exists; the oldest is mine            held
//	          else: until no key is older than mine:
//	                get the youngest of those; wait until it is removed
//	                get my key                                            held
//	TryLock   the same, and else: remove my key                           not held
//	Unlock    remove my key
type etcdLock struct {
	*etcdSession
	created uint64 // create revision of the key, or 0 if there is none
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

// waitDelete waits until key, which existed at revision at, is deleted. It retries after a lost
// response, since a real connection would deliver the event later.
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
			keys := parseEtcdKeys(r.Value)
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

// Lost is the Ctx of the session, which is canceled with Done.
func (l *etcdLease) Lost() context.Context { return l.m.done }

// Release calls Unlock.
func (l *etcdLease) Release(ctx context.Context) error {
	return l.release(ctx, func() error { return l.m.unlock(ctx) })
}

// etcdKeys is the server-side state of one mutex: the keys under its prefix and their leases. It is
// a single record of the simulated store, which runs each method atomically, like an etcd
// transaction. Methods that change keys increment the revision.
type etcdKeys struct {
	Revision uint64
	// Keys are in creation order; the first belongs to the holder.
	Keys   []etcdKey
	Leases []etcdServerLease
}

// etcdKey is the key of a holder or waiter. It is named after its lease.
type etcdKey struct {
	Lease   uint64
	Created uint64
}

// etcdServerLease is the server's state of a lease.
type etcdServerLease struct {
	ID    uint64
	TTL   time.Duration
	Until time.Duration // by the server's clock
}

// parseEtcdKeys decodes the result of marshal. A foreign record has no keys.
func parseEtcdKeys(record []byte) etcdKeys {
	var s etcdKeys
	words := strings.Fields(string(record))
	number := func(i int) uint64 {
		if i >= len(words) {
			return 0
		}
		n, _ := strconv.ParseUint(words[i], 10, 64)
		return n
	}
	for i, word := range words {
		switch word {
		case "revision":
			s.Revision = number(i + 1)
		case "key":
			s.Keys = append(s.Keys, etcdKey{number(i + 1), number(i + 2)})
		case "lease":
			s.Leases = append(s.Leases, etcdServerLease{number(i + 1), time.Duration(number(i + 2)), time.Duration(number(i + 3))})
		}
	}
	return s
}

// marshal encodes s as space-separated words. Every request reads or writes a record, and JSON
// would dominate the run time.
func (s *etcdKeys) marshal() []byte {
	record := fmt.Appendf(nil, "revision %d", s.Revision)
	for _, k := range s.Keys {
		record = fmt.Appendf(record, " key %d %d", k.Lease, k.Created)
	}
	for _, l := range s.Leases {
		record = fmt.Appendf(record, " lease %d %d %d", l.ID, l.TTL, l.Until)
	}
	return record
}

func (s *etcdKeys) key(lease uint64) (k etcdKey, ok bool) {
	i := slices.IndexFunc(s.Keys, func(k etcdKey) bool { return k.Lease == lease })
	if i < 0 {
		return k, false
	}
	return s.Keys[i], true
}

func (s *etcdKeys) lease(id uint64) *etcdServerLease {
	i := slices.IndexFunc(s.Leases, func(l etcdServerLease) bool { return l.ID == id })
	if i < 0 {
		return nil
	}
	return &s.Leases[i]
}

// grant creates a lease.
func (s *etcdKeys) grant(now time.Duration, id uint64, ttl time.Duration) {
	if s.lease(id) == nil {
		s.Leases = append(s.Leases, etcdServerLease{id, ttl, now + ttl})
	}
}

// keepAlive renews a lease. An expired lease is revoked instead, since the real server waits for
// the revocation.
func (s *etcdKeys) keepAlive(now time.Duration, id uint64) (notify bool) {
	l := s.lease(id)
	if l == nil {
		return false
	}
	if l.Until <= now {
		return s.revoke(id)
	}
	l.Until = now + l.TTL
	return false
}

// put creates a key with a lease, unless it exists or the lease does not.
func (s *etcdKeys) put(lease uint64) (notify bool) {
	if _, exists := s.key(lease); exists || s.lease(lease) == nil {
		return false
	}
	s.Revision++
	s.Keys = append(s.Keys, etcdKey{lease, s.Revision})
	return true
}

func (s *etcdKeys) remove(lease uint64) (notify bool) {
	if _, exists := s.key(lease); !exists {
		return false
	}
	s.Revision++
	s.Keys = slices.DeleteFunc(s.Keys, func(k etcdKey) bool { return k.Lease == lease })
	return true
}

// revoke ends a lease, and removes its key.
func (s *etcdKeys) revoke(id uint64) (notify bool) {
	s.Leases = slices.DeleteFunc(s.Leases, func(l etcdServerLease) bool { return l.ID == id })
	return s.remove(id)
}

// etcdExpire implements Subject.Expire. The server checks for expired leases every 500 ms, or 1/120
// of the default lease.
func etcdExpire(now time.Duration, record []byte) (next []byte, due time.Duration) {
	s := parseEtcdKeys(record)
	for _, l := range slices.Clone(s.Leases) {
		every := max(1, l.TTL/120)
		check := (l.Until + every - 1) / every * every
		if due == 0 || check < due {
			due = check
		}
		if check <= now {
			s.revoke(l.ID)
			next = s.marshal()
		}
	}
	return next, due
}
