package locktest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/locktest"
)

// childVariable selects the failing test that TestChild runs.
const childVariable = "LOCKPROOF_LOCKTEST_CHILD"

// baselineVariable names the baseline of the child "probes".
const baselineVariable = "LOCKPROOF_LOCKTEST_BASELINE"

func TestSimulatedReferencePasses(t *testing.T) {
	slow.Simulation(t)
	locktest.Run(t, reference.Subject().Spec, locktest.Seeds(40))
}

func TestExample(t *testing.T) { testMyLock(t) }

// TestChild is a helper that other tests run in a child process, where it fails.
func TestChild(t *testing.T) {
	role := os.Getenv(childVariable)
	if bug, ok := strings.CutPrefix(role, "store: "); ok {
		testHTTPStore(t, bug)
		return
	}
	if test, ok := children[role]; ok {
		test(t)
		return
	}
	switch role {
	default:
		runLiveChild(t, role)
	case "":
		t.Skip("helper for other tests")
	case "broken":
		locktest.Run(t, models.NATSLock().Spec, locktest.Faults("none", "network"))
	case "probes":
		options := []locktest.Option{locktest.Seeds(1)}
		if path := os.Getenv(baselineVariable); path != "" {
			options = append(options, locktest.Baseline(path))
		}
		locktest.Run(t, models.NATSLock().Spec, options...)
		t.Fail() // to show the log
	case "vacuous":
		// A single client that never crashes and rarely abandons a lease has no takeovers.
		locktest.Run(t, reference.Subject().Spec, locktest.Seeds(60), locktest.Faults("none"),
			locktest.Clients(1), locktest.Duration(2*time.Second), locktest.Workload("abandon", "0.1%"), locktest.Workload("die", "0%"))
	case "unchecked":
		locktest.Run(t, reference.Subject().Spec, locktest.Seeds(1), locktest.Faults("none"), locktest.Workload("abandon", "0%"))
		t.Fail() // to show the log
	case "word":
		locktest.Run(t, reference.Subject().Spec, locktest.Faults("clocks"))
	case "no subtests":
		locktest.Run(t, models.NATSLock().Spec, locktest.Faults([]string{}...))
	case "zero backend":
		locktest.Run(t, reference.Subject().Spec, locktest.On(""))
	case "no testbed":
		locktest.Run(t, reference.Subject().Spec, locktest.On("nats"))
	case "workload name":
		locktest.Run(t, reference.Subject().Spec, locktest.Workload("tries", "0%"))
	case "workload value":
		locktest.Run(t, reference.Subject().Spec, locktest.Workload("try", "5"))
	case "negative hold":
		locktest.Run(t, reference.Subject().Spec, locktest.Faults("none"), locktest.Turns(-time.Second, 0))
	case "too many locks":
		locktest.Run(t, reference.Subject().Spec, locktest.Faults("none"), locktest.Locks(2000))
	case "no seeds":
		locktest.Run(t, reference.Subject().Spec, locktest.Seeds(0), locktest.Faults("none"))
	case "empty plan":
		locktest.Run(t, reference.Subject().Spec, locktest.Plan(nil), locktest.Seeds(1), locktest.Faults("none"))
	case "server as sim":
		locktest.Run(t, reference.Subject().Spec, locktest.OnServer("sim", "127.0.0.1:1"), locktest.Faults("none"))
	case "no command":
		locktest.RunProgram(t, nil, locktest.On("none"))
	case "no program":
		locktest.RunProgram(t, []string{"./no-such-program"}, locktest.On("none"))
	}
}

// children has further roles of TestChild. The file whose tests need a role adds it.
var children = map[string]func(*testing.T){}

// childCommand returns the command that runs TestChild in a role.
func childCommand(t *testing.T, role string, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self, append([]string{"-test.run=^TestChild$"}, args...)...)
	cmd.Env = append(os.Environ(), childVariable+"="+role)
	return cmd
}

// child returns the output of a child, which must fail.
func child(t *testing.T, role string, args ...string) string {
	t.Helper()
	out, err := childCommand(t, role, args...).CombinedOutput()
	if err == nil {
		t.Fatalf("the child test passed:\n%s", out)
	}
	return string(out)
}

