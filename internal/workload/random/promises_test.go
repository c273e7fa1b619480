package random_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A lock passes if it keeps its own promises, even if they differ from the reference lock's. It fails
// if it promises too much or has a bug.
func TestPromisesDecideVerdict(t *testing.T) {
	slow.Simulation(t)
	const ttl = 10 * time.Second
	lease := func(ttl time.Duration, change func(*history.Promises)) history.Promises {
		p := history.LeasePromises(ttl, 10_000)
		p.NoRetake, p.RenewalOff = true, true
		change(&p)
		return p
	}
	for _, c := range []struct {
		name     string
		lock     plain
		promises history.Promises
		faults   string
		broken   string // the property that is violated; "" for none
	}{
		{"standard lease", plain{}, lease(ttl, func(*history.Promises) {}), "all", ""},

		{"leases of whole seconds", plain{wholeSeconds: true},
			lease(ttl-time.Second, func(*history.Promises) {}), "all", ""},
		{"leases of whole seconds, full ttl promised", plain{wholeSeconds: true},
			lease(ttl, func(p *history.Promises) {}), "crash", verdict.LockLinearizability},
		{"leases of whole seconds, full ttl believed", plain{wholeSeconds: true, ignoresRounding: true},
			lease(ttl-time.Second, func(*history.Promises) {}), "all", verdict.MutualExclusion},

		{"retakes own lease", plain{stable: true},
			lease(ttl, func(p *history.Promises) { p.NoRetake, p.Release = false, history.ReleaseProvesGone }), "all", ""},
		{"retakes own lease, NoRetake promised", plain{stable: true},
			lease(ttl, func(p *history.Promises) {}), "all", verdict.LockLinearizability},
		{"retakes another client's lease", plain{stable: true, paired: true},
			lease(ttl, func(p *history.Promises) { p.NoRetake, p.Release = false, history.ReleaseProvesGone }), "all", verdict.MutualExclusion},

		{"silent release", plain{silent: true},
			lease(ttl, func(p *history.Promises) { p.Release = history.ReleaseProvesNothing }), "all", ""},
		{"silent release, ReleaseProvesHeld promised", plain{silent: true},
			lease(ttl, func(p *history.Promises) { p.Release = history.ReleaseProvesHeld }), "all", verdict.LockLinearizability},
		{"unconditional release", plain{silent: true, blindRelease: true},
			lease(ttl, func(p *history.Promises) { p.Release = history.ReleaseProvesNothing }), "all", verdict.MutualExclusion},

		{"resumes after pause", plain{resumes: true},
			lease(ttl, func(p *history.Promises) { p.EndIsFinal = false }), "all", ""},
		{"resumes after pause, EndIsFinal promised", plain{resumes: true},
			lease(ttl, func(p *history.Promises) { p.EndIsFinal = true }), "all", verdict.EndIsFinal},
		{"unconditional renewal", plain{resumes: true, blindRenewal: true},
			lease(ttl, func(p *history.Promises) { p.EndIsFinal = false }), "all", verdict.MutualExclusion},

		{"mutex, two holders promised", plain{},
			lease(ttl, func(p *history.Promises) { p.Holders = 2 }), "all", verdict.Progress},

		{"round trip of a ttl promised", plain{patient: true},
			lease(ttl, func(*history.Promises) {}), "none", oracle.LeaseRenewed},

		{"cannot stop renewing", plain{endless: true},
			lease(ttl, func(p *history.Promises) { p.RenewalOff = false }), "none", ""},
		{"cannot stop renewing, RenewalOff promised", plain{endless: true},
			lease(ttl, func(p *history.Promises) { p.RenewalOff = true }), "none", verdict.MutualExclusion},
		{"no local expiry", plain{endless: true},
			lease(ttl, func(p *history.Promises) { p.RenewalOff = false }), "pause", verdict.MutualExclusion},
	} {
		t.Run(c.name, func(t *testing.T) {
			tested := c.lock.subject(c.promises)
			if c.lock.patient {
				tested.Guarantees = func(subject.Settings) oracle.Guarantees { return oracle.Guarantees{MaxRoundTrip: ttl} }
			}
			base := fixture.Default(t, tested.Name, c.faults)
			base.Workload.Spread = 0 // the promises hold only for these settings
			// A paused holder without a deadline cannot help overlapping the next one, which is only a limitation.
			base.Strict = c.lock.endless && c.faults == "pause"
			cp := search.Campaign{Base: base, First: fixture.FirstSeed(t), Seeds: fixture.Count(100, 40), Subject: tested}
			if c.broken != "" {
				cp.StopAfter = 20             // the first may break something else
				cp.Seeds = max(cp.Seeds, 400) // the rarest shows in about one seed of 25
			}
			s := campaign(t, cp)
			if c.broken != "" {
				if p := property(t, s, c.broken); p.Verdict != verdict.Violation {
					t.Errorf("%s is %s in %d runs: %s", c.broken, p.Verdict, s.Seeds, p.Detail)
				}
				return
			}
			for _, p := range s.Properties {
				if p.Verdict == verdict.Violation && !p.Informational {
					t.Errorf("%s, in %d of %d runs, first with seed %d: %s", p.Name, s.Failed, s.Seeds, s.Failures[0].Scenario.Seed, p.Detail)
				}
			}
			if s.Coverage.Grants == 0 || s.UndecidedCount > 0 {
				t.Errorf("%d grants, %d runs undecided", s.Coverage.Grants, s.UndecidedCount)
			}
		})
	}
}

