package explore_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/live/trace"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// fileLocks are further quirks of the adapter in TestMain.
var fileLocks = map[string]lockproof.Adapter[string]{
	"pid link":           pidLink(func(call *lockproof.Call) string { return call.Directory }),
	"pid link elsewhere": pidLink(func(*lockproof.Call) string { return os.Args[4] }),
}

// pidLink returns a lock that two clients can take over from a dead one at once. Each acquire also removes another file.
func pidLink(dir func(*lockproof.Call) string) lockproof.Adapter[string] {
	return lockproof.Adapter[string]{
		Lease: "connection",
		TryAcquire: func(_ context.Context, call *lockproof.Call) (string, error) {
			path := filepath.Join(dir(call), call.Key)
			_ = syscall.Unlink(path + ".tmp")
			if owner, err := os.Readlink(path); err == nil {
				if _, err := os.Stat("/proc/" + owner); err != nil {
					_ = syscall.Unlink(path)
				}
			}
			if os.Symlink(strconv.Itoa(os.Getpid()), path) != nil {
				return "", lockproof.ErrHeld
			}
			return path, nil
		},
		Release: func(_ context.Context, path string) error { return syscall.Unlink(path) },
	}
}

func needTracing(t *testing.T) {
	slow.Test(t)
	if err := trace.Available(); err != nil {
		t.Skip(err)
	}
}

func fileLock(t *testing.T, quirk string) subjects.Subject {
	subject, err := world.Command(t.Context(), backend.Kind{}, "exec:test", os.Args[0], "adapter", quirk, "", t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return subject
}

func probeFiles(t *testing.T, subject subjects.Subject, only string) *explore.Summary {
	s, err := explore.Run(t.Context(), subject, scenario.Scenario{Backend: "none"}, explore.Config{Backends: []backend.Kind{backend.None()}, Only: []string{only}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestFileCallsShowRaceOfTakeover(t *testing.T) {
	needTracing(t)
	wantVerdict(t, probeFiles(t, fileLock(t, "pid link"), "A.acquire+A.crash+A.acquire/3/delay-request"), verdict.Violation)
}

func TestFileCallsShowRaceOfApplication(t *testing.T) {
	needTracing(t)
	const serve = "; while :; do echo tick; sleep 0.1; done"
	for only, program := range map[string]string{
		// The name of the file matches the pattern of work, which must not make a standby's calls work.
		"cuts-in": `while [ -e tick ] && read -r p <tick && kill -0 $p; do sleep 0.3; done; echo $$ >tick` + serve,
		// The link is made atomically, but two replicas may both remove a stale one.
		"takeover/": `until ln -s $$ lock; do kill -0 "$(readlink lock)" && sleep 0.3 || rm lock; done` + serve,
		// A job may lock a file that another has removed.
		"cuts-in-and-leaves": `exec 9>lock; flock -n 9 || exit 0; echo tick; sleep 0.5; echo tick; rm -f lock`,
	} {
		t.Run(only, func(t *testing.T) {
			a := &subjects.Application{Command: []string{"sh", "-c", "cd {shared}; " + program}, Work: "tick"}
			s := probeFiles(t, subjects.Subject{Name: scenario.ApplicationPrefix + "test", Application: a}, only)
			wantVerdict(t, s, verdict.Violation)
			if s.Incomplete != "" {
				t.Error(s.Incomplete)
			}
		})
	}
}

// A lock may have one file for all names. Probes that ran side by side in one directory would block each other.
func TestFileCallsOfProbesAreApart(t *testing.T) {
	needTracing(t)
	lab := &executor.Lab{Backends: []backend.Kind{backend.None()}}
	defer lab.Close()
	dirs, booted := map[string]bool{}, errors.New("booted")
	s := executor.RunSpec{Subject: fileLock(t, "pid link"), Scenario: scenario.Scenario{Subject: "exec:test", Backend: "none"}.WithDefaults(), Cold: true}
	s.Scenario.Processes = true
	s.Play = func(*executor.Driver) error { return nil }
	s.Boot = func(m world.Machine) (world.Client, error) {
		dirs[m.Env().Server.Directory] = true
		return nil, booted
	}
	if err := errors.Join(lab.Run(t.Context(), s), lab.Run(t.Context(), s)); len(dirs) != 2 {
		t.Errorf("two worlds have the directories %v: %v", dirs, err)
	}
}

func wantNoFileCalls(t *testing.T, quirk, why string) {
	s := probeFiles(t, fileLock(t, quirk), "once")
	listed := func(n workload.NotTested) bool {
		return n.What == "faults at file calls" && strings.Contains(n.Why, why)
	}
	if s.Count(executor.ProbeOK) == 0 || !slices.ContainsFunc(s.NotTested, listed) {
		t.Errorf("%d probes passed; not tested: %v", s.Count(executor.ProbeOK), s.NotTested)
	}
}

func TestFileCallsElsewhereAreNotTested(t *testing.T) {
	needTracing(t)
	wantNoFileCalls(t, "pid link elsewhere", "uses no file")
}

// The kernel refuses a second tracer, so this test runs itself under a first one.
func TestFileCallsRefusedAreNotTested(t *testing.T) {
	const traced = "LOCKPROOF_TEST_TRACED"
	if os.Getenv(traced) != "" {
		wantNoFileCalls(t, "pid link", "does not allow tracing")
		return
	}
	needTracing(t)
	cmd, ended := exec.Command(os.Args[0], "-test.run", t.Name()), make(chan error)
	cmd.Env, cmd.Stdout = append(os.Environ(), traced+"=1"), t.Output()
	if err := trace.Start(cmd, func(err error) { ended <- err }); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
