// Package reference provides package lock as a subject, in several variants, and the mutants of it
// that Lockproof must catch. A mutant is the lock with one deliberate bug. Begin with [Subject] and
// [Mutants].
package reference

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Name is the name of the reference lock. Its variants are named reference/VARIANT.
const Name = "reference"

// Subject returns package lock as a subject, with its default configuration.
func Subject() subjects.Subject {
	return variant(Name, "package lock: a lease lock with fencing tokens over compare-and-swap", referenceClaims, setup{}.open)
}

// Fair returns package lock with Config.Fair.
func Fair() subjects.Subject {
	return variant("reference/fair", "package lock: waiters are served in order (Fair)", fairClaims, setup{fair: true}.open)
}

// The claims of a variant are what it is checked against, besides the five rules.
type claims struct {
	history.Promises
	oracle.Guarantees
}

// variant returns a subject that is built on package lock.
func variant(name, summary string, claimed func(subject.Settings) claims, open func(subject.Env) (subject.Locker, error)) subjects.Subject {
	return subjects.Subject{
		Name: name, Summary: summary, Source: "lock/", New: open,
		Preemptible: true, LossSignal: true, SharedMode: true, Contract: history.Contract{Lease: history.Renewed},
		Promises:   func(s subject.Settings) history.Promises { return claimed(s).Promises },
		Guarantees: func(s subject.Settings) oracle.Guarantees { return claimed(s).Guarantees },
	}
}

// referenceClaims returns what the default configuration claims. That includes no order.
func referenceClaims(s subject.Settings) claims {
	p := claims{Promises: history.LeasePromises(s.TTL, s.MaxClockDriftPPM)}
	margin := slowClockMargin(p)
	p.LossNotice = true
	p.Tokens = true
	p.KeepsTrying = true
	p.GrantsFree = true
	p.RenewalOff = true
	p.Exact = true
	// A release or renewal retries for as long as the lease may last. Close first waits for the calls.
	p.CallLimit = s.TTL + margin + 4*s.RequestTimeout + 2*s.PollEvery
	// Of two concurrent renewals of one lease, the later request counts.
	p.RenewEvery = s.RenewEvery + margin + s.RequestTimeout
	p.MaxRoundTrip = s.TTL / 10
	p.MaxQuietRoundTrip = s.TTL * 2 / 5
	p.MaxOutage = s.TTL / 2
	// Waiters store nothing, so a free lock is taken after one poll. A writer then reads the record,
	// takes it, reads and evicts the readers and clears their list. It may first lose to a reader.
	p.HandOff = s.PollEvery*5/4 + margin + s.RequestTimeout
	p.HandOffRoundTrips = 8
	// A writer has the record while it evicts the readers, who may all have left.
	p.Reserves = true
	p.Withdraws = s.TTL - margin
	p.RevivesReaders = true // a reader's key is deleted, so a late copy of its first write can succeed
	p.Recovery = s.TTL      // a lease that rests on a lost write is not renewed
	return p
}

// fairClaims returns what Config.Fair claims.
func fairClaims(s subject.Settings) claims {
	return withOrder(referenceClaims(s), s)
}

// withOrder adds to p what the queue gives and costs.
func withOrder(p claims, s subject.Settings) claims {
	// At worst a reader creates its key (1), scans and deletes expired tickets (4), scans again (1), loses
	// its write and reads why (2), looks for a holder among the readers (2), and stores its ticket (1).
	p.WaitRoundTrips = 11
	// A try that loses a race takes a ticket too, and so loses at most once to each other client. Without
	// the queue, a distant try can lose until it gives up with ErrContended.
	p.TryRoundTrips = 12
	p.TryWatch = s.TTL + slowClockMargin(p)
	p.StrictOrder = true
	p.FairAfter = s.PollEvery
	p.WaitGrants = 64 // only those that came earlier, and no workload has that many
	// The last holder's ticket is deleted, and the next waiter reads that and scans twice.
	p.HandOffRoundTrips += 4
	// Dead tickets are seen by one scan and expire together. One of them may have been renewed since.
	p.DeadWaiters = 2 * (min(s.TTL, maxTicketTTL) + slowClockMargin(p))
	return p
}

