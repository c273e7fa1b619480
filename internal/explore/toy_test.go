package explore_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// toy is a lock in the style of those for Redis: a key that the store expires. Its zero value is correct
// and has a deadline. Each field changes one thing.
type toy struct {
	// Features:
	renews, noDeadline, signals, watches, reentrant, manual bool
	asks                                                    bool // with noDeadline: the deadline shows only in the answers of Valid
	noTimeout                                               bool // of requests
	declinesRenewal                                         bool // with manual: as a program that declared the ability for all its leases
	session                                                 bool // with renews: leases end with a session, which has its own heartbeat
	pings                                                   bool // a client reads an unrelated key now and then
	retries                                                 bool // with renews: a renewal is sent three times, as after conflicts on a slow host
	adopts                                                  bool // after a failed acquire, the next one takes over the record that it may have left
	repeats                                                 bool // with adopts: an acquire whose write has failed makes the next attempt itself
	ticks                                                   bool // with renews: a renewal is due at every tenth of the ttl, and is sent at once if it is overdue
	backsOff                                                bool // a waiter pauses for twice as long as it has waited, up to 12 leases
	// refusals, if set, counts the refused writes of all clients. A holder then renews after each.
	refusals *atomic.Int64
	// Bugs:
	readThenRemove     bool // the release is not atomic
	releaseNothing     bool
	releaseAnyLease    bool // the release does not look at the record
	leaseFromFirstTry  bool
	renewalRecreates   bool
	renewsAfterCancel  bool
	renewsAfterRelease bool
	renewerDies        bool // a failed renewal stops those of later leases too
	watchesTooLate     bool // a release between the failed write and the watch is missed
	hangsAfterError    bool
	oversleeps         bool // after two leases, a waiter sleeps for a thousand
	errorIsSuccess     bool
	sharedByThreads    bool
	innerReleaseFrees  bool
	renewsOnce         bool
	renewalsAddUp      bool // each adds a lease to what is left
	renewalOnlyReads   bool // a manual renewal succeeds without a write
	wakeUpIsHandOff    bool // a waiter that gives up wakes the next, which takes the lock unchecked
	waitFails          bool // after one lease
	failsSometimes     bool
	giveUpAfterError   bool                  // the client never works again
	cleansUpLate       bool                  // half a lease after a failed release, the client removes its latest lease
	sessionEndsUnseen  bool                  // with session and noDeadline: its end gives no loss signal
	ownerIsClient      bool                  // all leases of a client write the same value
	renewsLatestOnly   bool                  // of the leases of a client
	renewerRests       bool                  // a lease that begins soon after a failed renewal is not renewed
	releasesOnce       bool                  // a repeated release reports a loss, and sends nothing
	storesNothing      bool                  // the acquire removes its record at once
	neverSignals       bool                  // though it declares a loss signal
	fragileAfterWait   bool                  // the renewals of a lease that was waited for end at the first error
	pool               int32                 // an acquire waits while its client holds this many locks
	firstNameStuck     bool                  // a client is refused the first lock that it asks for, for good
	leaseFromReply     bool                  // the lease counts from the reply
	renewalFromReply   bool                  // a renewed lease counts from the reply
	wallClock          bool                  // the deadline follows the wall clock
	shortLease         bool                  // a record is taken over after a tenth of the ttl
	recordLasts        time.Duration         // with shortLease: instead of that tenth
	releaseHangs       bool                  // except for a client's first
	failsIfOwn         bool                  // an acquire fails with an error if its client holds the lock
	freesAfterFailure  bool                  // with failsIfOwn: the next acquire of another lock then frees that one
	adoptionOnlyReads  bool                  // with adopts: the record keeps its old expiry
	adoptionCounts     bool                  // with adopts: it counts as a reentry, so the release leaves the record to expire
	cleansUpInAcquire  bool                  // after a failed release, the next acquire reads the record and then removes it
	reentryWaits       bool                  // with reentrant: a reentry is an ordinary acquire
	close              func(*toyLease) error // if set, a client can be closed, and does this with its latest lease
	// Set-up errors:
	unreachable, releaseFails bool
	failsAfterWrite           bool          // the acquire leaves its record
	lease                     time.Duration // the reported validity, instead of the ttl
}

