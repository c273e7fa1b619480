// Package reference provides package lock as a subject, in several variants, and the mutants of it
// that the harness must catch.
package reference

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Name is the name of the reference lock. Its variants are named reference/VARIANT.
const Name = "reference"

// Subject returns package lock as a subject.
func Subject() subjects.Subject {
	return variant(Name, "package lock: a lease lock with fencing tokens over compare-and-swap", referencePromises,
		func(env subjects.Env) (subjects.Locker, error) { return newLocker(env, env.Store, env.Runtime, plain) })
}

// variant returns a subject that is built on package lock.
func variant(name, summary string, promises func(subjects.Settings) history.Promises, open func(subjects.Env) (subjects.Locker, error)) subjects.Subject {
	return subjects.Subject{
		Name: name, Summary: summary, Source: "lock/", Promises: promises, New: open,
		Preemptible: true, LossSignal: true, SharedMode: true, Contract: history.Contract{Lease: history.Renewed},
	}
}

// referencePromises returns every promise.
func referencePromises(s subjects.Settings) history.Promises {
	p := history.LeasePromises(s.TTL, s.MaxClockDriftPPM)
	margin := 2 * (p.ShortestLease - p.ShortestHold) // for a slow clock
	// A release or renewal retries for as long as the lease may last. It may then have a request in
	// flight, and a write in doubt to resolve.
	p.CallLimit = s.TTL + margin + 4*s.RequestTimeout + 2*s.PollEvery
	// Of two concurrent renewals of one lease, the later request counts.
	p.RenewEvery = s.RenewEvery + margin + s.RequestTimeout
	// Time for the entries of crashed waiters to expire, one poll, and one conflicting request.
	p.HandOff = s.TTL + s.PollEvery*5/4 + margin + s.RequestTimeout
	// A call reads, loses the lock twice and the queue twice, each time with a read, and then uses the inbox,
	// which has to be copied. Each other client may get there first. It then waits behind at most 64 others.
	p.WaitRoundTrips, p.WaitGrants = 12, 64
	p.FairAfter = s.PollEvery
	p.MaxRoundTrip, p.MaxQuietRoundTrip, p.MaxOutage = s.TTL/10, s.TTL*2/5, s.TTL/2
	p.LossNotice, p.Tokens, p.KeepsTrying, p.GrantsFree, p.RenewalOff = true, true, true, true, true
	p.Exact, p.Reserves = true, true
	p.Recovery = s.TTL // a lease that rests on a lost write is not renewed
	return p
}

// requestTimeout returns the lock's RequestTimeout. That of s is for locks that send one request
// at a time. This one sends copies meanwhile, and waits three times as long. The default of s
// selects the lock's own default.
func requestTimeout(s subjects.Settings) time.Duration {
	if s.RequestTimeout == s.TTL/6 {
		return lock.Config{TTL: s.TTL}.WithDefaults().RequestTimeout
	}
	return min(3*s.RequestTimeout, s.TTL)
}

// configFor returns the configuration of a client with the settings and the clocks of env.
func configFor(env subjects.Env) lock.Config {
	s := env.Settings
	return lock.Config{
		Owner: env.Owner, TTL: s.TTL, RenewEvery: s.RenewEvery, PollEvery: s.PollEvery,
		RequestTimeout: requestTimeout(s), MaxClockDriftPPM: s.MaxClockDriftPPM, Runtime: env.Runtime,
		WallClock: func() time.Time { return time.Unix(0, 0).Add(env.Wall()) },
	}
}

// await blocks until ctx is done.
func await(ctx context.Context, rt lock.Runtime) {
	for ctx.Err() == nil {
		_ = rt.Sleep(ctx, time.Hour)
	}
}

// decorate returns outer, which wraps inner, with the capabilities and the watches of inner.
func decorate(inner, outer lock.Store) lock.Store {
	s := capableStore{outer, lock.CapabilitiesOf(inner)}
	if w, ok := inner.(lock.Watcher); ok {
		return struct {
			capableStore
			lock.Watcher
		}{s, w}
	}
	return s
}

type capableStore struct {
	lock.Store
	can lock.Capabilities
}

func (s capableStore) Capabilities() lock.Capabilities { return s.can }

// plain returns a lease unchanged.
func plain(l refLease) subjects.Lease { return l }

