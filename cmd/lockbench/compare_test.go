package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/bench/report"
	"github.com/lockproof/lockproof/bench/result"
)

// resultWith writes a result whose one metric, lower being better, has samples
// around value.
func resultWith(t *testing.T, value float64, changes ...func(*result.Result)) string {
	t.Helper()
	m := result.Metric{Name: "acquire", Unit: "ns", Value: value, Better: result.LowerIsBetter}
	for i := range 10 {
		m.Samples = append(m.Samples, value+float64(i))
	}
	r := result.New(result.Acquire)
	r.Cells = []result.Cell{{Name: "memory/reacquire", Metrics: []result.Metric{m}}}
	for _, change := range changes {
		change(r)
	}
	path := filepath.Join(t.TempDir(), "result.json")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := r.Write(file); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestCompareTellsARegressionFromNone(t *testing.T) {
	fast, slow := resultWith(t, 1000), resultWith(t, 1300)
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{fast, slow}, exitOK, "regressed"},
		{[]string{fast, slow, "--gate", "10%"}, exitRegression, "1 metric got worse by more than 10%"},
		{[]string{fast, slow, "--gate", "50%"}, exitOK, "regressed"},
		{[]string{slow, fast, "--gate", "10%"}, exitOK, "improved"},
		{[]string{fast, fast, "--gate", "0%"}, exitOK, "same"},
		{[]string{fast, slow, "--gate", "0"}, exitRegression, "got worse"},
	} {
		code, stdout, stderr := lockbench(append([]string{"compare"}, c.args...)...)
		if code != c.code || !strings.Contains(stdout, c.says) {
			t.Errorf("%v: exit code %d, want %d with %q\n%s%s", c.args[2:], code, c.code, c.says, stdout, stderr)
		}
	}
}

func TestCompareGateNeedsEvidence(t *testing.T) {
	for name, change := range map[string]func(*result.Result){
		"other cell":   func(r *result.Result) { r.Cells[0].Name = "nats/reacquire" },
		"other unit":   func(r *result.Result) { r.Cells[0].Metrics[0].Unit = "requests" },
		"one sample":   func(r *result.Result) { r.Cells[0].Metrics[0].Samples = []float64{9000} },
		"no direction": func(r *result.Result) { r.Cells[0].Metrics[0].Better = "" },
		"incomplete":   func(r *result.Result) { r.Incomplete = true },
	} {
		code, stdout, stderr := lockbench("compare", resultWith(t, 1000), resultWith(t, 1000, change), "--gate", "10%")
		if code != exitIncomplete || !strings.Contains(stdout, "unknown: ") {
			t.Errorf("%s: exit code %d\n%s%s", name, code, stdout, stderr)
		}
	}
}

func TestCompareRefuses(t *testing.T) {
	good := resultWith(t, 1000)
	other := filepath.Join(t.TempDir(), "other.json")
	if err := os.WriteFile(other, []byte(`{"schema":"lockproof.bench/v9"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{good}, "no file or two"},
		{[]string{good, other}, `schema "lockproof.bench/v9"`},
		{[]string{good, "missing.json"}, "missing.json"},
		{[]string{good, good, "--gate", "ten"}, "--gate"},
		{[]string{good, good, "--rounds", "3"}, "--rounds is for a measurement"},
		{[]string{"--gate", "5%"}, "--gate is for two result files"},
		{[]string{"--rounds", "0"}, "at least 1"},
	} {
		code, stdout, stderr := lockbench(append([]string{"compare"}, c.args...)...)
		if code != exitCannotRun || stdout != "" || !strings.Contains(stderr, c.says) {
			t.Errorf("%v: exit code %d, want %d with %q\n%s%s", c.args, code, exitCannotRun, c.says, stdout, stderr)
		}
	}
}

func TestComparePeersNeedsACheckout(t *testing.T) {
	t.Chdir(t.TempDir())
	if code, _, stderr := lockbench("compare"); code != exitCannotRun || !strings.Contains(stderr, "run this in a checkout") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

func TestShowMakesTheFilesOfAResult(t *testing.T) {
	dir := t.TempDir()
	code, stdout, stderr := lockbench("show", resultWith(t, 1000), "--out", dir)
	if code != exitOK || !strings.Contains(stdout, "acquire") {
		t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
	}
	for _, name := range []string{report.JSONFile, report.TextFile, report.CSVFile, report.BenchFile, report.HTMLFile} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Size() == 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
	if code, _, stderr := lockbench("show"); code != exitCannotRun || !strings.Contains(stderr, "takes one file") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