func (t toy) subject() subjects.Subject {
	contract := history.Contract{Lease: history.Fixed, SharedByThreads: t.sharedByThreads}
	if t.renews {
		contract.Lease = history.Renewed
	}
	return subjects.Subject{
		Name: "toy", Contract: contract, Raw: true, BucketTTL: true, Reentrant: t.reentrant, LossSignal: t.neverSignals,
		New: func(env subject.Env) (subject.Locker, error) {
			c := &toyClient{toy: t, env: env, id: fmt.Append(nil, env.Runtime.Uint64()), held: map[string]*toyLease{}}
			if t.session {
				env.Runtime.Go(c.keepSession)
			}
			if t.pings {
				env.Runtime.Go(c.ping)
			}
			if t.close != nil {
				return closingClient{c}, nil
			}
			return c, nil
		}}
}

type toyClient struct {
	toy
	env    subject.Env
	id     []byte
	broken atomic.Bool
	calls  atomic.Int32
	inUse  atomic.Int32
	held   map[string]*toyLease // only with sharedByThreads
	latest atomic.Pointer[toyLease]
	first  atomic.Pointer[string] // name
	failed atomic.Int64           // when a renewal last failed
	// inTheWay is the lease that made an acquire fail, with failsIfOwn.
	inTheWay atomic.Pointer[toyLease]
	// orphan is the lease of the last call that failed, with adopts or cleansUpInAcquire.
	orphan atomic.Pointer[toyLease]
}

type closingClient struct{ *toyClient }

func (c closingClient) Close(context.Context) error { return c.close(c.latest.Load()) }

type toyLease struct {
	c       *toyClient
	name    string
	value   []byte
	lost    context.Context
	lose    context.CancelCauseFunc
	depth   atomic.Int32 // inner leases
	stop    func()       // stops the renewals
	fragile bool
	adopted bool
	due     time.Duration  // of the next renewal, with ticks
	wake    *lock.Revision // only with wakeUpIsHandOff

	mu    sync.Mutex
	until time.Duration
}

