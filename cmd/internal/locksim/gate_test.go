package locksim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

const gateFile = ".lockproof/gate.json"

// inGateFolder changes to an empty directory and clears the GitHub Actions variables,
// which are set in CI.
func inGateFolder(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("GITHUB_ACTIONS", "")
	t.Setenv(summaryVariable, "")
}

// runGate runs a short gate and returns the saved state.
func runGate(t *testing.T, want int, args ...string) (s gateState, stdout string) {
	t.Helper()
	code, stdout, stderr := locksim(append([]string{"gate", "--duration", "30s"}, args...)...)
	if code != want {
		t.Fatalf("%v: exit code %d, want %d\n%s%s", args, code, want, stdout, stderr)
	}
	s, err := decodeGateState([]byte(read(t, gateFile)))
	if err != nil {
		t.Fatal(err)
	}
	return s, stdout
}

func seedsOf(all []scenario.Scenario) []uint64 {
	var seeds []uint64
	for _, s := range all {
		seeds = append(seeds, s.Seed)
	}
	return seeds
}

func TestGateResumes(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	first, _ := runGate(t, exitOK, "--seeds", "3")
	if first.Next != 4 || first.Seeds != 3 {
		t.Errorf("the first left %+v", first)
	}
	second, stdout := runGate(t, exitOK, "--seeds", "4")
	if second.Next != 8 || second.Seeds != 7 || !strings.Contains(stdout, "seeds 4-7") {
		t.Errorf("the second left %+v\n%s", second, stdout)
	}
	// Even the shortest budget runs one seed per fault group.
	third, _ := runGate(t, exitOK, "--budget", "1ns")
	if third.Next <= second.Next || third.Seeds != int(third.Next-1) {
		t.Errorf("the third left %+v", third)
	}
}

