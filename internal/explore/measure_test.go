package explore_test

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/locktest/subject"
)

// renewalProbes counts the probes with the given status that target a request of the step hold.
func renewalProbes(s *explore.Summary, status executor.ProbeStatus) int {
	n := 0
	for _, r := range s.Probes {
		if p := r.Scenario.Probe.Point; p.Step == script.StepHold && p.Index > 0 && r.Outcome.Status == status {
			n++
		}
	}
	return n
}

var onlyHold = explore.Config{Only: []string{"hold/"}}

func TestRenewalIntervalIgnoresRetries(t *testing.T) {
	s := run(t, toy{renews: true, retries: true}.subject(), watchable, onlyHold)
	if got, want := s.Profile.RenewEvery, s.Scenario.RenewEvery; got < want || got > want*11/10 {
		t.Errorf("renewed every %s, want %s", got, want)
	}
	if renewalProbes(s, executor.ProbeOK) == 0 {
		t.Error("no renewal was probed")
	}
}

// The interval is measured while another client waits, and the renewals are probed while none does.
func TestRenewalLaterThanMeasuredIsProbed(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // one run at a time, because they share the counter
	fastPolls := watchable
	fastPolls.PollEvery = scenario.Duration(20 * time.Millisecond)
	s := run(t, toy{renews: true, refusals: new(atomic.Int64)}.subject(), fastPolls, onlyHold)
	if s.Profile.RenewEvery > s.Scenario.RenewEvery/3 {
		t.Fatalf("renewed every %s, want much less than %s", s.Profile.RenewEvery, s.Scenario.RenewEvery)
	}
	if ok, missed := renewalProbes(s, executor.ProbeOK), renewalProbes(s, executor.ProbeNotReached); ok == 0 || missed > 0 {
		t.Errorf("%d probes of renewals are ok, and %d not reached", ok, missed)
	}
}

// tidyLocker sends one more request just after each acquire has returned.
type tidyLocker struct {
	subject.Locker
	env subject.Env
}

func (l tidyLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	lease, err := l.Locker.Acquire(ctx, name, o)
	l.env.Runtime.Go(func() { _ = l.env.Store.Remove(context.Background(), "queue") })
	return lease, err
}

func TestRequestAfterGrantIsNoLaterRenewal(t *testing.T) {
	tested := toy{renews: true}.subject()
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		l, err := open(env)
		return tidyLocker{l, env}, err
	}
	s := run(t, tested, watchable, explore.Config{Only: []string{"A.acquire+B.wait+pass/"}})
	if n := s.Count(executor.ProbeNotReached); n > 0 {
		t.Errorf("%d probes were not reached; the requests are %v", n, s.Calls)
	}
}

// A script that ends early shows no requests of its later steps.
func TestStepNeverSeenIsNotReached(t *testing.T) {
	subject := toy{releaseHangs: true}.subject()
	s := run(t, subject, watchable, explore.Config{Only: []string{"acquire/1/crash", "A.acquire+A.release+A.acquire/"}})
	if !slices.ContainsFunc(s.NotTested, func(n workload.NotTested) bool { return strings.Contains(n.What, "A.acquire+A.release+A.acquire") }) || s.Incomplete == "" {
		t.Errorf("not tested: %v; incomplete: %q", s.NotTested, s.Incomplete)
	}
	if s = run(t, subject, watchable, explore.Config{Only: []string{"acquire/1/crash"}}); s.Incomplete != "" {
		t.Errorf("incomplete because of a step that was not selected: %s", s.Incomplete)
	}
}