// call makes a request with a timeout of half a lease.
func (c *toyClient) call(ctx context.Context, request func(context.Context) error) error {
	if c.noTimeout {
		return request(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.env.Runtime.Go(func() {
		_ = c.env.Runtime.Sleep(ctx, c.env.Settings.TTL/2)
		cancel()
	})
	return request(ctx)
}

func (c *toyClient) ping() {
	for ctx := context.Background(); c.env.Runtime.Sleep(ctx, c.env.Settings.TTL/2) == nil; {
		_ = c.call(ctx, func(ctx context.Context) error {
			_, err := c.env.Store.Get(ctx, "health")
			return err
		})
	}
}

// keepSession sends heartbeats, which have the same operations as a renewal. If one times out, it is repeated
// once, provided that the session is still alive. Unless that succeeds, the session ends half a lease after the
// timeout, and with it the lease that the client holds then.
func (c *toyClient) keepSession() {
	rt, ctx, settings := c.env.Runtime, context.Background(), c.env.Settings
	key := fmt.Sprint("session-", rt.Uint64())
	beat := func() error {
		return c.call(ctx, func(ctx context.Context) error {
			r, _ := c.env.Store.Get(ctx, key)
			_, err := c.env.Store.CompareAndSwap(ctx, key, r.Revision, []byte("alive"))
			return err
		})
	}
	for rt.Sleep(ctx, settings.RenewEvery) == nil {
		sent := rt.Now()
		if beat() == nil || rt.Now()-sent < settings.TTL/2 {
			continue
		}
		ends := rt.Now() + settings.TTL/2
		alive := rt.Now()-sent < settings.TTL-settings.RenewEvery
		if alive && beat() == nil {
			continue
		}
		if rt.Sleep(ctx, max(0, ends-rt.Now())) != nil || c.latest.Load() == nil {
			continue
		}
		l := c.latest.Load()
		if c.sessionEndsUnseen {
			l.stop()
			_ = l.remove()
			continue
		}
		if c.noDeadline { // the server ends the session before the client knows
			_ = l.remove()
			_ = rt.Sleep(ctx, c.env.Settings.TTL/4)
		}
		l.lose(lock.ErrLost)
	}
}

func (c *toyClient) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	if c.unreachable || c.failsSometimes && c.calls.Add(1)%3 == 0 || c.giveUpAfterError && c.broken.Load() {
		return nil, errors.New("connection refused")
	}
	if err := c.checkOwn(name); err != nil {
		return nil, err
	}
	c.first.CompareAndSwap(nil, &name)
	if c.firstNameStuck && name == *c.first.Load() {
		return nil, &lock.HeldError{Name: name}
	}
	rt := c.env.Runtime
	for c.pool > 0 && c.inUse.Load() >= c.pool {
		if err := rt.Sleep(ctx, c.env.Settings.PollEvery); err != nil {
			return nil, err
		}
	}
	if c.renewalsAddUp && !o.Try {
		c.awaitSurplus(ctx, name)
	}
	l := &toyLease{c: c, name: name, value: fmt.Append(nil, rt.Uint64()), stop: func() {}}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	if c.ownerIsClient {
		l.value = c.id
	}
	if first := c.held[name]; first != nil && first.until > rt.Now() {
		l.until, l.value = first.until, first.value
		return l, nil
	}
	if c.wakeUpIsHandOff {
		defer c.wakeIfCanceled(ctx, l)
	}
	for began, first := rt.Now(), rt.Now(); ; {
		if c.waitFails && rt.Now()-first > c.env.Settings.TTL {
			return nil, errors.New("assertion failed")
		}
		if !c.leaseFromFirstTry {
			began = rt.Now()
		}
		err := c.call(ctx, l.create)
		conflict := errors.Is(err, lock.ErrConflict)
		if conflict && c.refusals != nil {
			c.refusals.Add(1)
		}
		if err == nil && c.storesNothing {
			err = l.remove()
		}
		switch {
		case err == nil && c.failsAfterWrite:
			return nil, errors.New("invalid expiry")
		case err == nil || c.errorIsSuccess && !conflict:
			if c.leaseFromReply {
				began = rt.Now()
			}
			l.grant(began)
			return l.withOptions(), nil
		case !conflict && c.repeats && ctx.Err() == nil && !c.broken.Swap(true):
			continue
		case !conflict:
			if c.broken.Store(true); c.renewsAfterCancel && ctx.Err() != nil {
				l.grant(began)
			}
			return nil, err
		case o.Try:
			return nil, &lock.HeldError{Name: name}
		}
		l.fragile = c.fragileAfterWait
		if c.wakeUpIsHandOff && c.woken(ctx, l) {
			l.grant(began)
			return l, nil
		}
		if err := c.pause(ctx, name, rt.Now()-first); err != nil {
			return nil, err
		}
	}
}

// checkOwn has the bugs failsIfOwn and freesAfterFailure.
func (c *toyClient) checkOwn(name string) error {
	if l := c.inTheWay.Load(); c.freesAfterFailure && l != nil && l.name != name {
		_ = l.remove()
	}
	l := c.latest.Load()
	if !c.failsIfOwn || l == nil {
		return nil
	}
	if until, _ := l.ValidUntil(); l.name != name || l.lost.Err() != nil || until < c.env.Runtime.Now() {
		return nil
	}
	c.inTheWay.Store(l)
	return errors.New("already acquired")
}

// create writes the record, unless the lock is held.
func (l *toyLease) create(ctx context.Context) error {
	c := l.c
	if old := c.orphan.Load(); c.cleansUpInAcquire && old != nil {
		c.orphan.Store(nil)
		_ = old.ifOurs(func(ctx context.Context, _ lock.Record) error { return c.env.Store.Remove(ctx, old.name) }, false)
	}
	var expired lock.Revision
	if c.shortLease { // the store has one expiry for all keys, so the record has its own
		var until time.Duration
		r, err := c.env.Store.Get(ctx, l.name)
		_, _ = fmt.Sscanf(string(r.Value), "%d", &until)
		if err == nil && until < c.env.Wall() {
			expired = r.Revision
		}
		l.value = c.expiringRecord()
	}
	_, err := c.env.Store.CompareAndSwap(ctx, l.name, expired, l.value)
	switch {
	case !c.adopts:
	case err == nil:
		c.orphan.CompareAndSwap(l, nil) // with repeats
	case errors.Is(err, lock.ErrConflict):
		return l.adopt()
	default:
		c.orphan.Store(l)
	}
	return err
}

// expiringRecord returns a record that states its own expiry, for shortLease.
func (c *toyClient) expiringRecord() []byte {
	return fmt.Appendf(nil, "%d %s", c.env.Wall()+cmp.Or(c.recordLasts, c.env.Settings.TTL/10), c.id)
}

// adopt takes over the record of a failed acquire. It returns lock.ErrConflict if there is none.
func (l *toyLease) adopt() error {
	orphan := l.c.orphan.Swap(nil)
	if orphan == nil || orphan.name != l.name {
		return lock.ErrConflict
	}
	err := orphan.ifOurs(func(ctx context.Context, r lock.Record) error {
		if l.c.adoptionOnlyReads {
			l.value = orphan.value
			return nil
		}
		_, err := l.c.env.Store.CompareAndSwap(ctx, l.name, r.Revision, l.value)
		return err
	}, false)
	if errors.Is(err, lock.ErrLost) {
		return lock.ErrConflict
	}
	l.adopted = err == nil
	return err
}

// awaitSurplus sleeps for the time that renewals have added, since the store has one expiry for all keys.
func (c *toyClient) awaitSurplus(ctx context.Context, name string) {
	var r lock.Record
	_ = c.call(ctx, func(ctx context.Context) (err error) {
		r, err = c.env.Store.Get(ctx, name+"-renewals")
		return err
	})
	_ = c.env.Runtime.Sleep(ctx, time.Duration(len(r.Value))*(c.env.Settings.TTL-c.env.Settings.RenewEvery))
}

func (c *toyClient) storeRenewals(name string, n int) {
	_ = c.call(context.Background(), func(ctx context.Context) error {
		_, err := c.env.Store.Put(ctx, name+"-renewals", make([]byte, n))
		return err
	})
}

func (c *toyClient) wakeIfCanceled(ctx context.Context, l *toyLease) {
	if ctx.Err() != nil {
		_ = c.call(context.Background(), func(ctx context.Context) error {
			_, err := c.env.Store.Put(ctx, l.name+"-wake", l.value)
			return err
		})
	}
}

// woken reports whether another waiter has given up since the last call for l.
func (c *toyClient) woken(ctx context.Context, l *toyLease) (woken bool) {
	_ = c.call(ctx, func(ctx context.Context) error {
		r, err := c.env.Store.Get(ctx, l.name+"-wake")
		if err == nil || errors.Is(err, lock.ErrNotFound) {
			woken, l.wake = err == nil && l.wake != nil && *l.wake != r.Revision, &r.Revision
		}
		return nil
	})
	return woken
}

// pause waits until the lock may be free.
func (c *toyClient) pause(ctx context.Context, name string, waited time.Duration) error {
	switch settings := c.env.Settings; {
	case c.oversleeps && waited > 2*settings.TTL:
		return c.env.Runtime.Sleep(ctx, 1000*settings.TTL)
	case c.backsOff:
		return c.env.Runtime.Sleep(ctx, min(max(settings.PollEvery, 2*waited), 12*settings.TTL))
	case !c.watches:
		return c.env.Runtime.Sleep(ctx, c.env.Settings.PollEvery)
	}
	free := false
	_ = c.call(ctx, func(ctx context.Context) error {
		r, err := c.env.Store.Get(ctx, name)
		free = errors.Is(err, lock.ErrNotFound)
		if err == nil {
			_, err = c.env.Store.(lock.Watcher).Wait(ctx, name, r.Revision)
		}
		return err
	})
	if free && c.watchesTooLate {
		return c.env.Runtime.Sleep(ctx, c.env.Settings.TTL)
	}
	return ctx.Err()
}

func (l *toyLease) grant(sent time.Duration) {
	c := l.c
	l.extend(sent)
	c.latest.Store(l)
	c.inUse.Add(1)
	if c.sharedByThreads {
		c.held[l.name] = l
	}
	resting := c.renewerRests && c.failed.Load() > 0 && sent < time.Duration(c.failed.Load())+c.env.Settings.TTL
	if !c.renews || resting || c.renewerDies && c.broken.Load() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	join := c.env.Runtime.Go(func() {
		for n := 0; l.awaitRenewal(ctx, n) == nil && (l.renew() || c.renewsAfterRelease) && !c.renewsOnce; n++ {
			if c.renewalsAddUp {
				c.storeRenewals(l.name, n+1)
			}
		}
	})
	l.stop = func() {
		if !c.renewsAfterRelease {
			cancel()
			join()
		}
	}
}

// awaitRenewal sleeps until the renewal with the number n is due.
func (l *toyLease) awaitRenewal(ctx context.Context, n int) error {
	c, every := l.c, l.c.env.Settings.RenewEvery
	if now := c.env.Runtime.Now(); c.ticks {
		l.due = max(now, cmp.Or(l.due, now)+c.env.Settings.TTL/10)
		every = l.due - now
	}
	if c.retries && n%3 > 0 {
		every /= 10
	}
	if c.refusals == nil {
		return c.env.Runtime.Sleep(ctx, every)
	}
	before := c.refusals.Load()
	for range 10 {
		if err := c.env.Runtime.Sleep(ctx, every/10); err != nil || c.refusals.Load() > before {
			return err
		}
	}
	return nil
}

func (l *toyLease) extend(sent time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = sent + max(l.c.lease, l.c.env.Settings.TTL*99/100) + l.c.offset()
}

// offset returns how far the clock of the deadline is ahead of the monotonic one.
func (c *toyClient) offset() time.Duration {
	if !c.wallClock {
		return 0
	}
	return (c.env.Wall() - c.env.Runtime.Now()).Round(time.Millisecond)
}

// renew reports whether the lease may still be held.
func (l *toyLease) renew() bool {
	c, sent := l.c, l.c.env.Runtime.Now()
	if latest := c.latest.Load(); c.renewsLatestOnly && latest != l && latest.lost.Err() == nil {
		return true
	}
	err := l.ifOurs(func(ctx context.Context, r lock.Record) error {
		if c.shortLease {
			l.value = c.expiringRecord()
		}
		_, err := c.env.Store.CompareAndSwap(ctx, l.name, r.Revision, l.value)
		return err
	}, c.renewalRecreates)
	switch {
	case err == nil && c.renewalFromReply:
		l.extend(c.env.Runtime.Now())
	case err == nil:
		l.extend(sent)
	case errors.Is(err, lock.ErrLost) && c.signals:
		l.lose(err)
	default:
		c.broken.Store(true)
		c.failed.Store(int64(c.env.Runtime.Now()))
	}
	return err == nil || !errors.Is(err, lock.ErrLost) && !l.fragile
}

// ifOurs calls write with the lock's record, unless that belongs to another lease.
func (l *toyLease) ifOurs(write func(context.Context, lock.Record) error, orFree bool) error {
	return l.c.call(context.Background(), func(ctx context.Context) error {
		r, err := l.c.env.Store.Get(ctx, l.name)
		free := errors.Is(err, lock.ErrNotFound)
		switch {
		case err != nil && !free:
			return err
		case string(r.Value) != string(l.value) && !(free && orFree):
			return lock.ErrLost
		}
		return write(ctx, r)
	})
}

func (l *toyLease) Token() uint64         { return 0 }
func (l *toyLease) Lost() context.Context { return l.lost }

func (l *toyLease) ValidUntil() (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until - l.c.offset(), !l.c.noDeadline
}

func (l *toyLease) Release(ctx context.Context) error {
	c := l.c
	if l.depth.Load() > 0 {
		return nil
	}
	if c.releasesOnce && l.lost.Err() != nil {
		return lock.ErrLost
	}
	if c.releaseFails {
		return errors.New("timeout")
	}
	if c.releaseHangs && c.calls.Add(1) > 1 {
		return c.env.Runtime.Sleep(ctx, time.Hour)
	}
	l.stop()
	if c.renewalsAddUp {
		c.storeRenewals(l.name, 0)
	}
	c.inUse.Add(-1)
	defer l.lose(lock.ErrReleased)
	if c.sharedByThreads {
		delete(c.held, l.name)
	}
	if c.releaseAnyLease {
		return c.call(ctx, func(ctx context.Context) error { return c.env.Store.Remove(ctx, l.name) })
	}
	err := l.ifOurs(func(ctx context.Context, r lock.Record) error {
		switch {
		case c.releaseNothing, c.adoptionCounts && l.adopted:
			return nil
		case c.readThenRemove:
			return c.env.Store.Remove(ctx, l.name)
		}
		return c.env.Store.Delete(ctx, l.name, r.Revision)
	}, false)
	switch {
	case err == nil || errors.Is(err, lock.ErrLost):
	case c.hangsAfterError:
		return c.env.Runtime.Sleep(ctx, time.Hour)
	case c.cleansUpInAcquire:
		c.orphan.Store(l)
	case c.cleansUpLate:
		c.env.Runtime.Go(func() {
			if c.env.Runtime.Sleep(context.Background(), c.env.Settings.TTL/2) == nil {
				_ = c.latest.Load().remove()
			}
		})
	}
	return err
}

// remove deletes the lock's record, unless that belongs to another lease.
func (l *toyLease) remove() error {
	return l.ifOurs(func(ctx context.Context, r lock.Record) error { return l.c.env.Store.Delete(ctx, l.name, r.Revision) }, false)
}

// Reenter makes a request, so that a fault can hit it. The lock stays held until every lease is released.
func (l *toyLease) Reenter(ctx context.Context) (subject.Lease, error) {
	if l.c.reentryWaits {
		return l.c.Acquire(ctx, l.name, subject.Options{})
	}
	if err := l.ifOurs(func(context.Context, lock.Record) error { return nil }, false); err != nil {
		return nil, err
	}
	l.depth.Add(1)
	return innerLease{l}, nil
}

type innerLease struct{ *toyLease }

func (l innerLease) Release(context.Context) error {
	l.depth.Add(-1)
	if !l.c.innerReleaseFrees {
		return nil
	}
	return l.remove()
}

// withOptions returns l with the optional methods of its lock.
func (l *toyLease) withOptions() subject.Lease {
	switch {
	case l.c.manual:
		return manualLease{l}
	case l.c.asks:
		return askedLease{l}
	}
	return l
}

type askedLease struct{ *toyLease }

func (l askedLease) Remaining() time.Duration { return 0 }

func (l askedLease) Valid() bool {
	if until, _ := l.ValidUntil(); l.c.env.Runtime.Now() >= until {
		l.lose(lock.ErrLost)
	}
	return l.lost.Err() == nil
}

type manualLease struct{ *toyLease }

func (l manualLease) Renew(context.Context) error {
	if l.c.declinesRenewal {
		return errors.ErrUnsupported
	}
	sent := l.c.env.Runtime.Now()
	err := l.ifOurs(func(ctx context.Context, r lock.Record) (err error) {
		if !l.c.renewalOnlyReads {
			_, err = l.c.env.Store.CompareAndSwap(ctx, l.name, r.Revision, l.value)
		}
		return err
	}, false)
	if err == nil {
		l.extend(sent)
	}
	return err
}
