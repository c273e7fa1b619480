package random_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// programVariable names the program that the test binary runs instead of the tests.
const programVariable = "LOCKPROOF_TEST_PROGRAM"

func TestMain(m *testing.M) {
	switch os.Getenv(programVariable) {
	case "":
		slow.Main(m)
	case "library":
		lockproof.Run(libraryAdapter())
	case "expiring":
		adapter := libraryAdapter()
		adapter.NeedsExpiry = true
		lockproof.Run(adapter)
	case "picky": // its promises are invalid with a short ttl
		adapter := libraryAdapter()
		adapter.Promises = func(env lockproof.Env) map[string]any {
			return map[string]any{"shortest_lease": (env.TTL - time.Second).String()}
		}
		lockproof.Run(adapter)
	case "exits":
		fmt.Fprintln(os.Stderr, "no licence found")
		os.Exit(3)
	}
}

// libraryAdapter is libraryLock for the adapter kit.
func libraryAdapter() lockproof.Adapter[subject.Lease] {
	var unwatch sync.Map // by lease, since a release cancels Lost too
	acquire := func(ctx context.Context, call *lockproof.Call, o subject.Options) (subject.Lease, error) {
		dial := func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", call.Address)
		}
		lease, err := libraryLocker{call.Namespace, lockLibrary{dial}}.Acquire(ctx, call.Name, o)
		if errors.Is(err, lock.ErrHeld) {
			return nil, lockproof.ErrHeld
		}
		if err == nil {
			unwatch.Store(lease, context.AfterFunc(lease.Lost(), call.Lost))
		}
		return lease, err
	}
	return lockproof.Adapter[subject.Lease]{
		Lease: "connection", LossCallback: true, Token: subject.Lease.Token,
		Promises: func(lockproof.Env) map[string]any {
			return map[string]any{"tokens": true, "fenced_only": true, "end_is_final": true}
		},
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (subject.Lease, error) {
			return acquire(ctx, call, subject.Options{Try: true})
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (subject.Lease, error) {
			return acquire(ctx, call, subject.Options{})
		},
		Release: func(ctx context.Context, lease subject.Lease) error {
			if stop, ok := unwatch.LoadAndDelete(lease); ok {
				stop.(func() bool)()
			}
			return lease.Release(ctx)
		},
	}
}

// testProgram returns the test binary as a program under test.
func testProgram(t *testing.T, program string) subjects.Subject {
	t.Helper()
	t.Setenv(programVariable, program)
	s, err := world.Command(t.Context(), backend.Kind{}, program, os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The processes of a lock are stopped, killed and cut off, and the lock keeps its promises.
func TestProgramSurvivesProcessFaults(t *testing.T) {
	takesRealTime(t)
	kind := backend.Server("locks", startLockServer(t))
	subject := testProgram(t, "library")
	s := scenario.Scenario{Subject: subject.Name, Backend: "locks", Clients: 3, TTL: scenario.Duration(300 * time.Millisecond), Duration: scenario.Duration(3 * time.Second), Processes: true}.WithDefaults()
	s.Plan = fault.Plan{
		{Effect: fault.Pause, Target: 0, Start: 300 * time.Millisecond, Duration: 500 * time.Millisecond},
		{Effect: fault.Crash, Target: 1, Start: 900 * time.Millisecond, Duration: 300 * time.Millisecond},
		{Effect: fault.Crash, Target: 2, Start: 1300 * time.Millisecond, Duration: 300 * time.Millisecond},
		{Effect: fault.PartitionReplies, Target: 0, Start: 1500 * time.Millisecond, Duration: 300 * time.Millisecond},
		{Effect: fault.Pause, Target: 2, Start: 2 * time.Second, Duration: 500 * time.Millisecond},
	}
	r, err := random.Run(t.Context(), subject, s, kind)
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, r)
	if r.Coverage.Crashes < 2 || r.Coverage.Grants < 10 {
		t.Errorf("%d crashes, %d grants", r.Coverage.Crashes, r.Coverage.Grants)
	}
	for _, e := range r.History {
		if at := time.Duration(e.At); e.Client == 0 && e.Op == history.OpWrite && at > 350*time.Millisecond && at < 750*time.Millisecond {
			t.Errorf("c0 wrote at %s, while it was stopped", at)
		}
	}
}

func TestProgramNeedsExpiry(t *testing.T) {
	if testProgram(t, "library").BucketTTL || !testProgram(t, "expiring").BucketTTL {
		t.Error("only the second lock needs a store that removes old keys")
	}
}

func TestProgramStartErrors(t *testing.T) {
	takesRealTime(t)
	t.Setenv(programVariable, "exits")
	for command, want := range map[string]string{
		os.Args[0]:        "the program exited unexpectedly: exit status 3; stderr:\nno licence found",
		"./no-such-thing": "no such file",
	} {
		if _, err := world.Command(t.Context(), backend.Kind{}, "x", command); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", command, err, want)
		}
	}
}

func TestProgramDescribeErrorFailsRun(t *testing.T) {
	subject := testProgram(t, "picky")
	s := scenario.Scenario{Subject: subject.Name, Backend: "locks", TTL: scenario.Duration(100 * time.Millisecond), Duration: 1, Processes: true}.WithDefaults()
	if _, err := random.Run(t.Context(), subject, s, backend.Server("locks", startLockServer(t))); err == nil || !strings.Contains(err.Error(), "shortest_lease") {
		t.Errorf("error %v, want that of the promises", err)
	}
}

func TestProgramSurvivesTargetedFaults(t *testing.T) {
	takesRealTime(t)
	kind := backend.Server("locks", startLockServer(t))
	subject := testProgram(t, "library")
	s := scenario.Scenario{Subject: subject.Name, Backend: "locks", Clients: 3, TTL: scenario.Duration(300 * time.Millisecond), Duration: scenario.Duration(4 * time.Second), Processes: true}.WithDefaults()
	var err error
	s.Plan, err = fault.Parse(`
		0s +500ms pause c0 applied nth=1
		0s +300ms crash c1 sent nth=1
		0s +500ms delay-request c2 nth=1`)
	if err != nil {
		t.Fatal(err)
	}
	r, err := random.Run(t.Context(), subject, s, kind)
	if err != nil {
		t.Fatal(err)
	}
	wantNoViolation(t, r)
	if len(r.Firings) != 3 || r.Coverage.Crashes == 0 || len(r.Params.Paused) != 1 {
		t.Errorf("fired %v, with %d crashes and the pauses %v", r.Firings, r.Coverage.Crashes, r.Params.Paused)
	}
}