// newLocker returns the reference lock on store and rt. For a mutant these differ from those of
// env.
func newLocker(env subjects.Env, store lock.Store, rt lock.Runtime, wrap func(refLease) subjects.Lease, settings ...func(*lock.Config)) (*refLocker, error) {
	r, cfg := &refLocker{wrap: wrap}, configFor(env)
	cfg.Runtime = rt
	cfg.Hooks.RenewStart = func(l *lock.Lease) { env.Observe.RenewInvoked(wrap(refLease{l})) }
	cfg.Hooks.RenewEnd = func(l *lock.Lease, err error) { env.Observe.RenewReturned(wrap(refLease{l}), err, lostInStore(err)) }
	for _, set := range settings {
		set(&cfg)
	}
	var err error
	r.client, err = lock.New(store, cfg)
	return r, err
}

// lostInStore reports whether err is a loss observed in the store, as opposed to an expiry by the
// holder's clock.
func lostInStore(err error) bool {
	var lost *lock.LostError
	return errors.As(err, &lost) && lost.Reason != lock.LostExpired
}

type refLocker struct {
	client       *lock.Client
	wrap         func(refLease) subjects.Lease
	extraOptions []lock.Option               // added to every acquire
	skipsQueue   func(subjects.Options) bool // nil, unless this is a mutant
}

// options returns the options of one call.
func (r *refLocker) options(o subjects.Options) []lock.Option {
	all := append(options(o), r.extraOptions...)
	if r.skipsQueue != nil && r.skipsQueue(o) {
		all = append(all, lock.WithoutQueue())
	}
	return all
}

func options(o subjects.Options) []lock.Option {
	var options []lock.Option
	if o.Shared {
		options = append(options, lock.WithMode(lock.Shared))
	}
	if o.NoRenewal {
		options = append(options, lock.WithManualRenewal())
	}
	if o.WaitLimit > 0 {
		options = append(options, lock.WithWaitLimit(o.WaitLimit))
	}
	return options
}

func (r *refLocker) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	acquire := r.client.Acquire
	if o.Try {
		acquire = r.client.TryAcquire
	}
	l, err := acquire(ctx, name, r.options(o)...)
	if err != nil {
		return nil, err
	}
	return r.wrap(refLease{l}), nil
}

// Do implements Doer.
func (r *refLocker) Do(ctx context.Context, name string, o subjects.Options, f func(context.Context, subjects.Lease) error) error {
	return r.client.Do(ctx, name, func(ctx context.Context, l *lock.Lease) error {
		return f(ctx, r.wrap(refLease{l}))
	}, r.options(o)...)
}

// Close implements Closer.
func (r *refLocker) Close(ctx context.Context) error { return r.client.Close(ctx) }

// Inspect implements Inspector.
func (r *refLocker) Inspect(ctx context.Context, name string) (owner string, token uint64, err error) {
	info, err := r.client.Inspect(ctx, name)
	if err == nil && info.Name != name {
		err = fmt.Errorf("inspected lock %q, got %q", name, info.Name)
	}
	if err != nil || !info.Held() {
		return "", info.Token, err
	}
	return info.Holders[0].Owner, info.Token, nil
}

type refLease struct{ l *lock.Lease }

var (
	_ subjects.Doer            = (*refLocker)(nil)
	_ subjects.Closer          = (*refLocker)(nil)
	_ subjects.Inspector       = (*refLocker)(nil)
	_ subjects.Renewer         = refLease{}
	_ subjects.ValidityChecker = refLease{}
	_ subjects.DataCarrier     = refLease{}
)

func (l refLease) Token() uint64                     { return l.l.Token() }
func (l refLease) ValidUntil() (time.Duration, bool) { return l.l.ValidUntil(), true }
func (l refLease) Lost() context.Context             { return l.l.Context() }
func (l refLease) Release(ctx context.Context) error { return l.l.Release(ctx) }
func (l refLease) Renew(ctx context.Context) error   { return l.l.Renew(ctx) }
func (l refLease) Valid() bool                       { return l.l.Valid() }
func (l refLease) Remaining() time.Duration          { return l.l.Remaining() }
func (l refLease) Data() []byte                      { return l.l.Data() }
func (l refLease) SetData(data []byte)               { l.l.SetData(data) }