func TestSimulatedFailureReport(t *testing.T) {
	slow.Simulation(t)
	out := child(t, "broken", "-test.artifacts", "-test.outputdir="+t.TempDir())
	for _, want := range []string{
		"--- FAIL: TestChild/none", "--- FAIL: TestChild/network",
		"1. mutual-exclusion", "shrinking for at most ", "(shrunk) with ",
		"Put ", "Get ", " acquired ", "replay: go test github.com/lockproof/lockproof/locktest -run '^TestChild$/^none$' -locktest.seed=", "report.html",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing", want)
		}
	}
	// Whether a run can be written as a race depends on how far there was time to shrink it.
	if races, reasons := strings.Count(out, "finding.race:"), strings.Count(out, "no race file:"); races+reasons < 2 {
		t.Errorf("got %d race files and %d reasons why there is none, want one for each failure", races, reasons)
	}
	if t.Failed() {
		t.Log(out)
	}
	page := regexp.MustCompile(`report: (\S+report\.html)`).FindStringSubmatch(out)
	if page == nil {
		t.Fatal("no report path in the output")
	}
	if _, err := os.Stat(page[1]); err != nil {
		t.Error(err)
	}
	// The printed command reproduces the failure from its seed.
	line := regexp.MustCompile(`-run '\^TestChild\$/\^none\$' (-locktest\.seed=\d+)`).FindStringSubmatch(out)
	if line == nil {
		t.Fatal("no rerun command in the output")
	}
	if again := child(t, "broken", line[1], "-test.run=^TestChild$/^none$"); !strings.Contains(again, "1. mutual-exclusion") {
		t.Errorf("with %s:\n%s", line[1], again)
	}
}

func TestProbeFindings(t *testing.T) {
	slow.Simulation(t)
	const only = "-test.run=^TestChild$/^probe$"
	out := child(t, "probes", only, "-test.artifacts", "-test.outputdir="+t.TempDir())
	for _, want := range []string{"--- FAIL: TestChild/probe", " c0 ", " c1 ", "Put ", "report.html"} {
		if !strings.Contains(out, want) {
			t.Fatalf("%q is missing:\n%s", want, out)
		}
	}
	_, out, _ = strings.Cut(out, "--- FAIL") // the findings before it are in the order in which they were seen
	id := regexp.MustCompile(`(?m)^\s+id (\S+)$`).FindStringSubmatch(out)
	replay := regexp.MustCompile(`-run '\^TestChild\$/\^probe\$' (-locktest\.probe=\S+)`).FindStringSubmatch(out)
	if replay == nil || id == nil {
		t.Fatalf("no replay command or no ID:\n%s", out)
	}
	if again := child(t, "probes", replay[1], "-test.v"); !strings.Contains(again, id[1]) || !strings.Contains(again, "--- SKIP: TestChild/all") {
		t.Errorf("with %s:\n%s", replay[1], again)
	}

	baseline := filepath.Join(t.TempDir(), "known.txt")
	t.Setenv(baselineVariable, baseline)
	if out := child(t, "probes", only); !strings.Contains(out, "locktest: Baseline: ") {
		t.Errorf("with a missing baseline:\n%s", out)
	}
	accept := func(lines string) {
		if err := os.WriteFile(baseline, []byte(lines), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	accept("")
	_, advice, _ := strings.Cut(child(t, "probes", only), "to accept")
	if !strings.Contains(advice, id[1]) {
		t.Errorf("with an empty baseline, the advice is %q", advice)
	}
	// The model has several bugs, and the advice has a line for each.
	accept(strings.Join(regexp.MustCompile(`(?m)\S+/\S+ (only|covers .+)$`).FindAllString(advice, -1), "\n"))
	if out := child(t, "probes", only, "-test.v"); !strings.Contains(out, "--- PASS: TestChild/probe") || !strings.Contains(out, "(accepted)") {
		t.Errorf("with a baseline:\n%s", out)
	}
}

func TestPassListsUncheckedPromises(t *testing.T) {
	if out := child(t, "unchecked", "-test.v"); !regexp.MustCompile(`no violation(?s:.*)not checked .*renewal-off`).MatchString(out) {
		t.Error(out)
	}
}

func TestVacuousOrInvalidTestFails(t *testing.T) {
	t.Parallel()
	if out := child(t, "vacuous"); !strings.Contains(out, "proves nothing: ") {
		t.Error(out)
	}
	if out := child(t, "word"); !strings.Contains(out, `"clocks"`) {
		t.Error(out)
	}
}

func TestMisconfiguredTestFails(t *testing.T) {
	for role, want := range map[string]string{
		"no subtests":    "Faults is empty",
		"zero backend":   "the backend has no name",
		"no testbed":     `import _ "github.com/lockproof/lockproof/testbed"`,
		"workload name":  `unknown setting "tries"`,
		"workload value": "is not a percentage",
		"negative hold":  "hold_max -1s",
		"too many locks": "locks 2000",
		"no seeds":       "Seeds: 0 is not positive",
		"empty plan":     "the plan is empty",
		"server as sim":  `"sim" is the name of the simulator`,
		"no command":     "the command is empty",
		"no program":     "exec:./no-such-program",
	} {
		t.Run(role, func(t *testing.T) {
			if out := child(t, role); !strings.Contains(out, want) {
				t.Errorf("%q is missing:\n%s", want, out)
			}
		})
	}
}
