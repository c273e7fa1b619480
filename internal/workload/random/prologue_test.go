package random_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// adapted returns subject with a changed environment.
func adapted(tested subjects.Subject, adapt func(*subject.Env)) subjects.Subject {
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		adapt(&env)
		return open(env)
	}
	return tested
}

func plainLive(p plain) subjects.Subject {
	subject := p.subject(history.Promises{})
	subject.Raw = false
	return subject
}

// campaignLive runs a campaign of live runs on the memory store in virtual time, with a ttl of 100ms. The phase with
// random faults is too short to matter.
func campaignLive(t *testing.T, subject subjects.Subject, faults string, seeds int) (*search.Summary, error) {
	t.Helper()
	return campaignLiveWithTTL(t, subject, faults, seeds, 100*time.Millisecond)
}

func campaignLiveWithTTL(t *testing.T, subject subjects.Subject, faults string, seeds int, ttl time.Duration) (s *search.Summary, err error) {
	t.Helper()
	base := scenario.Scenario{
		Subject: subject.Name, Backend: "memory", Kinds: fixture.Default(t, "", faults).Kinds, TTL: scenario.Duration(ttl), Duration: scenario.Duration(time.Millisecond),
	}.WithDefaults()
	synctest.Test(t, func(t *testing.T) {
		s, err = search.Campaign{Subject: subject, Base: base, Backends: []backend.Kind{backend.Memory()}, First: 1, Seeds: seeds}.Run(t.Context())
	})
	return s, err
}

// slowStart is a lock whose first acquire takes longer than a whole run of campaignLive.
type slowStart struct {
	subject.Locker
	ready time.Time
}

func (l slowStart) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	_ = lock.SystemRuntime{}.Sleep(ctx, time.Until(l.ready))
	return l.Locker.Acquire(ctx, name, o)
}

func TestPrologueFindsBugsInEverySeed(t *testing.T) {
	const seeds = 3
	endless := plainLive(plain{endless: true})
	late := endless
	late.New = func(env subject.Env) (subject.Locker, error) {
		l, err := endless.New(env)
		return slowStart{l, time.Now().Add(2 * time.Second)}, err
	}
	for name, c := range map[string]struct {
		subject subjects.Subject
		faults  string
		failed  int
	}{
		"correct":                 {plainLive(plain{}), "lose-request", 0},
		"renews":                  {endless, "none", 0},
		"never renews":            {adapted(endless, func(env *subject.Env) { env.Settings.RenewEvery = time.Hour }), "none", seeds},
		"ignores failed renewals": {endless, "lose-request", seeds},
		"and starts slowly":       {late, "lose-request", seeds},
	} {
		s, err := campaignLive(t, c.subject, c.faults, seeds)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if s.Seeds != seeds || s.Failed != c.failed {
			t.Errorf("%s: %d of %d seeds failed, want %d of %d: %+v", name, s.Failed, s.Seeds, c.failed, seeds, s.Mechanisms)
		}
		if err := s.Sample.Scenario.Validate(); err != nil {
			t.Errorf("%s: the scenario as it was run: %v", name, err)
		}
	}
}

// unconditional is a lock whose release removes the record, whoever owns it.
type unconditional struct {
	subject.Locker
	env subject.Env
}

func (l unconditional) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	lease, err := l.Locker.Acquire(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return &changedLease{Lease: lease, lost: lease.Lost(), release: func(ctx context.Context) error {
		if err := lease.Release(ctx); !errors.Is(err, lock.ErrLost) {
			return err
		}
		record, err := l.env.Store.Get(ctx, name)
		if err != nil {
			return err
		}
		return l.env.Store.Delete(ctx, name, record.Revision)
	}}, nil
}

// noticeless is a lock that never tells a holder of its loss.
type noticeless struct{ subject.Locker }

func (l noticeless) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	lease, err := l.Locker.Acquire(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return &changedLease{Lease: lease, lost: context.Background(), release: lease.Release}, nil
}

type changedLease struct {
	subject.Lease
	lost    context.Context
	release func(context.Context) error
}

func (l *changedLease) Lost() context.Context             { return l.lost }
func (l *changedLease) Release(ctx context.Context) error { return l.release(ctx) }

// wrapped returns subject with each client's lock passed through wrap.
func wrapped(tested subjects.Subject, wrap func(subject.Locker, subject.Env) subject.Locker) subjects.Subject {
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		l, err := open(env)
		return wrap(l, env), err
	}
	return tested
}

func TestPrologueReleasesLate(t *testing.T) {
	seeds := slow.Size(1, 3)
	correct := plainLive(plain{})
	correct.Promises = func(subject.Settings) history.Promises { return history.Promises{LossNotice: true} }
	for broken, subject := range map[string]subjects.Subject{
		"":                       correct,
		verdict.MutualExclusion:  wrapped(correct, func(l subject.Locker, env subject.Env) subject.Locker { return unconditional{l, env} }),
		verdict.LossNotification: wrapped(correct, func(l subject.Locker, _ subject.Env) subject.Locker { return noticeless{l} }),
	} {
		s, err := campaignLiveWithTTL(t, subject, "lose-request", seeds, time.Second)
		switch {
		case err != nil:
			t.Fatal(err)
		case broken == "" && s.Verdict != verdict.OK:
			t.Errorf("correct lock: %s %s: %+v", s.Verdict, s.Vacuous, s.Mechanisms)
		case broken != "" && (s.Failed != seeds || property(t, s, broken).Verdict != verdict.Violation):
			t.Errorf("%d of %d seeds failed, want a violation of %s in each: %+v", s.Failed, seeds, broken, s.Mechanisms)
		}
	}
}

// leaking is a lock whose release reports success, but leaves the lease to expire.
type leaking struct{ subject.Locker }

func (l leaking) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	o.NoRenewal = true
	lease, err := l.Locker.Acquire(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return &changedLease{Lease: lease, lost: lease.Lost(), release: func(context.Context) error { return nil }}, nil
}

func TestPrologueTriesReleasedLock(t *testing.T) {
	const seeds = 3
	correct := plainLive(plain{})
	correct.Promises = func(subject.Settings) history.Promises {
		return history.Promises{Release: history.ReleaseProvesGone}
	}
	correct.Guarantees = func(subject.Settings) oracle.Guarantees { return oracle.Guarantees{GrantsFree: true} }
	for failed, subject := range map[int]subjects.Subject{
		0:     correct,
		seeds: wrapped(correct, func(l subject.Locker, _ subject.Env) subject.Locker { return leaking{l} }),
	} {
		s, err := campaignLive(t, subject, "none", seeds)
		if err != nil {
			t.Fatal(err)
		}
		if p := property(t, s, oracle.NoSpuriousRefusal); s.Failed != failed || (p.Verdict == verdict.Violation) != (failed > 0) {
			t.Errorf("%d of %d seeds failed, want %d; %s is %s", s.Failed, seeds, failed, p.Name, p.Verdict)
		}
	}
}

func TestPrologueHasReader(t *testing.T) {
	s, err := campaignLive(t, reference.Subject(), "none", 1)
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, s.Sample)
	if !slices.ContainsFunc(s.Sample.History, func(e history.Event) bool {
		return e.Op == history.OpRenew && e.Mode == history.Shared
	}) {
		t.Error("no reader held the lock until a renewal")
	}
}