// A lock that promises only fencing may have overlapping holders, as long as its tokens increase.
func TestPromisesFencedOnlyAllowsOverlap(t *testing.T) {
	base := fixture.Default(t, "early-takeover", "pause")
	tested := fixture.Subject(t, base)
	tested.Promises = func(subject.Settings) history.Promises { return history.Promises{Tokens: true, FencedOnly: true} }
	tested.Guarantees = nil
	s := campaign(t, search.Campaign{Subject: tested, Base: base, First: 1, Seeds: 20, Workers: 2})
	overlap := property(t, s, verdict.MutualExclusion)
	if s.Failed > 0 || overlap.Verdict != verdict.Violation || !overlap.Informational {
		t.Errorf("%d of %d runs failed; mutual exclusion is %s", s.Failed, s.Seeds, overlap.Verdict)
	}
}

// plain is a simple lease lock: one record names the holder, and a contender takes over after seeing
// it unchanged for a ttl. Its fields select deviations, some legitimate and some bugs.
type plain struct {
	// wholeSeconds expires a lease up to a second early, like a server that rounds down. The holder
	// allows for that.
	wholeSeconds bool
	// ignoresRounding makes the holder count on the full ttl anyway (a bug).
	ignoresRounding bool
	// stable gives a client a fixed id, so that it can retake its own lease.
	stable bool
	// paired gives two clients the same id (a bug, with stable).
	paired bool
	// silent makes the release of a lost lease return nil.
	silent bool
	// blindRelease deletes the record unconditionally (a bug).
	blindRelease bool
	// resumes lets a holder continue after expiry if its record is unchanged.
	resumes bool
	// blindRenewal renews unconditionally (a bug).
	blindRenewal bool
	// endless removes local expiry: the holder believes until a renewal shows a loss.
	endless bool
	// patient removes the request timeout, so that the lock can be acquired on a slow store.
	patient bool
}

type plainRecord struct {
	ID   string `json:"id"`
	Beat uint64 `json:"beat"`
}

// subject returns the lock as a subject with the given promises.
func (p plain) subject(promised history.Promises) subjects.Subject {
	return subjects.Subject{
		Name: "plain", Raw: true, Preemptible: true, LossSignal: p.endless, Contract: history.Contract{Lease: history.Renewed},
		Promises: func(subject.Settings) history.Promises { return promised },
		New: func(env subject.Env) (subject.Locker, error) {
			return &plainLocker{plain: p, env: env, boot: env.Runtime.Uint64(), seen: map[string]seenRecord{}}, nil
		}}
}

type seenRecord struct {
	rev lock.Revision
	at  time.Duration
}

type plainLocker struct {
	plain
	env  subject.Env
	boot uint64

	mu       sync.Mutex
	attempts int
	seen     map[string]seenRecord
}

