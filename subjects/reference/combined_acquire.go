package reference

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/subjects"
)

// errRetry is the error of an acquire that got the lock and lost it before it could return.
var errRetry = errors.New("the lease was lost while it was handed over")

// Acquire implements Locker.
func (c *combined) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	deadline := c.Node.Local() + o.WaitLimit
	// A retry hides a grant from the history. It must not outlast a wait limit, and a reader's could
	// succeed while the hidden grant still holds the lock.
	if o.WaitLimit > 0 || o.Shared {
		c.noRetry++
		defer func() { c.noRetry-- }()
	}
	for retry := false; ; retry = true {
		l, err := c.acquire(context.WithValue(ctx, grantKey{}, new(*lock.Lease)), name, o)
		var held *lock.HeldError
		switch {
		case err == nil:
			return c.expose(l)
		case !o.Try && (errors.Is(err, errPanicked) || errors.Is(err, errRetry)):
			if o.WaitLimit > 0 {
				o.WaitLimit = max(1, deadline-c.Node.Local())
			}
		case retry: // the error says nothing about the first try
			return nil, errors.New(err.Error())
		case errors.As(err, &held) && (held.Name != name || c.mayHaveReturned(held.Token)): // nobody need hold this lock
			return nil, fmt.Errorf("%w: %s", lock.ErrUnavailable, err.Error())
		case held != nil:
			held.Token, held.Waited = c.visible(held.Token), held.Waited && !o.Try
			return nil, held
		case o.Try && errors.Is(err, lock.ErrWaitLimit): // of zero, where a call has no try form
			return nil, errors.New(err.Error())
		default:
			return nil, err
		}
	}
}

// acquire acquires the lock in one of the ways that the run has.
func (c *combined) acquire(ctx context.Context, name string, o subjects.Options) (l *combinedLease, err error) {
	if o == (subjects.Options{}) { // an election has no options
		switch {
		case c.sometimes(electionRun, 4):
			return c.run(ctx, name)
		case c.sometimes(campaign, 4):
			return c.campaign(ctx, name)
		}
	}
	k := c.main
	if c.has(shortLived) && c.has(wallClock) {
		if k, err = c.open(); err != nil {
			return nil, err
		}
	}
	if l, err = c.acquireWith(ctx, k, name, o); err != nil || l.client != k {
		c.retire(k)
	}
	return l, err
}

