package locktest_test

import (
	"bufio"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest"
	"github.com/lockproof/lockproof/locktest/subject"
)

func init() {
	correct, broken := reference.Subject().Spec, models.NATSLock().Spec
	run := func(spec subject.Spec, options ...locktest.Option) func(*testing.T) {
		return func(t *testing.T) { locktest.Run(t, spec, options...) }
	}
	children["endless seeds"] = run(correct, locktest.Faults("none", "all"), locktest.Budget(time.Hour))
	children["endless live run"] = run(correct, liveRun(time.Second, time.Hour, locktest.Faults("none", "all"))...)
	children["endless probes"] = run(correct, liveRun(time.Minute, time.Second)...)
	children["endless contract"] = func(t *testing.T) { testHTTPStore(t, "") }
	children["two tests"] = func(t *testing.T) {
		t.Run("first", children["endless seeds"])
		t.Run("second", run(correct, locktest.Faults("none"), locktest.Seeds(1)))
	}
	children["broken by default"] = run(broken)
	children["fail fast"] = run(broken, locktest.FailFast())
	thenWait := func(test func(*testing.T)) func(*testing.T) {
		return func(t *testing.T) {
			test(t)
			_, _ = os.Stdin.Read(make([]byte, 1)) // go test shows the log only after this
		}
	}
	children["probes, then wait"] = thenWait(children["fail fast"])
	children["live run, then wait"] = thenWait(func(t *testing.T) { runLiveChild(t, "live-broken") })
}

func TestEndsBeforeTimeout(t *testing.T) {
	t.Parallel()
	const advice = "; use -timeout 30m instead of 10s"
	for role, wants := range map[string][]string{
		"endless seeds":    {"UNKNOWN", "interrupted after", "cut short; use -timeout 2h10m instead of 10s", "not run; ", "--- FAIL: TestChild/all"},
		"endless live run": {"--- FAIL: TestChild/none", "cut short; use -timeout 2h10m", "not run; "},
		"endless probes":   {"--- FAIL: TestChild/probe", "UNKNOWN", "interrupted", "cut short" + advice, "not run" + advice},
		"endless contract": {"--- FAIL: TestChild/contract", advice},
		"endless race":     {"UNKNOWN", "cut short" + advice},
		"two tests":        {"--- FAIL: TestChild/second/none", "not run" + advice},
	} {
		t.Run(role, func(t *testing.T) {
			if role != "endless probes" {
				slow.Test(t)
			}
			t.Parallel()
			out := child(t, role, "-test.timeout=10s")
			for _, want := range wants {
				if !strings.Contains(out, want) {
					t.Errorf("%q is missing:\n%s", want, out)
				}
			}
			for _, unwanted := range []string{"panic", "VIOLATION", "context canceled", "The contract"} {
				if strings.Contains(out, unwanted) {
					t.Errorf("the output has %q:\n%s", unwanted, out)
				}
			}
		})
	}
}

func TestFindingIsPrintedAtOnce(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"probes, then wait", "live run, then wait"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			cmd := childCommand(t, role, "-test.timeout="+slow.Timeout.String())
			stdin, _ := cmd.StdinPipe()
			stderr, _ := cmd.StderrPipe()
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			var out string
			told := false
			for lines := bufio.NewScanner(stderr); !told && lines.Scan(); {
				out += lines.Text() + "\n"
				_, story, _ := strings.Cut(out, "\nFound: ")
				told = strings.Contains(story, " acquired")
			}
			stdin.Close()
			if err := cmd.Wait(); err == nil || !told {
				t.Errorf("the child ended with %v, and printed:\n%s", err, out)
			}
		})
	}
}

func TestFailFast(t *testing.T) {
	t.Parallel()
	for role, args := range map[string][]string{"fail fast": nil, "broken by default": {"-test.failfast"}} {
		out := child(t, role, args...)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), "stopped at its first violation") || strings.Contains(out, "TestChild/none") {
			t.Errorf("%s:\n%s", role, out)
		}
	}
}
