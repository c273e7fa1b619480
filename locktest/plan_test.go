package locktest_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/backend/linked"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest"
)

func plan(t *testing.T, text string) locktest.Option {
	t.Helper()
	p, err := fault.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return locktest.Plan(p)
}

func simulatePlan(t *testing.T, text string, more ...locktest.Option) {
	t.Helper()
	options := []locktest.Option{plan(t, text), locktest.Faults("all"), locktest.Seeds(8), locktest.Clients(3)}
	locktest.Run(t, reference.Subject().Spec, append(options, more...)...)
}

// TestPlanChild is like TestChild, for the tests in this file.
func TestPlanChild(t *testing.T) {
	switch role, text, _ := strings.Cut(os.Getenv(childVariable), ": "); role {
	case "simulated":
		simulatePlan(t, text)
	case "live":
		locktest.Run(t, reference.Subject().Spec, shortRun(plan(t, text), locktest.Faults("all"))...)
	case "only probes":
		simulatePlan(t, text, locktest.Faults("probe"))
	case "twice":
		simulatePlan(t, text, plan(t, text))
	case "missing server":
		linked.Register(func(t testing.TB, _ string) (none backend.Kind) {
			t.Skip("install the server")
			return none
		})
		t.Run("on", func(t *testing.T) { locktest.Run(t, reference.Subject().Spec, locktest.On("absent")) })
		if testing.Short() {
			t.Fail() // to show the log
		}
	default:
		t.Skip("helper for other tests")
	}
}

// planChild returns the output of TestPlanChild, which must fail, on one line.
func planChild(t *testing.T, role string, args ...string) string {
	t.Helper()
	return strings.Join(strings.Fields(child(t, role, append(args, "-test.run=^TestPlanChild$")...)), " ")
}

func TestPlannedFaultMustFire(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ world, fires, missed, flag string }{
		{"simulated", "", "0s +3s delay-request c0 op=NoSuchOp nth=1", "-test.v"},
		{"simulated", "", "0s +3s delay-request c0 op=NoSuchOp nth=1", "-locktest.seed=3"},
		{"simulated", "0s +1s pause c1\n", "1s +3s delay-reply c0 nth=100000", "-test.v"},
		{"simulated", "0s +1m0s lose-reply c1 10%\n", "1s +1m0s lose-reply c0 op=NoSuchOp 100%", "-test.v"},
		{"live", "0s +1ms clock-offset c1 1s\n", "0s +10ms delay-request c0 op=NoSuchOp nth=1", "-test.v"},
	} {
		out := planChild(t, c.world+": "+c.fires+c.missed, c.flag)
		want := regexp.MustCompile(`The fault "` + regexp.QuoteMeta(c.missed) + `" never fired: from \S+ to \S+, c0 sent (\w+ x\d+|no request)`)
		if !want.MatchString(out) || strings.Count(out, `The fault "`) != 1 || c.world != "live" && !strings.Contains(out, "CompareAndSwap x") {
			t.Errorf("%+v:\n%s", c, out)
		}
	}
}

// The last fault has so little time that it hits a request in only some of the seeds.
func TestPlannedFaultsThatFirePass(t *testing.T) {
	t.Parallel()
	simulatePlan(t, `
		0s +3s delay-request c0 op=CompareAndSwap nth=1
		1s +2s partition c1
		5s +1m lose-reply c1 20%
		5s +1m error-reply store 5%
		70s +3s lose-request c2 writes 50%`, locktest.Seeds(20), locktest.Duration(80*time.Second))
}

func TestPlanThatWouldBeIgnoredFails(t *testing.T) {
	t.Parallel()
	for role, want := range map[string]string{"only probes": "selects only the probes", "twice": "Plan is given twice"} {
		if out := planChild(t, role+": 0s +1s pause c0"); !strings.Contains(out, want) {
			t.Errorf("%s: %s", role, out)
		}
	}
}

func TestMissingServerFailsUnlessShort(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{"-test.short=false": "--- FAIL", "-test.short": "--- SKIP"} {
		out := planChild(t, "missing server", flag, "-test.v")
		if !strings.Contains(out, want+": TestPlanChild/on") || !strings.Contains(out, "install the server") {
			t.Errorf("%s: %s", flag, out)
		}
	}
}
