package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/report"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

const gateFile = ".lockproof/gate.json"

// inGateFolder begins in an empty folder, and not on GitHub, whose variables the tests of a CI job have.
func inGateFolder(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("GITHUB_ACTIONS", "")
	t.Setenv(summaryVariable, "")
}

// runGate runs a gate of a few seeds, and returns the state that it leaves.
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

func seedsOf(all []harness.Scenario) []uint64 {
	var seeds []uint64
	for _, s := range all {
		seeds = append(seeds, s.Seed)
	}
	return seeds
}

func TestAGateGoesOnWhereTheLastOneStopped(t *testing.T) {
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
	// A budget that is too short runs one round: every group of faults once.
	third, _ := runGate(t, exitOK, "--budget", "1ns")
	if third.Next <= second.Next || third.Seeds != int(third.Next-1) {
		t.Errorf("the third left %+v", third)
	}
}

func TestAGateDoesNotTurnGreenByMovingOn(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	broken := []string{"--subject", "natslock", "--duration", "2m", "--workers", "1"}
	first, _ := runGate(t, exitViolation, append(broken, "--seeds", "4")...)
	if len(first.Failed) == 0 || first.Next != 5 {
		t.Fatalf("failed %v, next %d", seedsOf(first.Failed), first.Next)
	}
	// Seed 5 is one that passes.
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
			t.Errorf("seed %d has not one line that runs it again:\n%s", s.Seed, stdout)
		}
	}
}

