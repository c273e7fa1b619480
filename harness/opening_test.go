package harness

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/harness/target"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

// adapted returns subject with a changed environment.
func adapted(subject subjects.Subject, adapt func(*subjects.Env)) subjects.Subject {
	open := subject.New
	subject.New = func(env subjects.Env) (subjects.Locker, error) {
		adapt(&env)
		return open(env)
	}
	return subject
}

func plainLive(p plain) subjects.Subject {
	subject := p.subject(linearizability.Promises{})
	subject.Raw = false
	return subject
}

// sweepLive makes live runs on the memory store in virtual time, with a ttl of 100ms. The phase
// with random faults is too short to matter.
func sweepLive(t *testing.T, subject subjects.Subject, faults string, seeds int) (s *Summary, err error) {
	t.Helper()
	base := Scenario{
		Subject: subject.Name, Backend: "memory", Kinds: scenario(t, "", faults).Kinds, TTL: Duration(100 * time.Millisecond), Duration: Duration(time.Millisecond),
	}.WithDefaults()
	synctest.Test(t, func(t *testing.T) {
		s, err = Sweep{Subject: subject, Base: base, Stores: []target.Kind{target.Memory()}, First: 1, Seeds: seeds}.Run(t.Context())
	})
	return s, err
}

// slowStart is a lock whose first acquire takes longer than a whole run of sweepLive.
type slowStart struct {
	subjects.Locker
	ready time.Time
}

func (l slowStart) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	waitUntil(ctx, time.Until(l.ready))
	return l.Locker.Acquire(ctx, name, o)
}

func TestOpeningFindsBugsInEverySeed(t *testing.T) {
	const seeds = 3
	endless := plainLive(plain{endless: true})
	late := endless
	late.New = func(env subjects.Env) (subjects.Locker, error) {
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
		"never renews":            {adapted(endless, func(env *subjects.Env) { env.Settings.RenewEvery = time.Hour }), "none", seeds},
		"ignores failed renewals": {endless, "lose-request", seeds},
		"and starts slowly":       {late, "lose-request", seeds},
	} {
		s, err := sweepLive(t, c.subject, c.faults, seeds)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if s.Seeds != seeds || s.Failed != c.failed {
			t.Errorf("%s: %d of %d seeds failed, want %d of %d: %+v", name, s.Failed, s.Seeds, c.failed, seeds, s.Broken)
		}
		if err := s.Sample.Scenario.Validate(); err != nil {
			t.Errorf("%s: the scenario as it was run: %v", name, err)
		}
	}
}

func TestOpeningHasReader(t *testing.T) {
	s, err := sweepLive(t, subjects.Reference(), "none", 1)
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, s.Sample)
	if !slices.ContainsFunc(s.Sample.History, func(e linearizability.Event) bool {
		return e.Op == linearizability.OpRenew && e.Mode == linearizability.Shared
	}) {
		t.Error("no reader held the lock until a renewal")
	}
}

func TestOpeningRespectsShortHolds(t *testing.T) {
	s := Scenario{Backend: "memory"}.WithDefaults()
	s.Workload.HoldMax /= 2
	if o := draw(t, s, 1).Opening; o != nil {
		t.Errorf("opening %+v, although holds were limited to %s", o, s.Workload.HoldMax)
	}
}