func (c *combined) acquireWith(ctx context.Context, k *client, name string, o subjects.Options) (l *combinedLease, err error) {
	opts, keepUntil := c.options(k, o), c.Node.Local()
	if !o.NoRenewal && c.sometimes(minHold, 2) {
		d := c.upTo(c.Settings.TTL / holdFraction)
		opts, keepUntil = append(opts, lock.WithMinHold(d)), keepUntil+d
	}
	if c.sometimes(scopedDo, 3) {
		return c.do(ctx, k, name, o.Try, opts)
	}
	l = &combinedLease{c: c, client: k, keepUntil: keepUntil}
	if o.Try && c.has(permits|acquireAll) {
		opts = append(opts, lock.WithWaitLimit(0))
	}
	err = recovered(func() (err error) {
		switch {
		case c.has(permits):
			l.l, err = k.AcquireAny(ctx, lockNames(name, semaphoreHolders), opts...)
		case o.WaitLimit == 0 && c.sometimes(acquireAll, 2): // with a limit, the error would have to name the holder
			var both []*lock.Lease
			if both, err = k.AcquireAll(ctx, []string{name, "aux-" + name + "-"}, opts...); err == nil {
				l.l, l.auxiliary = both[0], both[1]
				c.checkHeld(l.auxiliary, "AcquireAll returned")
				c.awaitEarlierRounds(ctx, k, l.l)
			}
		case o.Try:
			l.l, err = k.TryAcquire(ctx, name, opts...)
		default:
			l.l, err = k.Acquire(ctx, name, opts...)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if l.auxiliary == nil && !o.Shared && c.sometimes(adopt, 4) {
		if l, err = l.handOver(ctx); err != nil {
			return nil, fmt.Errorf("%w: %s", errRetry, err.Error())
		}
	}
	return l, nil
}

// awaitEarlierRounds waits for the expiry of a reader that AcquireAll failed to release before it
// started over and got l. The history has one grant for the call, which must outlast that reader.
func (c *combined) awaitEarlierRounds(ctx context.Context, k *client, l *lock.Lease) {
	for _, id := range slices.Sorted(maps.Keys(k.granted)) {
		other := k.granted[id]
		if other == nil || other == l || other.Name() != l.Name() || other.Context().Value(grantKey{}) != ctx.Value(grantKey{}) {
			continue
		}
		for c.stored(other) && l.Valid() && c.Runtime.Sleep(ctx, c.Settings.PollEvery) == nil {
		}
	}
}

// retire closes a client that was opened for one call.
func (c *combined) retire(k *client) {
	if k != c.main && k.election == nil {
		c.spawn(func() { _ = c.closeClient(context.Background(), k) })
	}
}

// options returns the options for one call of k.
func (c *combined) options(k *client, o subjects.Options) []lock.Option {
	opts, ttl := options(o), c.Settings.TTL
	if k.cfg.TTL != ttl {
		opts = append(opts, lock.WithTTL(ttl))
	}
	if c.sometimes(withOwner, 2) {
		opts = append(opts, lock.WithOwner(k.cfg.Owner+"/job"))
	}
	if c.has(deleteOnRelease) {
		opts = append(opts, lock.WithDeleteOnRelease())
	}
	if c.sometimes(warning, 2) {
		opts = append(opts, lock.WithWarning(ttl-c.upTo(ttl-1), func(l *lock.Lease) {
			c.checkHeld(l, "its warning came")
			c.block()
		}))
	}
	return opts
}

// checkHeld checks that the record has l, unless l was released or has expired.
func (c *combined) checkHeld(l *lock.Lease, when string) {
	if held := c.leases[l]; held != nil && held.ending {
		return
	}
	if stored := c.stored(l); l.Valid() {
		c.Oracle.Check(stored, "had a valid lease of %s when %s, but the record does not name it", l.Name(), when)
	}
}

// checkKept checks that the record still has l, which nothing may remove before it expires.
func (c *combined) checkKept(l *lock.Lease, when string) {
	if c.Node.Local() < l.ValidUntil() {
		c.Oracle.Check(c.stored(l), "freed %s %s", l.Name(), when)
	}
}

// callback is a call that holds the lock while it runs a function, such as Do.
type callback struct {
	c        *combined
	lease    *lock.Lease     // set when the function was called
	called   func()          // wakes the acquire
	leave    func()          // makes the function return
	ctx      context.Context // of the call; not canceled with that of the acquire
	cancel   context.CancelFunc
	returned context.Context
	err      error
	resigned bool // the leader of Run has called Resign
}

// hold is the function: it blocks until leave is called or the process closes its clients. It
// outlasts a lost lease, because the history would not show the release that follows.
func (b *callback) hold(l *lock.Lease) {
	ctx, leave := context.WithCancel(b.c.closing)
	defer leave()
	b.lease, b.leave = l, leave
	if b.ctx.Err() == nil && ctx.Err() == nil {
		b.called()
		b.c.await(ctx)
	}
	if s := b.c.Settings; b.c.closed() && !l.Valid() { // nor would it show the one during Close
		drift := s.TTL / 1_000_000 * time.Duration(s.MaxClockDriftPPM)
		_ = b.c.Runtime.Sleep(context.Background(), l.ValidUntil()+b.c.delay+4*drift-b.c.Node.Local())
	}
}

// start runs call in a task, and waits until it has called hold or ctx is done.
func (b *callback) start(ctx context.Context, call func(context.Context) error) error {
	waiting, called := context.WithCancel(ctx)
	b.called = called
	b.returned = b.c.spawn(func() {
		b.err = recovered(func() error { return call(b.ctx) })
		called()
	})
	b.c.await(waiting)
	if b.lease != nil && b.returned.Err() == nil {
		return nil
	}
	b.cancel()
	b.c.await(b.returned)
	switch {
	case b.lease != nil:
		return errRetry
	case b.err == nil: // Run was canceled
		return context.Canceled
	}
	return b.err
}

func (c *combined) newCallback(ctx context.Context) *callback {
	b := &callback{c: c, leave: func() {}}
	b.ctx, b.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return b
}

// do acquires the lock with Do or TryDo.
func (c *combined) do(ctx context.Context, k *client, name string, try bool, opts []lock.Option) (*combinedLease, error) {
	call := k.Do
	if try {
		call = k.TryDo
	}
	b := c.newCallback(ctx)
	err := b.start(ctx, func(ctx context.Context) error {
		return call(ctx, name, func(ctx context.Context, l *lock.Lease) error {
			b.hold(l)
			if c.closed() {
				c.await(ctx)
				_ = c.Runtime.Sleep(context.Background(), c.upTo(k.cfg.RequestTimeout/ttlFactor)) // the work takes a while to stop
			}
			c.checkKept(l, "while the function of Do was running")
			if c.sometimes(panics, 8) {
				panic(errPanicked)
			}
			return nil
		}, opts...)
	})
	if err != nil {
		return nil, err
	}
	return &combinedLease{c: c, client: k, refLease: refLease{b.lease}, end: func(ctx context.Context, _ string) error {
		b.leave()
		if ctx.Err() != nil {
			b.cancel()
		}
		c.await(b.returned)
		if b.err != nil { // Do may report an expiry although it freed the lock
			return errors.New(b.err.Error())
		}
		return nil
	}}, nil
}

// leaseOf returns the lease of an election's term.
func leaseOf(t *election.Term) *lock.Lease { return *t.Context().Value(grantKey{}).(**lock.Lease) }

// resign ends a term, in favor of next if that is not empty.
func resign(ctx context.Context, t *election.Term, next string) error {
	if next != "" {
		_ = t.Transfer(ctx, next) // Resign returns the result of the release again
	}
	return t.Resign(ctx)
}

// campaign acquires the lock with Election.Campaign.
func (c *combined) campaign(ctx context.Context, name string) (*combinedLease, error) {
	k, err := c.openElection(name)
	if err != nil {
		return nil, err
	}
	term, err := k.election.Campaign(ctx)
	if err != nil {
		return nil, errors.New(err.Error()) // it may have released a lease that was too short
	}
	return &combinedLease{c: c, client: k, refLease: refLease{leaseOf(term)}, end: func(ctx context.Context, next string) error {
		return resign(ctx, term, next)
	}}, nil
}

// run acquires the lock with Election.Run. Its callback ignores the end of the term and returns only
// with the release, so the lease must be kept until then.
func (c *combined) run(ctx context.Context, name string) (*combinedLease, error) {
	k, err := c.openElection(name)
	if err != nil || c.closed() {
		return nil, lock.ErrClosed
	}
	var term *election.Term
	b := c.newCallback(ctx)
	k.runs = append(slices.DeleteFunc(k.runs, func(b *callback) bool { return b.returned.Err() != nil }), b)
	err = b.start(ctx, func(ctx context.Context) error {
		return k.election.Run(ctx, election.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				term = election.FromContext(ctx)
				b.hold(leaseOf(term))
				c.block()
				c.checkKept(b.lease, "while OnStartedLeading was running")
				if !k.releaseOnCancel && !b.resigned {
					k.granted[b.lease.Handle().ID] = nil
				}
			},
			OnStoppedLeading: c.block,
		})
	})
	if err != nil {
		return nil, errors.New(err.Error()) // as for Campaign
	}
	return &combinedLease{c: c, client: k, refLease: refLease{b.lease}, end: func(ctx context.Context, next string) error {
		b.resigned = b.ctx.Err() == nil && c.oneIn(2)
		if b.resigned {
			_ = resign(ctx, term, next)
		}
		b.cancel()
		b.leave()
		c.await(b.returned)
		switch {
		case b.err != nil:
			return errors.New(b.err.Error())
		case b.resigned || k.releaseOnCancel:
			return nil
		}
		_ = c.Runtime.Sleep(ctx, c.Settings.TTL/3) // the default of Grace
		c.checkKept(b.lease, "within Grace after Run was canceled, without ReleaseOnCancel")
		return errors.New("left to expire")
	}}, nil
}

// sharedLocker is the sync.Locker that the goroutines of a process share.
type sharedLocker struct {
	sync.Locker
	lease  *lock.Lease // the last one granted
	inside int
}

// Do implements Doer. It is the one call of the workload that can do without a context, as a Locker
// must.
func (c *combined) Do(ctx context.Context, name string, o subjects.Options, f func(context.Context, subjects.Lease) error) error {
	k := c.main
	if !c.has(syncLocker) || o.WaitLimit > 0 || k.cfg.TTL != c.Settings.TTL {
		l, err := c.Acquire(ctx, name, o)
		if err != nil {
			return err
		}
		return errors.Join(f(ctx, l), l.Release(ctx))
	}
	shared := k.locker[name]
	if shared == nil {
		shared = &sharedLocker{Locker: k.Locker(name)}
		k.locker[name] = shared
	}
	for recovered(func() error { shared.Lock(); return nil }) != nil {
		if c.Runtime.Sleep(c.closing, c.upTo(c.Settings.PollEvery)) != nil {
			return lock.ErrClosed
		}
	}
	shared.inside++
	c.Oracle.Check(shared.inside == 1, "had two goroutines in the Locker of %s", name)
	l := &combinedLease{c: c, client: k, refLease: refLease{shared.lease}}
	exposed, err := c.expose(l)
	if err == nil {
		err = f(ctx, exposed)
	}
	c.checkKept(l.l, "before its Locker was unlocked")
	shared.inside--
	l.ending = true
	shared.Unlock()
	return errors.Join(err, errors.New("Unlock has no result"))
}