func (p *plainLocker) id() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.attempts++
	switch {
	case p.paired:
		return fmt.Sprint("pair-", p.env.Client/2)
	case p.stable:
		return p.env.Owner
	}
	return fmt.Sprint(p.env.Owner, "-", p.boot, "-", p.attempts)
}

// limited applies the request timeout to ctx.
func (p *plainLocker) limited(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	join := p.env.Runtime.Go(func() {
		if !p.patient && p.env.Runtime.Sleep(ctx, p.env.Settings.RequestTimeout) == nil {
			cancel()
		}
	})
	return ctx, func() {
		cancel()
		join()
	}
}

func (p *plainLocker) get(ctx context.Context, key string) (plainRecord, lock.Revision, error) {
	ctx, stop := p.limited(ctx)
	defer stop()
	rec, err := p.env.Store.Get(ctx, key)
	if errors.Is(err, lock.ErrNotFound) {
		return plainRecord{}, "", nil
	}
	var r plainRecord
	if err == nil {
		err = json.Unmarshal(rec.Value, &r)
	}
	return r, rec.Revision, err
}

func (p *plainLocker) swap(ctx context.Context, key string, old lock.Revision, r plainRecord) (lock.Revision, error) {
	ctx, stop := p.limited(ctx)
	defer stop()
	b, err := json.Marshal(r)
	if err != nil {
		return "", err
	}
	return p.env.Store.CompareAndSwap(ctx, key, old, b)
}

// lease returns how long a holder believes after sending its request.
func (p *plainLocker) lease() time.Duration {
	ttl := p.env.Settings.TTL
	if p.wholeSeconds && !p.ignoresRounding {
		ttl -= time.Second
	}
	return ttl - ttl*time.Duration(p.env.Settings.MaxClockDriftPPM)/1e6
}

// takeover returns how long a record first seen at seenAt must stay unchanged before a takeover.
func (p *plainLocker) takeover(seenAt time.Duration) time.Duration {
	ttl := p.env.Settings.TTL
	if p.wholeSeconds {
		ttl -= seenAt % time.Second
	}
	return ttl + ttl*time.Duration(p.env.Settings.MaxClockDriftPPM)/1e6 + time.Microsecond
}

// Acquire implements subject.Locker.
func (p *plainLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	id := p.id()
	open := time.Duration(-1) // when the first write in doubt was sent
	for ctx.Err() == nil {
		r, rev, err := p.get(ctx, name)
		now := p.env.Runtime.Now()
		switch {
		case err != nil:
		case r.ID == id && !p.stable && !p.paired && open >= 0:
			return p.granted(name, r, rev, open, o), nil
		case p.takeable(name, r, rev, id, now):
			sent := p.env.Runtime.Now()
			next := plainRecord{ID: id, Beat: r.Beat + 1}
			got, err := p.swap(ctx, name, rev, next)
			if err == nil {
				return p.granted(name, next, got, sent, o), nil
			}
			if !lock.Definite(err) && open < 0 {
				open = sent
			}
		case o.Try && open < 0:
			return nil, &lock.HeldError{Name: name, Owner: p.owner(r.ID)}
		}
		if o.Try && (open >= 0 || err != nil) {
			return nil, errors.New("may have been granted")
		}
		if p.env.Runtime.Sleep(ctx, p.env.Settings.PollEvery) != nil {
			break
		}
	}
	return nil, errors.New("gave up; may have been granted")
}

// owner returns the client that an id belongs to, or "".
func (p *plainLocker) owner(id string) string {
	var client int
	if _, err := fmt.Sscanf(id, "c%d", &client); err != nil {
		return ""
	}
	return world.OwnerName(client)
}

func (p *plainLocker) takeable(name string, r plainRecord, rev lock.Revision, id string, now time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.ID == "" || r.ID == id {
		return true
	}
	if p.seen[name].rev != rev {
		p.seen[name] = seenRecord{rev, now}
		return false
	}
	return now >= p.seen[name].at+p.takeover(p.seen[name].at)
}