func TestGateRerunsFailures(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	broken := []string{"--subject", "natslock", "--duration", "2m", "--workers", "1"}
	first, _ := runGate(t, exitViolation, append(broken, "--seeds", "4")...)
	if len(first.Failed) == 0 || first.Next != 5 {
		t.Fatalf("failed %v, next %d", seedsOf(first.Failed), first.Next)
	}
	// Seed 5 passes.
	if code, stdout, _ := locksim("run", "--subject", "natslock", "--seed", "5"); code != exitOK {
		t.Fatalf("exit code %d\n%s", code, stdout)
	}
	second, stdout := runGate(t, exitViolation, append(broken, "--seeds", "1")...)
	if !slices.Equal(seedsOf(second.Failed), seedsOf(first.Failed)) || second.Next != 6 {
		t.Errorf("failed %v, then %v, next %d", seedsOf(first.Failed), seedsOf(second.Failed), second.Next)
	}
	for line := range strings.Lines(stdout) {
		if n := humanize.Columns(strings.TrimSuffix(line, "\n")); n > textWidth || strings.HasPrefix(line, "::") {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	for _, s := range second.Failed {
		if line := "\n  " + report.ReplayLine(s) + "\n"; strings.Count(stdout, line) != 1 {
			t.Errorf("seed %d does not have exactly one replay line:\n%s", s.Seed, stdout)
		}
	}
}

// Seed 1 passes, so only the probes can fail this gate.
func TestGateProbes(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	t.Setenv("GITHUB_ACTIONS", "true")
	args := []string{"--subject", "natslock", "--seeds", "1", "--faults", "clock-rate", "--clients", "2"}
	s, stdout := runGate(t, exitViolation, args...)
	if len(s.Failed) != 0 || s.Next != 2 || !strings.Contains(stdout, "replay: locksim replay ") {
		t.Fatalf("failed %v, next %d\n%s", seedsOf(s.Failed), s.Next, stdout)
	}
	known := ""
	for _, m := range regexp.MustCompile(`(?m)^::error title=natslock failed probe .*?%0Aid (.*)$`).FindAllStringSubmatch(stdout, -1) {
		known += strings.ReplaceAll(m[1], "%0Aid ", "\n") + "\n"
	}
	write(t, "known.txt", known)
	_, stdout = runGate(t, exitOK, append(args, "--baseline", "known.txt", "--state", "other.json")...)
	if !strings.Contains(stdout, "accepted in the baseline") || strings.Contains(stdout, "::error") {
		t.Errorf("with a baseline:\n%s", stdout)
	}
}

func TestGateLimitsFailures(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	args := []string{"--subject", "natslock", "--duration", "2m", "--workers", "1", "--seeds", "100"}
	first, _ := runGate(t, exitViolation, args...)
	if len(first.Failed) != maxGateFailures || first.Seeds >= 100 {
		t.Errorf("%d failed of %d seeds, want %d", len(first.Failed), first.Seeds, maxGateFailures)
	}
	if second, _ := runGate(t, exitViolation, args...); second.Next != first.Next || len(second.Failed) != maxGateFailures {
		t.Errorf("it went on to %d, with %d that failed", second.Next, len(second.Failed))
	}
}

func TestGateDropsFixedFailures(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	s, _ := runGate(t, exitOK, "--seeds", "1")
	// As if an earlier version of the lock had failed with this seed.
	base := scenario.Scenario{Subject: reference.Name, Backend: scenario.BackendSim, Duration: scenario.Duration(30e9)}.WithDefaults()
	fixed, err := base.Draw(reference.Subject(), 77, 0)
	if err != nil {
		t.Fatal(err)
	}
	s.Failed = append(s.Failed, fixed)
	b, err := s.encode()
	if err != nil {
		t.Fatal(err)
	}
	write(t, gateFile, string(b))
	after, stdout := runGate(t, exitOK, "--seeds", "1")
	if len(after.Failed) != 0 || after.Next != 3 || !strings.Contains(stdout, "1 run failed before and passed now") {
		t.Errorf("failed %v, next %d\n%s", seedsOf(after.Failed), after.Next, stdout)
	}
}

func TestGateConcurrentUpdates(t *testing.T) {
	slow.Test(t)
	s := gateState{Schema: gateSchema, Subject: "a", Next: 50, Seeds: 49, Failed: []scenario.Scenario{{Subject: "a", Seed: 3}, {Subject: "a", Seed: 7}}}
	one := gateProgress{next: 70, seeds: 20, passed: []scenario.Scenario{{Subject: "a", Seed: 3}}, failed: []scenario.Scenario{{Subject: "a", Seed: 7}, {Subject: "a", Seed: 61}}}
	two := gateProgress{next: 55, seeds: 5, passed: []scenario.Scenario{{Subject: "a", Seed: 3}}, failed: []scenario.Scenario{{Subject: "a", Seed: 7}, {Subject: "a", Seed: 52}}}
	for _, left := range []gateState{s.merge(one).merge(two), s.merge(two).merge(one)} {
		if want := []uint64{7, 52, 61}; left.Next != 70 || left.Seeds != 74 || !slices.Equal(seedsOf(left.Failed), want) {
			t.Errorf("next %d after %d seeds, failed %v, want %v", left.Next, left.Seeds, seedsOf(left.Failed), want)
		}
	}
	if seeds := seedsOf(s.Failed); !slices.Equal(seeds, []uint64{3, 7}) {
		t.Errorf("merge modified its receiver: %v", seeds)
	}
	inGateFolder(t)
	var all sync.WaitGroup
	for n := range 3 {
		all.Go(func() {
			if code, _, stderr := locksim("gate", "--duration", "30s", "--seeds", "2", "--out", "run-"+strconv.Itoa(n)); code != exitOK {
				t.Errorf("exit code %d\n%s", code, stderr)
			}
		})
	}
	all.Wait()
	if left, err := decodeGateState([]byte(read(t, gateFile))); err != nil || left.Seeds != 6 || left.Next < 3 {
		t.Errorf("left %+v, %v", left, err)
	}
}

// An interrupted gate saves its progress, so that the next one skips no seed.
func TestGateSavesProgressOnInterrupt(t *testing.T) {
	inGateFolder(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	subject := reference.Subject()
	began, newLock := 0, subject.New
	subject.New = func(e subjects.Env) (subjects.Locker, error) {
		if e.Client == 0 { // the others may be short-lived, and start many times in one seed
			began++
		}
		if began == 12 {
			cancel()
		}
		return newLock(e)
	}
	base := scenario.Scenario{Subject: subject.Name, Backend: scenario.BackendSim, Duration: scenario.Duration(30e9)}.WithDefaults()
	g := gate{path: gateFile, sweep: search.Sweep{Subject: subject, Base: base, First: 1, Seeds: 1000}}
	sections, err := g.runSeeds(ctx, &output{stdout: new(bytes.Buffer), stderr: new(bytes.Buffer)})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.save(); err != nil {
		t.Fatal(err)
	}
	if code := report.ExitCode(nil, sections...); code != exitUnknown || g.state.Seeds == 0 || g.state.Seeds > 60 || g.state.Next != uint64(g.state.Seeds+1) {
		t.Errorf("exit code %d, next %d after %d seeds", code, g.state.Next, g.state.Seeds)
	}
}

// A harness that misses a known race could pass any lock.
func TestGateReportsMissingKnownRace(t *testing.T) {
	slow.Test(t)
	blind := search.Repros()[0]
	blind.Subject, blind.Sim.Subject = reference.Subject(), reference.Name
	blind.Sim.Duration = scenario.Duration(1e9)
	err := findKnownRaces(t.Context(), []search.Repro{blind})
	if err == nil || !strings.Contains(err.Error(), blind.Name) {
		t.Errorf("got %v, want an error that names the missing race", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := findKnownRaces(ctx, search.Repros()); err != nil {
		t.Errorf("an interrupt was reported as a missing race: %v", err)
	}
}

func TestGateAnnotationEscaping(t *testing.T) {
	got := annotation("error", "a: b, 5%", "50%: one,\r\ntwo")
	if want := "::error title=a%3A b%2C 5%25::50%25: one,%0D%0Atwo"; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func TestGateOnGitHub(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	t.Setenv("GITHUB_ACTIONS", "true")
	t.Setenv(summaryVariable, "summary.md")
	write(t, "summary.md", "from an earlier command\n")
	s, stdout := runGate(t, exitViolation, "--subject", "natslock", "--duration", "2m", "--seeds", "3")
	summary := read(t, "summary.md")
	for _, want := range []string{"from an earlier command\n", "\n## locksim gate: violation\n", "covered: ", "\n### The overlap with seed ", "─┤ grant "} {
		if !strings.Contains(summary, want) {
			t.Errorf("the summary has no %q:\n%s", want, summary)
		}
	}
	for _, f := range s.Failed {
		line := report.ReplayLine(f)
		if !strings.Contains(summary, "\n    "+line+"\n") {
			t.Errorf("the summary has no replay line for seed %d:\n%s", f.Seed, summary)
		}
		title := "::error title=natslock failed with seed " + strconv.FormatUint(f.Seed, 10) + "::mutual-exclusion: "
		if !strings.Contains(stdout, "\n"+title) || !strings.Contains(stdout, "%0A"+line+"\n") {
			t.Errorf("seed %d has no annotation:\n%s", f.Seed, stdout)
		}
	}
	write(t, gateFile, "{")
	if code, _, stderr := locksim("gate"); code != exitCannotRun || !strings.Contains(stderr, "::error title=locksim gate::"+gateFile) {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
	if err := os.Remove(gateFile); err != nil {
		t.Fatal(err)
	}
	if _, stdout := runGate(t, exitOK, "--seeds", "2"); strings.Contains(stdout, "::") {
		t.Errorf("an ok needs no annotation:\n%s", stdout)
	}
}

// A state that cannot be saved turns an ok into exit code 3, in every output.
func TestGateReportsUnwritableState(t *testing.T) {
	inGateFolder(t)
	g := gate{path: "summary/of/another", sweep: search.Sweep{Subject: reference.Subject()}}
	write(t, "summary", "a file, not a directory")
	if err := g.save(); err == nil {
		t.Fatal("save succeeded")
	}
	var o bytes.Buffer
	out := &output{stdout: &o, stderr: &o, errs: []string{"--state: full"}, flags: outputFlags{dir: "run"}}
	out.sinks = []*sink{{flag: "--json", render: report.JSON, stdout: &o}}
	r, err := harness.Run(t.Context(), reference.Subject(), scenario.Scenario{Subject: reference.Name, Backend: scenario.BackendSim, Duration: scenario.Duration(20e9), Seed: 1}.WithDefaults())
	if err != nil {
		t.Fatal(err)
	}
	var exit cli.ExitError
	if err := out.finish([]report.Section{{Summary: search.Summarize(r)}}); !errors.As(err, &exit) || exit != exitCannotRun {
		t.Errorf("finished with %v", err)
	}
	var j jsonOutcome
	_, object, _ := strings.Cut(o.String(), "\n{")
	if err := json.NewDecoder(strings.NewReader("{" + object)).Decode(&j); err != nil || j.ExitCode != exitCannotRun || len(j.Errors) != 1 {
		t.Errorf("%v: %+v", err, j)
	}
}

// grantsNothing is a lock that rejects every acquire.
type grantsNothing struct{}

func (grantsNothing) Acquire(context.Context, string, subjects.Options) (subjects.Lease, error) {
	return nil, lock.ErrHeld
}

// A lock that grants nothing has no overlaps, but that does not clear a failure.
func TestGateKeepsFailureIfRerunIsVacuous(t *testing.T) {
	subject := subjects.Subject{Name: "nothing", New: func(subjects.Env) (subjects.Locker, error) { return grantsNothing{}, nil }}
	s := scenario.Scenario{Subject: subject.Name, Backend: scenario.BackendSim, Duration: scenario.Duration(20e9), Seed: 1}.WithDefaults()
	g := gate{sweep: search.Sweep{Subject: subject, Base: s}, previous: []scenario.Scenario{s}}
	worst, err := g.retry(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if worst == nil || len(g.progress.passed) != 0 || len(g.failures) != 1 {
		t.Fatalf("passed %v, failures %v", seedsOf(g.progress.passed), g.failures)
	}
	idle := &harness.Result{Scenario: s}
	idle.Verdict.Verdict = linearizability.OK
	idle.Verdict.Properties = []linearizability.Property{{Name: linearizability.MutualExclusion, Verdict: linearizability.OK, Detail: "held"}}
	if reason := failureReason(idle); reason != "the lock was never granted" {
		t.Errorf("reason for a vacuous run: %q", reason)
	}
}

func TestGateCountsSeedsByCode(t *testing.T) {
	s := gateState{}.merge(gateProgress{code: "a", seeds: 3}).merge(gateProgress{code: "a", seeds: 4})
	if s.CodeSeeds != 7 {
		t.Errorf("same code: %d seeds, want 7", s.CodeSeeds)
	}
	s.Schema = gateSchema
	g := gate{state: s.merge(gateProgress{code: "b", seeds: 2})}
	if text := g.details(nil)[0].text; !strings.Contains(text, "9 seeds so far") || !strings.Contains(text, "7 of them ran an earlier build") {
		t.Errorf("changed code: %s", text)
	}
}

func TestGateTamperedStateStartsNoServer(t *testing.T) {
	inGateFolder(t)
	live := scenario.Scenario{Subject: "reference", Backend: "nats"}.WithDefaults()
	state, err := gateState{Schema: gateSchema, Subject: live.Subject, Next: 1, Failed: []scenario.Scenario{live}}.encode()
	if err != nil {
		t.Fatal(err)
	}
	write(t, "gate.json", string(state))
	wantRejected(t, "real server", "gate", "--state", "gate.json", "--seeds", "1")
}

func TestGateTamperedStateIsEscaped(t *testing.T) {
	_, note, err := loadGateState([]byte(`{"schema":"`+gateSchema+`","subject":"a\u001b[2J","next_seed":1}`), "reference", "")
	if err != nil || note == "" || strings.Contains(note, "\x1b") {
		t.Errorf("got %q, %v", note, err)
	}
}
