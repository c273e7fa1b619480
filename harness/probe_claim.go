package harness

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// claim is one acquire by a client of a probe, and the calls on its lease. One task of the client makes
// these calls, in the order in which the director asks for them.
type claim struct {
	d      *director
	client int
	lock   int
	opts   subjects.Options

	mu sync.Mutex
	claimState
}

// claimPhase is the stage of a claim. It only increases.
type claimPhase int

const (
	// claimWaiting: the acquire has not returned.
	claimWaiting claimPhase = iota
	// claimHolding: it was granted, and no release was asked for. The lease may have ended.
	claimHolding
	// claimReleasing: a release was asked for and has not returned.
	claimReleasing
	// claimDone: the acquire failed, the release returned, or the client crashed or was closed.
	claimDone
)

// claimState is a snapshot of a claim. Times are true times.
type claimState struct {
	phase   claimPhase
	owner   *client // nil until the acquire begins
	giveUp  func()  // cancels the acquire; nil until it begins
	aborted bool    // the director has canceled the acquire
	grant   *grant
	inner   subjects.Lease // from Reenter
	// err is the error of the acquire, or of the last call on the lease.
	err                       error
	invoked, granted, retired time.Duration
	// calls are the calls on the lease that have not returned. The first may be in progress.
	calls []leaseCall
	// validity is how long the lease was valid at its grant, or 0 if it has no deadline.
	validity time.Duration
}

// leaseCall is a call on a claim's lease.
type leaseCall struct {
	name string
	run  func(context.Context, *task, *grant) error
}

func (k *claim) state() claimState {
	k.mu.Lock()
	s := k.claimState
	k.mu.Unlock()
	if s.owner != nil && s.owner.crashed() {
		s.phase, s.calls = claimDone, nil
	}
	return s
}

func (k *claim) update(f func(*claimState)) {
	k.mu.Lock()
	f(&k.claimState)
	k.mu.Unlock()
	k.d.changed.notify()
}

func (k *claim) waiting() bool  { return k.state().phase == claimWaiting }
func (k *claim) returned() bool { return !k.waiting() }
func (k *claim) holding() bool  { return k.state().phase == claimHolding }
func (k *claim) done() bool     { return k.state().phase == claimDone }

func (k *claim) mode() string {
	if k.opts.Shared {
		return "reader"
	}
	return "writer"
}

// idle reports whether no call is in progress.
func (k *claim) idle() bool {
	s := k.state()
	return s.phase != claimWaiting && len(s.calls) == 0
}

// refused reports whether the acquire failed because the lock was held.
func (k *claim) refused() bool {
	s := k.state()
	return s.grant == nil && errors.Is(s.err, lock.ErrHeld)
}

// believes reports whether the holder considers its lease valid, as far as the harness knows.
func (k *claim) believes() bool {
	s := k.state()
	if s.phase != claimHolding {
		return false
	}
	s.owner.mu.Lock()
	defer s.owner.mu.Unlock()
	return !s.grant.ended && !s.grant.expired
}

// play makes the claim's calls on c.
func (k *claim) play(ctx context.Context, c *client) {
	t, o := c.newTask(), k.opts
	callCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	invoked := k.d.now()
	a := t.beginAcquire(callCtx, k.lock, &o, false)
	if a == nil {
		k.update(func(s *claimState) { s.phase, s.err = claimDone, lock.ErrClosed })
		return
	}
	k.update(func(s *claimState) { s.owner, s.invoked, s.giveUp = c, invoked, func() { a.giveUp(); cancel() } })
	if s := k.state(); s.aborted {
		s.giveUp()
	}
	g, err := a.call(o)
	if g == nil {
		k.update(func(s *claimState) { s.phase, s.err = claimDone, err })
		return
	}
	k.d.grants.Add(1)
	granted, validity := k.d.now(), time.Duration(0)
	if until, bounded := g.lease.ValidUntil(); bounded {
		validity = max(1, until-c.rt.Now())
	}
	k.update(func(s *claimState) { s.phase, s.grant, s.granted, s.validity = claimHolding, g, granted, validity })
	k.keep(ctx, t)
}

// checksPerLease is how often a lease in another process is queried, when it is queried regularly.
const checksPerLease = 8

