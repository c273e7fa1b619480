package reference

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/locktest/subject"
)

// errRetry is the error of an acquire that got the lock and lost it before it could return.
var errRetry = errors.New("the lease was lost before the call returned")

// Acquire implements Locker.
func (c *combined) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	deadline := c.oracle.Local() + o.WaitLimit
	// A retry hides a grant from the history. It must not outlast a wait limit, and a reader's could
	// succeed while the hidden grant still holds the lock.
	if o.WaitLimit > 0 || o.Shared {
		c.noRetry++
		defer func() { c.noRetry-- }()
	}
	for retry := false; ; retry = true {
		l, err := c.acquire(withNotes(ctx), name, o)
		var held *lock.HeldError
		switch {
		case err == nil:
			return c.expose(l)
		case !o.Try && (errors.Is(err, errPanicked) || errors.Is(err, errRetry)):
			if o.WaitLimit > 0 {
				o.WaitLimit = max(1, deadline-c.oracle.Local())
			}
		case retry: // the error says nothing about the first try
			return nil, errors.New(err.Error())
		case errors.As(err, &held) && (held.Name != name || c.mayHaveReturned(held.Token)): // nobody need hold this lock
			return nil, fmt.Errorf("%w: %s", lock.ErrUnavailable, err.Error())
		case held != nil:
			held.Token = c.visible(held.Token)
			held.Waited = held.Waited && !o.Try
			return nil, held
		case o.Try && errors.Is(err, lock.ErrWaitLimit): // of zero, where a call has no try form
			return nil, errors.New(err.Error())
		default:
			return nil, err
		}
	}
}

// acquire acquires the lock in one of the ways that the run has.
func (c *combined) acquire(ctx context.Context, name string, o subject.Options) (l *combinedLease, err error) {
	if o == (subject.Options{}) { // an election has no options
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

func (c *combined) acquireWith(ctx context.Context, k *client, name string, o subject.Options) (*combinedLease, error) {
	opts := c.options(o)
	if c.sometimes(scopedDo, 3) {
		return c.do(ctx, k, name, o.Try, opts)
	}
	l := &combinedLease{c: c, client: k}
	return l, recovered(func() (err error) {
		switch {
		case c.has(permits):
			l.l, err = acquireAny(ctx, k.Client, lockNames(name, semaphoreHolders), o.Try, opts)
		case o.Try:
			l.l, err = k.TryAcquire(ctx, name, opts...)
		default:
			l.l, err = k.Acquire(ctx, name, opts...)
		}
		return err
	})
}

// retire closes a client that was opened for one call.
func (c *combined) retire(k *client) {
	if k != c.main && k.election == nil {
		c.spawn(func() { _ = c.closeClient(context.Background(), k) })
	}
}

// options returns the options for one call.
func (c *combined) options(o subject.Options) []lock.Option {
	opts := options(o)
	ttl := c.Settings.TTL
	if c.has(deleteOnRelease) && !o.Shared {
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
		c.oracle.Check(stored, "had a valid lease of %s when %s, but the record does not name it", l.Name(), when)
	}
}

// checkKept checks that the record still has l, which nothing may remove before it expires.
func (c *combined) checkKept(l *lock.Lease, when string) {
	if c.oracle.Local() < l.ValidUntil() {
		c.oracle.Check(c.stored(l), "freed %s %s", l.Name(), when)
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
	b.lease = l
	b.leave = leave
	if b.ctx.Err() == nil && ctx.Err() == nil {
		b.called()
		b.c.await(ctx)
	}
	if s := b.c.Settings; b.c.closed() && !l.Valid() { // nor would it show the one during Close
		drift := s.TTL / 1_000_000 * time.Duration(s.MaxClockDriftPPM)
		_ = b.c.Runtime.Sleep(context.Background(), l.ValidUntil()+4*drift-b.c.oracle.Local())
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
				_ = c.Runtime.Sleep(context.Background(), c.upTo(moment(c.Settings))) // the work takes a while to stop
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
	return &combinedLease{c: c, client: k, refLease: refLease{b.lease}, end: func(ctx context.Context) error {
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
func leaseOf(t *election.Term) *lock.Lease { return notesOf(t.Context()).lease }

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
	return &combinedLease{c: c, client: k, refLease: refLease{leaseOf(term)}, end: term.Resign}, nil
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
					k.granted[entryOf(b.lease).id] = nil
				}
			},
			OnStoppedLeading: c.block,
		})
	})
	if err != nil {
		return nil, errors.New(err.Error()) // as for Campaign
	}
	return &combinedLease{c: c, client: k, refLease: refLease{b.lease}, end: func(ctx context.Context) error {
		b.resigned = b.ctx.Err() == nil && c.oneIn(2)
		if b.resigned {
			_ = term.Resign(ctx)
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