func TestABrokenLockDoesNotFillTheState(t *testing.T) {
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

func TestWhatFailedIsForgottenOnceItPasses(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	s, _ := runGate(t, exitOK, "--seeds", "1")
	// As if an earlier version of the lock had failed with this seed.
	base := harness.Scenario{Subject: reference.Name, Backend: harness.BackendSim, Duration: harness.Duration(30e9)}.WithDefaults()
	mended, err := base.Draw(reference.Subject(), 77, 0)
	if err != nil {
		t.Fatal(err)
	}
	s.Failed = append(s.Failed, mended)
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

func TestAGateStartsAnewForAnotherLockOrOtherSettings(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	runGate(t, exitOK, "--seeds", "3")
	for _, other := range [][]string{{"--subject", "reference/sessions"}, {"--subject", "reference/sessions", "--clients", "3"}} {
		s, stdout := runGate(t, exitOK, append(other, "--seeds", "2")...)
		if s.Next != 3 || !strings.Contains(stdout, "Resetting "+gateFile) {
			t.Errorf("%v: next %d\n%s", other, s.Next, stdout)
		}
	}
}

func TestAGateRefusesByName(t *testing.T) {
	inGateFolder(t)
	good, _ := runGate(t, exitOK, "--seeds", "1")
	whole := read(t, gateFile)
	for _, c := range []struct{ name, state, want string }{
		{"cut off", whole[:len(whole)/2], "not valid JSON"},
		{"empty", "", "not valid JSON"},
		{"another schema", strings.Replace(whole, "gate/v1", "gate/v9", 1), "gate/v9"},
		{"an unknown field", strings.Replace(whole, `"seeds"`, `"sead"`, 1), "sead"},
		{"two objects", whole + whole, "after top-level value"},
		{"no next seed", strings.Replace(whole, `"next_seed": 2`, `"next_seed": 0`, 1), "next_seed 0"},
		{"half a scenario", strings.Replace(whole, `"failed": []`, `"failed": [{"seed": 9}]`, 1), "failed seed 9"},
	} {
		write(t, gateFile, c.state)
		code, stdout, stderr := locksim("gate", "--seeds", "1")
		if code != exitCannotRun || stdout != "" || !strings.Contains(stderr, gateFile) || !strings.Contains(stderr, c.want) {
			t.Errorf("%s: exit code %d\n%s%s", c.name, code, stdout, stderr)
		}
		if read(t, gateFile) != c.state {
			t.Errorf("%s: it was overwritten", c.name)
		}
	}
	for _, c := range []struct{ flag, value, want string }{
		{"--backend", "nats", "a gate runs in the simulator"}, {"--subject", "exec:true", "a gate runs in the simulator"},
		{"--seeds", "0", "at least 1"}, {"--budget", "0s", "more than 0"},
		{"--subject", "nobody", "nobody"}, {"--state", ".", "a directory"},
	} {
		if code, _, stderr := locksim("gate", c.flag, c.value); code != exitCannotRun || !strings.Contains(stderr, c.want) {
			t.Errorf("%s %s: exit code %d\n%s", c.flag, c.value, code, stderr)
		}
	}
	if good.Next != 2 {
		t.Errorf("next seed %d", good.Next)
	}
}

func TestGatesAtOnceLoseNothing(t *testing.T) {
	slow.Test(t)
	s := gateState{Schema: gateSchema, Subject: "a", Next: 50, Seeds: 49, Failed: []harness.Scenario{{Subject: "a", Seed: 3}, {Subject: "a", Seed: 7}}}
	one := gateProgress{next: 70, seeds: 20, passed: []harness.Scenario{{Subject: "a", Seed: 3}}, failed: []harness.Scenario{{Subject: "a", Seed: 7}, {Subject: "a", Seed: 61}}}
	two := gateProgress{next: 55, seeds: 5, passed: []harness.Scenario{{Subject: "a", Seed: 3}}, failed: []harness.Scenario{{Subject: "a", Seed: 7}, {Subject: "a", Seed: 52}}}
	for _, left := range []gateState{s.merge(one).merge(two), s.merge(two).merge(one)} {
		if want := []uint64{7, 52, 61}; left.Next != 70 || left.Seeds != 74 || !slices.Equal(seedsOf(left.Failed), want) {
			t.Errorf("next %d after %d seeds, failed %v, want %v", left.Next, left.Seeds, seedsOf(left.Failed), want)
		}
	}
	if seeds := seedsOf(s.Failed); !slices.Equal(seeds, []uint64{3, 7}) {
		t.Errorf("the state before was changed: %v", seeds)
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

// An interrupted gate keeps what it has done, and the next one leaves out nothing.
func TestAnInterruptedGateKeepsItsSeeds(t *testing.T) {
	inGateFolder(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	subject := reference.Subject()
	began, newLock := 0, subject.New
	subject.New = func(e subjects.Env) (subjects.Locker, error) {
		if began++; began == 60 {
			cancel()
		}
		return newLock(e)
	}
	base := harness.Scenario{Subject: subject.Name, Backend: harness.BackendSim, Duration: harness.Duration(30e9)}.WithDefaults()
	g := gate{path: gateFile, sweep: harness.Sweep{Subject: subject, Base: base, First: 1, Seeds: 1000}}
	sections, err := g.run(ctx, &output{stdout: new(bytes.Buffer), stderr: new(bytes.Buffer)})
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

// A harness that no longer sees a known race would pass any lock.
func TestAGateThatFindsNoKnownRaceSaysSo(t *testing.T) {
	slow.Test(t)
	blind := harness.Repros()[0]
	blind.Subject, blind.Sim.Subject = reference.Subject(), reference.Name
	blind.Sim.Duration = harness.Duration(1e9)
	err := findKnownRaces(t.Context(), []harness.Repro{blind})
	if err == nil || !strings.Contains(err.Error(), blind.Name) {
		t.Errorf("a lock without a race was said to have it: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := findKnownRaces(ctx, harness.Repros()); err != nil {
		t.Errorf("an interrupt is no missing race: %v", err)
	}
}

func TestAnnotationsEscapeWhatWouldEndThem(t *testing.T) {
	got := annotation("error", "a: b, 5%", "50%: one,\r\ntwo")
	if want := "::error title=a%3A b%2C 5%25::50%25: one,%0D%0Atwo"; got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}

func TestOnGitHubAGateAnnotatesAndSummarizes(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	t.Setenv("GITHUB_ACTIONS", "true")
	t.Setenv(summaryVariable, "summary.md")
	write(t, "summary.md", "of an earlier command\n")
	s, stdout := runGate(t, exitViolation, "--subject", "natslock", "--duration", "2m", "--seeds", "3")
	summary := read(t, "summary.md")
	for _, want := range []string{"of an earlier command\n", "\n## locksim gate: violation\n", "covered: ", "\n### The overlap with seed ", "─┤ grant "} {
		if !strings.Contains(summary, want) {
			t.Errorf("the summary has no %q:\n%s", want, summary)
		}
	}
	for _, f := range s.Failed {
		line := report.ReplayLine(f)
		if !strings.Contains(summary, "\n    "+line+"\n") {
			t.Errorf("the summary does not say how to run seed %d again:\n%s", f.Seed, summary)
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

// A violation is not hidden by a state that cannot be written, and an ok is none.
func TestAStateThatCannotBeWrittenIsToldByEveryOutput(t *testing.T) {
	inGateFolder(t)
	g := gate{path: "summary/of/another", sweep: harness.Sweep{Subject: reference.Subject()}}
	write(t, "summary", "a file is in the way")
	if err := g.save(); err == nil {
		t.Fatal("it was written")
	}
	var o bytes.Buffer
	out := &output{stdout: &o, stderr: &o, errs: []string{"--state: full"}, flags: outputFlags{dir: "run"}}
	out.sinks = []*sink{{flag: "--json", render: report.JSON, stdout: &o}}
	r, err := harness.Run(t.Context(), reference.Subject(), harness.Scenario{Subject: reference.Name, Backend: harness.BackendSim, Duration: harness.Duration(20e9), Seed: 1}.WithDefaults())
	if err != nil {
		t.Fatal(err)
	}
	told := exitError{}
	if err := out.finish([]report.Section{{Summary: harness.Summarize(r)}}); !errors.As(err, &told) || told.code != exitCannotRun {
		t.Errorf("finished with %v", err)
	}
	var j jsonOutcome
	_, object, _ := strings.Cut(o.String(), "\n{")
	if err := json.NewDecoder(strings.NewReader("{" + object)).Decode(&j); err != nil || j.ExitCode != exitCannotRun || len(j.Errors) != 1 {
		t.Errorf("%v: %+v", err, j)
	}
}

// grantsNothing is a lock that refuses everybody.
type grantsNothing struct{}

func (grantsNothing) Acquire(context.Context, string, subjects.Options) (subjects.Lease, error) {
	return nil, lock.ErrHeld
}

// Two clients never hold a lock that grants nothing, but that mends no failure.
func TestWhatFailedDoesNotPassByDoingNothing(t *testing.T) {
	subject := subjects.Subject{Name: "nothing", New: func(subjects.Env) (subjects.Locker, error) { return grantsNothing{}, nil }}
	s := harness.Scenario{Subject: subject.Name, Backend: harness.BackendSim, Duration: harness.Duration(20e9), Seed: 1}.WithDefaults()
	g := gate{sweep: harness.Sweep{Subject: subject, Base: s}, previous: []harness.Scenario{s}}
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
		t.Errorf("a run in which nothing happened did not pass because of %q", reason)
	}
}