// keep holds the lease and makes the calls that the director asks for, until the release.
//
// Querying a lease may send requests, which would be mistaken for renewals. So it is queried only
// once there has been a fault or a later grant, or if its deadline moves.
func (k *claim) keep(ctx context.Context, t *task) {
	d := k.d
	own, next := d.grants.Load(), d.now()+d.lease()/checksPerLease
	seen := own
	due := func() bool {
		s := k.state()
		return len(s.calls) > 0 || s.phase == claimDone || d.grants.Load() != seen
	}
	for d.changed.wait(t.c.rt, next-d.now(), due) && !k.done() {
		s := k.state()
		if len(s.calls) > 0 {
			err := s.calls[0].run(ctx, t, s.grant)
			now := d.now()
			k.update(func(s *claimState) {
				if s.calls, s.err = s.calls[1:], err; s.phase == claimReleasing && len(s.calls) == 0 {
					s.phase, s.retired = claimDone, now
				}
			})
			continue
		}
		grants := d.grants.Load()
		if grants == seen && d.now() < next {
			continue
		}
		if s.validity > 0 && d.probe.Profile.Renewed || d.hasFired() || grants > own {
			s.grant.refresh(ctx)
			d.changed.notify()
		}
		seen, next = grants, d.now()+d.lease()/checksPerLease
	}
}

// refresh queries the lease, and records what has changed.
func (g *grant) refresh(ctx context.Context) {
	if r, ok := g.lease.(subjects.Remote); ok && r.Lost().Err() == nil {
		_ = r.Check(ctx) // without a response, the previous one counts
	}
	if g.poll() {
		g.queryValidity()
	}
}

// begin asks for a call on the lease, unless the claim has none.
func (k *claim) begin(name string, run func(context.Context, *task, *grant) error) {
	k.update(func(s *claimState) {
		if s.phase == claimHolding && !k.d.halted() {
			s.calls = append(s.calls, leaseCall{name, run})
			if name == "release" {
				s.phase = claimReleasing
			}
		}
	})
}

// beginRelease releases the lease. An inner lease goes first, even one whose acquire has not returned yet.
func (k *claim) beginRelease() {
	k.begin("release", func(ctx context.Context, t *task, g *grant) error {
		innerErr := k.releaseInner(ctx, t, g)
		return cmp.Or(t.releaseOrError(ctx, g), innerErr)
	})
}

// canRenew reports whether the lease can be renewed manually.
func (k *claim) canRenew() bool {
	g := k.state().grant
	if g == nil {
		return false
	}
	_, ok := g.lease.(subjects.Renewer)
	return ok
}

// errNoRenewal is the error of a lease that turns out to have no manual renewal. A Go program declares
// that ability before it has a lease to look at.
var errNoRenewal = errors.New("the lease has no manual renewal")

func (k *claim) beginRenew() {
	k.begin("renewal", func(ctx context.Context, _ *task, g *grant) error {
		if err := g.renew(ctx); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
		return errNoRenewal
	})
}

func (k *claim) declinedRenewal() bool { return errors.Is(k.state().err, errNoRenewal) }

func (k *claim) beginDowngrade() {
	k.begin("downgrade", func(ctx context.Context, t *task, g *grant) error {
		if _, ok := g.lease.(subjects.Downgrader); !ok {
			return errors.ErrUnsupported
		}
		reader, err := t.convertToShared(ctx, g, false)
		k.update(func(s *claimState) {
			if reader != nil {
				s.grant = reader
			} else {
				s.phase = claimReleasing // a failed downgrade ends the lease
			}
		})
		return err
	})
}

// beginReenter acquires the lock again. The history shows only the outer lease, which must outlast the
// inner one.
func (k *claim) beginReenter() {
	k.begin("reentrant acquire", func(ctx context.Context, _ *task, g *grant) error {
		r, ok := g.lease.(subjects.Reentrant)
		if !ok {
			return errors.ErrUnsupported
		}
		inner, err := r.Reenter(ctx)
		if err == nil {
			k.update(func(s *claimState) { s.inner = inner })
		}
		return err
	})
}

func (k *claim) beginReleaseInner() { k.begin("inner release", k.releaseInner) }

func (k *claim) releaseInner(ctx context.Context, _ *task, _ *grant) error {
	var inner subjects.Lease
	k.update(func(s *claimState) { inner, s.inner = s.inner, nil })
	if inner == nil {
		return nil
	}
	return inner.Release(ctx)
}

// cancel cancels the acquire, if it has not returned.
func (k *claim) cancel() {
	var giveUp func()
	k.update(func(s *claimState) {
		if s.phase == claimWaiting {
			s.aborted, giveUp = true, s.giveUp
		}
	})
	if giveUp != nil {
		giveUp()
	}
}
