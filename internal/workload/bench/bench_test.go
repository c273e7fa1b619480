package bench_test

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Most tests run in the simulator, where times are exact and the same in every run.

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && strings.HasPrefix(os.Args[1], programArgument) {
		serveProgram(os.Args[1] == programArgument+"timed")
		return
	}
	if len(os.Args) == 5 && os.Args[1] == serviceArgument {
		runService(os.Args[2], os.Args[3], os.Args[4])
	}
	slow.Main(m)
}

func builtIn(t *testing.T, name string) subjects.Subject {
	t.Helper()
	s, err := registry.Find(name)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func simulated(s subjects.Subject) bench.Target {
	return bench.Target{Subject: s, Backend: scenario.BackendSim}
}

func reference(t *testing.T) bench.Target { return simulated(builtIn(t, "reference")) }

// variant returns the reference lock with other settings than it is given, or a changed acquire.
func variant(t *testing.T, name string, settings func(*subject.Settings), acquire func(context.Context, subject.Locker, string) (subject.Lease, error)) subjects.Subject {
	s := builtIn(t, "reference")
	open := s.New
	s.Name, s.Promises = name, func(subject.Settings) history.Promises { return history.Promises{} }
	s.New = func(env subject.Env) (subject.Locker, error) {
		if settings != nil {
			settings(&env.Settings)
		}
		l, err := open(env)
		if acquire == nil || err != nil {
			return l, err
		}
		return lockerFunc(func(ctx context.Context, name string) (subject.Lease, error) {
			return acquire(context.WithValue(ctx, ownerKey{}, env.Owner), l, name)
		}), nil
	}
	return s
}

type ownerKey struct{}

type lockerFunc func(context.Context, string) (subject.Lease, error)

func (f lockerFunc) Acquire(ctx context.Context, name string, _ subject.Options) (subject.Lease, error) {
	return f(ctx, name)
}

// fixedTTL returns a lock that ignores its ttl.
func fixedTTL(t *testing.T, ttl time.Duration) subjects.Subject {
	return variant(t, "fixed", func(s *subject.Settings) {
		*s = subject.Settings{TTL: ttl, RenewEvery: ttl / 3, PollEvery: ttl / 10, RequestTimeout: ttl / 4}
	}, nil)
}

// unrenewed returns a lock whose lease is not renewed.
func unrenewed(t *testing.T) subjects.Subject {
	return variant(t, "unrenewed", nil, withoutRenewal)
}

func withoutRenewal(ctx context.Context, l subject.Locker, name string) (subject.Lease, error) {
	return l.Acquire(ctx, name, subject.Options{NoRenewal: true})
}

// grantAll returns a lock that excludes nobody: each client has its own.
func grantAll(t *testing.T) subjects.Subject {
	return variant(t, "grant-all", nil, func(ctx context.Context, l subject.Locker, name string) (subject.Lease, error) {
		return l.Acquire(ctx, ctx.Value(ownerKey{}).(string)+"-"+name, subject.Options{})
	})
}

// must returns a function that fails the test on an error or an invalid result.
func must(t *testing.T) func(*result.Result, error) *result.Result {
	return func(r *result.Result, err error) *result.Result {
		t.Helper()
		if err == nil {
			err = r.Validate()
		}
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
}

func quantile(t *testing.T, c result.Cell, fraction float64) time.Duration {
	t.Helper()
	if len(c.Distributions) == 0 {
		t.Fatalf("%s has no samples: %s", c.Name, c.Remark)
	}
	q, ok := c.Distributions[0].Quantile(fraction)
	if !ok {
		t.Fatalf("%s has no quantile %v", c.Name, fraction)
	}
	return time.Duration(q.Value)
}

func wantBetween(t *testing.T, what string, got, low, high time.Duration) {
	t.Helper()
	if got < low || got > high {
		t.Errorf("%s is %s, want %s to %s", what, got, low, high)
	}
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("%q does not contain %q", got, want)
	}
}

const ms = time.Millisecond

func TestTwoHoldersAreReported(t *testing.T) {
	broken := simulated(grantAll(t))
	for name, r := range map[string]*result.Result{
		"acquire":  must(t)(bench.Acquire(t.Context(), bench.AcquireConfig{Target: broken, Cases: []bench.Case{bench.HandOff, bench.Burst}, Samples: 20})),
		"failover": must(t)(bench.Failover(t.Context(), bench.FailoverConfig{Target: broken, Samples: 10})),
		"tune":     must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: broken})),
	} {
		if !r.Failed || !strings.HasPrefix(r.Answer, "Two clients held the lock at once.") || len(r.Cells) == 0 {
			t.Errorf("%s: failed %v: %s", name, r.Failed, r.Answer)
		}
		for _, c := range r.Cells {
			if c.Overlaps == 0 || c.Remark == result.Advised {
				t.Errorf("%s: %+v", name, c)
			}
		}
	}
}

func TestInterruptionKeepsWhatWasMeasured(t *testing.T) {
	// interrupted returns a target that ends its context at a step.
	interrupted := func(step string) (context.Context, bench.Target) {
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(cancel)
		target := reference(t)
		target.Progress = func(s bench.Step) {
			if strings.Contains(s.Text, step) {
				cancel()
			}
		}
		return ctx, target
	}
	check := func(r *result.Result, err error) {
		t.Helper()
		must(t)(r, err)
		if !r.Incomplete || r.Failed || len(r.Cells) != 1 || len(r.Cells[0].Distributions) != 1 || r.Cells[0].Remark == result.Advised {
			t.Errorf("%s: %+v", r.Kind, r)
		}
		wantText(t, r.Answer, "partial")
	}
	ctx, target := interrupted("2 of")
	check(bench.Acquire(ctx, bench.AcquireConfig{Target: target, Samples: 20}))
	ctx, target = interrupted("2 of")
	check(bench.Failover(ctx, bench.FailoverConfig{Target: target, Samples: 20}))
	ctx, target = interrupted("ttl 8s")
	check(bench.Tune(ctx, bench.TuneConfig{Target: target, Needs: result.Needs{MaxFailover: 9500 * ms}}))
	ctx, target = interrupted("final trial")
	check(bench.Tune(ctx, bench.TuneConfig{Target: target, TTLs: []time.Duration{s}, Needs: result.Needs{Survive: ms}}))
}

func TestSemaphoreIsRejected(t *testing.T) {
	if err := simulated(builtIn(t, "reference/semaphore")).Validate(); err == nil || !strings.Contains(err.Error(), "only exclusive locks") {
		t.Error(err)
	}
}
