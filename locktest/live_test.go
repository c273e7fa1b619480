package locktest_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest"
	"github.com/lockproof/lockproof/locktest/subject"
)

// liveRun returns the options of a short run on the memory backend, followed by more.
func liveRun(ttl, duration time.Duration, more ...locktest.Option) []locktest.Option {
	return append([]locktest.Option{
		locktest.On("memory"), locktest.Settings(subject.Settings{TTL: ttl}), locktest.Duration(duration), locktest.Liveness(3),
	}, more...)
}

// shortRun is a liveRun of about a second.
func shortRun(more ...locktest.Option) []locktest.Option {
	return liveRun(200*time.Millisecond, 600*time.Millisecond, more...)
}

func TestLiveReferencePasses(t *testing.T) {
	slow.Test(t)
	locktest.Run(t, reference.Subject().Spec, liveRun(time.Second, 4*time.Second)...) // a busy host cannot probe a shorter lease
}

// grantAll is a lock that grants every request.
type grantAll struct{}

func (grantAll) Acquire(context.Context, string, subject.Options) (subject.Lease, error) {
	return new(endlessLease), nil
}

type endlessLease struct{ _ int }

func (*endlessLease) Token() uint64                     { return 0 }
func (*endlessLease) ValidUntil() (time.Duration, bool) { return 0, false }
func (*endlessLease) Lost() context.Context             { return context.Background() }
func (*endlessLease) Release(context.Context) error     { return nil }

func runLiveChild(t *testing.T, role string) {
	spec := subject.Spec{Name: "grantAll", New: func(subject.Env) (subject.Locker, error) { return grantAll{}, nil }}
	switch role {
	case "live-broken":
		locktest.Run(t, spec, shortRun(locktest.Faults("none", "all"))...)
	case "live-probe":
		locktest.Run(t, spec, shortRun()...)
	case "live-refused":
		locktest.Run(t, spec, shortRun(locktest.Faults("pause"))...)
	case "library-simulated":
		spec.RealServer = true
		locktest.Run(t, spec, locktest.Faults("none"))
	case "library-race":
		spec.RealServer = true
		locktest.Replay(t, spec, lateRelease)
	case "live-program":
		spec.RealServer = true
		program := subjects.Subject{Spec: spec, Program: &subjects.Program{Command: []string{"./no-such-program"}}}
		locktest.RunSubject(t, program, locktest.OnServer("nowhere", "localhost"),
			locktest.Plan(fault.Plan{{Effect: fault.Partition, Duration: time.Second}}))
	case "live-idle":
		spec.New = func(subject.Env) (subject.Locker, error) { return grantNone{}, nil }
		locktest.Run(t, spec, shortRun(locktest.Faults("none"))...)
	}
}

// grantNone is a lock that refuses every request.
type grantNone struct{}

func (grantNone) Acquire(_ context.Context, name string, _ subject.Options) (subject.Lease, error) {
	return nil, &lock.HeldError{Name: name}
}

func TestLiveFailureReport(t *testing.T) {
	t.Parallel()
	out := child(t, "live-broken", "-test.artifacts", "-test.outputdir="+t.TempDir())
	for _, want := range []string{
		"--- FAIL: TestChild/none", "--- FAIL: TestChild/all", "1. mutual-exclusion", "in-process memory store",
		"acquired (grant ", "replay: go test github.com/lockproof/lockproof/locktest -run '^TestChild$/^all$' -locktest.seed=1", "report.html",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing", want)
		}
	}
	if t.Failed() {
		t.Log(out)
	}
}

// A lock that sends no request cannot be probed, which is not a pass.
func TestLiveProbeFails(t *testing.T) {
	if out := child(t, "live-probe", "-test.run=^TestChild$/^probe$"); !strings.Contains(out, "--- FAIL: TestChild/probe") || !strings.Contains(out, "granted without the client's proxy") {
		t.Error(out)
	}
}

// The scenario must be accepted, so the run gets as far as the invalid address.
func TestProgramWithFixedPlan(t *testing.T) {
	if out := child(t, "live-program"); strings.Count(out, "is not host:port") != 2 {
		t.Error(out)
	}
}

func TestLiveErrors(t *testing.T) {
	t.Parallel()
	for role, want := range map[string]string{
		"live-refused":      "fault pause cannot be injected: it needs a client with a process of its own",
		"library-simulated": "subject grantAll needs a real server",
		"live-idle":         "FAIL",
	} {
		t.Run(role, func(t *testing.T) {
			// This child waits for 20 seconds. CI enables no slow tests of this package under -race.
			if role == "live-idle" && !slow.Race {
				slow.Test(t)
			}
			if out := child(t, role); !strings.Contains(out, want) {
				t.Errorf("%q is missing in\n%s", want, out)
			}
		})
	}
}