// maxTicketTTL is the limit that Config.Fair documents.
const maxTicketTTL = 30 * time.Second

// slowClockMargin returns by how much a client with a slow clock overruns a ttl.
func slowClockMargin(p claims) time.Duration { return 2 * (p.ShortestLease - p.ShortestHold) }

// requestTimeout returns the lock's RequestTimeout. That of s is for locks that send one request
// at a time. This one sends copies meanwhile, and waits three times as long. The default of s
// selects the lock's own default.
func requestTimeout(s subject.Settings) time.Duration {
	if s.RequestTimeout == s.TTL/6 {
		return lock.Config{TTL: s.TTL}.WithDefaults().RequestTimeout
	}
	return min(3*s.RequestTimeout, s.TTL)
}

// configFor returns the configuration of a client with the settings and the clocks of env.
func configFor(env subject.Env) lock.Config {
	s := env.Settings
	return lock.Config{
		Owner: env.Owner, TTL: s.TTL, RenewEvery: s.RenewEvery, PollEvery: s.PollEvery,
		RequestTimeout: requestTimeout(s), MaxClockDriftPPM: s.MaxClockDriftPPM, Runtime: env.Runtime,
		Logger:    slog.New(slog.DiscardHandler), // the history has what went wrong
		WallClock: func() time.Time { return time.Unix(0, 0).Add(env.Wall()) },
	}
}

// await blocks until ctx is done.
func await(ctx context.Context, rt lock.Runtime) {
	for ctx.Err() == nil {
		_ = rt.Sleep(ctx, time.Hour)
	}
}

// A setup says how a subject uses package lock. The zero value is the default configuration.
type setup struct {
	fair bool
	// mutate, if set, gives the lock a bug.
	mutate mutation
	// wrap, if set, returns the lease that the harness gets.
	wrap func(refLease) subject.Lease
}

// open is Subject.New.
func (s setup) open(env subject.Env) (subject.Locker, error) { return s.newLocker(env) }

func (s setup) newLocker(env subject.Env) (*refLocker, error) {
	p := &parts{store: env.Store, cfg: configFor(env), env: env, wrap: s.wrap}
	p.cfg.Fair = s.fair
	if p.wrap == nil {
		p.wrap = func(l refLease) subject.Lease { return l }
	}
	if s.mutate != nil {
		s.mutate(p)
	}
	hooks := &p.cfg.Hooks
	hooks.Granted = func(l *lock.Lease) { callOf(l.Context()).granted.Store(true) }
	hooks.RenewStart = func(l *lock.Lease) { env.Observe.RenewInvoked(p.wrap(refLease{l})) }
	hooks.RenewEnd = func(l *lock.Lease, err error) { env.Observe.RenewReturned(p.wrap(refLease{l}), err, lostInStore(err)) }
	client, err := lock.New(p.store, p.cfg)
	return &refLocker{client, p.wrap}, err
}

// lostInStore reports whether err is a loss observed in the store, as opposed to an expiry by the
// holder's clock.
func lostInStore(err error) bool {
	var lost *lock.LostError
	return errors.As(err, &lost) && lost.Reason != lock.LostExpired
}

type refLocker struct {
	client *lock.Client
	wrap   func(refLease) subject.Lease
}

func options(o subject.Options) []lock.Option {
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

func (r *refLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	acquire := r.client.Acquire
	if o.Try {
		acquire = r.client.TryAcquire
	}
	l, err := acquire(withCall(ctx, o), name, options(o)...)
	if err != nil {
		return nil, err
	}
	return r.wrap(refLease{l}), nil
}

// Do implements Doer.
func (r *refLocker) Do(ctx context.Context, name string, o subject.Options, f func(context.Context, subject.Lease) error) error {
	return r.client.Do(withCall(ctx, o), name, func(ctx context.Context, l *lock.Lease) error {
		return f(ctx, r.wrap(refLease{l}))
	}, options(o)...)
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
	_ subject.Doer            = (*refLocker)(nil)
	_ subject.Closer          = (*refLocker)(nil)
	_ subject.Inspector       = (*refLocker)(nil)
	_ subject.Renewer         = refLease{}
	_ subject.ValidityChecker = refLease{}
	_ subject.DataCarrier     = refLease{}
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