func (p *plainLocker) granted(name string, r plainRecord, rev lock.Revision, sent time.Duration, o subject.Options) *plainLease {
	l := &plainLease{p: p, name: name, r: r, rev: rev, end: sent + p.lease()}
	l.lost, l.lose = context.WithCancelCause(context.Background())
	l.work, l.stop = context.WithCancel(context.Background())
	if !o.NoRenewal {
		l.joins = append(l.joins, p.env.Runtime.Go(l.renewing))
	}
	if !p.resumes && !p.endless {
		l.joins = append(l.joins, p.env.Runtime.Go(l.ending))
	}
	return l
}

type plainLease struct {
	p     *plainLocker
	name  string
	lost  context.Context
	lose  context.CancelCauseFunc
	work  context.Context
	stop  context.CancelFunc
	joins []func()

	mu  sync.Mutex
	r   plainRecord
	rev lock.Revision
	end time.Duration
}

func (l *plainLease) Token() uint64         { return 0 }
func (l *plainLease) Lost() context.Context { return l.lost }

func (l *plainLease) ValidUntil() (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end, !l.p.endless
}

func (l *plainLease) gone() { l.lose(lock.ErrLost) }

func (l *plainLease) ending() {
	rt := l.p.env.Runtime
	for {
		end, _ := l.ValidUntil()
		if rt.Now() >= end {
			l.gone()
			l.stop()
			return
		}
		if rt.Sleep(l.work, end-rt.Now()) != nil {
			return
		}
	}
}

func (l *plainLease) renewing() {
	env := l.p.env
	for env.Runtime.Sleep(l.work, env.Settings.RenewEvery) == nil {
		env.Observe.RenewInvoked(l)
		err := l.renew()
		lost := errors.Is(err, lock.ErrLost)
		env.Observe.RenewReturned(l, err, lost)
		if lost {
			l.gone()
			l.stop()
			return
		}
	}
}

// renew returns ErrLost if the record names another client.
func (l *plainLease) renew() error {
	p := l.p
	l.mu.Lock()
	next, old := plainRecord{l.r.ID, l.r.Beat + 1}, l.rev
	l.mu.Unlock()
	sent := p.env.Runtime.Now()
	rev, err := p.write(l.work, l.name, old, next)
	now := p.env.Runtime.Now() // may preempt, so no mutex is held
	switch {
	case err == nil:
		l.mu.Lock()
		defer l.mu.Unlock()
		if p.resumes || p.endless || now < l.end {
			l.r, l.rev, l.end = next, rev, max(l.end, sent+p.lease())
		}
		return nil
	case !errors.Is(err, lock.ErrConflict):
		return err
	}
	r, rev, err := p.get(l.work, l.name)
	switch {
	case err != nil:
		return err
	case r.ID != next.ID || r.Beat > next.Beat:
		return lock.ErrLost
	}
	l.mu.Lock() // an earlier renewal was applied
	l.r, l.rev = r, rev
	l.mu.Unlock()
	return errors.New("renewed by an earlier request")
}

func (p *plainLocker) write(ctx context.Context, name string, old lock.Revision, next plainRecord) (lock.Revision, error) {
	if !p.blindRenewal {
		return p.swap(ctx, name, old, next)
	}
	ctx, stop := p.limited(ctx)
	defer stop()
	b, _ := json.Marshal(next)
	return p.env.Store.Put(ctx, name, b)
}

// Release implements subject.Lease.
func (l *plainLease) Release(ctx context.Context) error {
	p := l.p
	l.stop()
	for _, join := range l.joins {
		join()
	}
	if p.blindRelease {
		ctx, stop := p.limited(ctx)
		defer stop()
		return p.env.Store.Remove(ctx, l.name)
	}
	if p.silent && l.lost.Err() != nil {
		return nil
	}
	for range 3 {
		_, err := p.swap(ctx, l.name, l.rev, plainRecord{Beat: l.r.Beat + 1})
		if !errors.Is(err, lock.ErrConflict) {
			return err
		}
		r, rev, err := p.get(ctx, l.name)
		switch {
		case err != nil:
			return err
		case r.ID != l.r.ID && p.silent:
			return nil
		case r.ID != l.r.ID:
			return lock.ErrLost
		}
		l.r, l.rev = r, rev
	}
	return errors.New("may have been released")
}
