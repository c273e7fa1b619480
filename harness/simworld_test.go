package harness

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/harness/internal/fixture"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
)

// simulateUnchecked simulates s with any subject and configuration, and does not check the history.
func simulateUnchecked(s scenario.Scenario, subject subjects.Subject, cfg sim.Config) (*Result, error) {
	cfg.Plan, cfg.Clients, cfg.Store.Watch = s.Plan, s.Clients, true
	if subject.BucketTTL {
		cfg.Store.BucketTTL = s.TTL.D()
	}
	w, err := sim.New(cfg)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	r := newRun(s, subject, w.Now)
	if err := r.startClients(w); err != nil {
		return nil, err
	}
	if err := w.Run(s.HealAt()); err != nil {
		return nil, err
	}
	w.Heal()
	if err := w.Run(s.Length()); err != nil {
		return nil, err
	}
	return &Result{Scenario: s, Params: r.params(s.Length()), History: r.rec.history, TraceHash: w.Hash()}, nil
}

// lockerFunc adapts a function to subjects.Locker.
type lockerFunc func(context.Context) (subjects.Lease, error)

func (f lockerFunc) Acquire(ctx context.Context, _ string, _ subjects.Options) (subjects.Lease, error) {
	return f(ctx)
}

func TestSubjectFailureIsError(t *testing.T) {
	cause := errors.New("subject failed")
	outside := make(chan struct{})
	t.Cleanup(func() { close(outside) })
	for name, c := range map[string]struct {
		make func(subjects.Env) (subjects.Locker, error)
		want error
	}{
		"refuses its settings": {func(subjects.Env) (subjects.Locker, error) { return nil, cause }, cause},
		"panics in New":        {func(subjects.Env) (subjects.Locker, error) { panic(cause) }, cause},
		"panics in Acquire": {func(subjects.Env) (subjects.Locker, error) {
			return lockerFunc(func(context.Context) (subjects.Lease, error) { panic(cause) }), nil
		}, cause},
		"panics in a task": {func(e subjects.Env) (subjects.Locker, error) {
			return lockerFunc(func(ctx context.Context) (subjects.Lease, error) {
				e.Runtime.Go(func() { panic(cause) })
				return nil, e.Runtime.Sleep(ctx, time.Second)
			}), nil
		}, cause},
		"blocks outside of the world": {func(subjects.Env) (subjects.Locker, error) {
			return lockerFunc(func(context.Context) (subjects.Lease, error) {
				<-outside
				return nil, cause
			}), nil
		}, sim.ErrStuck},
	} {
		t.Run(name, func(t *testing.T) {
			s := fixture.Short(t, reference.Name, "none")
			s.Clients = 2
			_, err := simulateUnchecked(s, subjects.Subject{Name: name, New: c.make},
				sim.Config{Chooser: sim.NewRandom(1), StuckAfter: 50 * time.Millisecond})
			if !errors.Is(err, c.want) {
				t.Errorf("error %v, want %v", err, c.want)
			}
		})
	}
}

func TestIndefiniteAcquireEndsProcess(t *testing.T) {
	refusal := errors.New("unknown outcome")
	s := fixture.Short(t, reference.Name, "none")
	s.Clients = 1
	r, err := simulateUnchecked(s, subjects.Subject{New: func(e subjects.Env) (subjects.Locker, error) {
		return lockerFunc(func(ctx context.Context) (subjects.Lease, error) {
			_ = e.Runtime.Sleep(ctx, time.Second)
			return nil, refusal
		}), nil
	}}, sim.Config{Chooser: sim.NewRandom(1)})
	if err != nil {
		t.Fatal(err)
	}
	processes := map[int]bool{}
	for _, e := range r.History {
		if e.Phase != history.Info {
			continue
		}
		if processes[e.Process] {
			t.Errorf("process %d continued after an acquire with an unknown outcome", e.Process)
		}
		processes[e.Process] = true
	}
	if len(processes) == 0 {
		t.Error("no acquire was recorded with an unknown outcome")
	}
	if err := linearizability.Validate(r.History); err != nil {
		t.Error(err)
	}
}

// clockedLease reads the clock in ValidUntil, where a task can be preempted and then paused.
type clockedLease struct {
	fakeLease
	env subjects.Env
}

func (l *clockedLease) ValidUntil() (time.Duration, bool) {
	l.env.Runtime.Now()
	return l.until, true
}

func TestExpiryIsRecordedWhileHolderIsPreempted(t *testing.T) {
	s := fixture.Short(t, reference.Name, "none")
	s.Clients = 1
	r, err := simulateUnchecked(s, subjects.Subject{New: func(e subjects.Env) (subjects.Locker, error) {
		return lockerFunc(func(context.Context) (subjects.Lease, error) {
			return &clockedLease{fakeLease{until: e.Node.Local() + 1, lost: context.Background()}, e}, nil
		}), nil
	}}, sim.Config{Chooser: sim.NewRandom(1), PreemptEvery: 1})
	if err != nil {
		t.Fatal(err)
	}
	granted := map[int64]int64{}
	for _, e := range r.History {
		if e.Op == history.OpAcquire {
			granted[e.Grant] = e.At
		} else if e.Op == history.OpExpire && e.At != granted[e.Grant]+1 {
			t.Errorf("a lease of 1ns expired after %dns", e.At-granted[e.Grant])
		}
	}
	if len(granted) < 3 {
		t.Error("too few grants")
	}
}

// This error used to be swallowed, and the run never ended.
func TestSubjectRestartFailureEndsRun(t *testing.T) {
	refused := errors.New("not twice")
	subject, err := registry.Find(reference.Name)
	if err != nil {
		t.Fatal(err)
	}
	open, made := subject.New, 0
	subject.New = func(env subjects.Env) (subjects.Locker, error) {
		if made++; made > 3 {
			return nil, refused
		}
		return open(env)
	}
	s := scenario.Scenario{Clients: 3}.WithDefaults()
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: s.Clients})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r := newRun(s, subject, w.Now)
	if err := r.startClients(w); err != nil {
		t.Fatal(err)
	}
	w.Node(0).Crash(0)
	if err := r.runTo(t.Context(), w, s.Length()); !errors.Is(err, refused) {
		t.Errorf("the run ended with %v, want %v", err, refused)
	}
	if len(r.rec.history) == 0 {
		t.Error("nothing was recorded before")
	}
}

func TestVariantConfig(t *testing.T) {
	v := &scenario.Variant{Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2, PreemptEvery: 3}
	want := sim.Config{PreemptEvery: 3, Store: sim.StoreConfig{
		Watch: true, ConflictReturnsCurrent: true, RevisionsPerKey: true, Retry: 1, WatchLag: 2}}
	if diff := cmp.Diff(want, variantConfig(v)); diff != "" {
		t.Error(diff)
	}
}
