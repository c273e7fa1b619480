package formats

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func readRun(t *testing.T, dir string) *executor.Result {
	t.Helper()
	r, err := report.ReadFolder(filepath.Join("testdata", dir))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// violated returns the number of violations of each property that fails the verdict. Which of them the
// checker cites is its own choice.
func violated(v verdict.Verdict) map[string]int {
	counts := map[string]int{}
	for _, p := range v.Properties {
		if p.Verdict == verdict.Violation && !p.Informational {
			counts[p.Name] = p.Count
		}
	}
	return counts
}

// The unfair runs break only a guarantee that their header declares, so they pass if it is lost.
func TestHistoryKeepsItsVerdict(t *testing.T) {
	for dir, property := range map[string]string{
		"912f6263/unfair": "fairness",
		"eb18968a/unfair": "fairness",
		"eb18968a/random": verdict.MutualExclusion,
		"eb18968a/probe":  verdict.MutualExclusion,
	} {
		t.Run(dir, func(t *testing.T) {
			r := readRun(t, dir)
			v := linearizability.Check(t.Context(), r.Params, r.History)
			if v.Verdict != verdict.Violation || violated(v)[property] == 0 {
				t.Errorf("the verdict is %s, with %v; want a violation of %s", v.Verdict, violated(v), property)
			}
			wantEqual(t, "the recorded verdict", r.Verdict.Verdict, verdict.Violation)
			wantEqual(t, "the violations", violated(v), violated(r.Verdict))
		})
	}
}

func TestRunFolderOpensWhole(t *testing.T) {
	for dir, moved := range map[string][]string{
		"912f6263/unfair": {"promises"}, // see TestPromisesOfTheReferenceLockAreMoved
		"eb18968a/unfair": nil,
		"eb18968a/random": nil,
		"eb18968a/probe":  nil,
		"26dc4759/job":    {"lockproof_version"}, // that of the writer
	} {
		t.Run(dir, func(t *testing.T) {
			again := filepath.Join(t.TempDir(), "run")
			if f, err := report.WriteFolder(again, report.Section{Result: readRun(t, dir)}); err != nil || f.Missing != nil {
				t.Fatal(err, f.Missing)
			}
			files, err := os.ReadDir(filepath.Join("testdata", dir))
			if err != nil {
				t.Fatal(err)
			}
			for _, file := range files {
				if file.Name() == report.SummaryFile { // nothing reads it; see TestResult
					continue
				}
				b, err := os.ReadFile(filepath.Join(again, file.Name()))
				if err != nil {
					t.Fatal(err)
				}
				wantKept(t, stored(t, dir, file.Name()), b, moved...)
			}
		})
	}
}

func TestPromisesOfTheReferenceLockAreMoved(t *testing.T) {
	var b bytes.Buffer
	r := readRun(t, "912f6263/unfair")
	if err := history.Write(&b, r.Params, r.History); err != nil {
		t.Fatal(err)
	}
	section := func(file []byte, name string) map[string]any {
		return parse(t, file)[0].(map[string]any)[name].(map[string]any)
	}
	promises, oracle := section(b.Bytes(), "promises"), section(b.Bytes(), "oracle")
	for key, was := range section(stored(t, "912f6263/unfair", report.HistoryFile), "promises") {
		if promises[key] != was && oracle[key] != was {
			t.Errorf("%s was %v, and is %v under promises and %v under oracle", key, was, promises[key], oracle[key])
		}
	}
}

func TestRandomRun(t *testing.T) {
	r := readRun(t, "eb18968a/random")
	s := r.Scenario
	wantEqual(t, "subject", s.Subject+" on "+s.Backend+", "+s.Label(), "natslock on sim, seed 1 (shrunk)")
	wantEqual(t, "ttl of c1", s.Leases[1].TTL.D(), 8668*time.Millisecond)
	wantEqual(t, "end of the faults", s.HealAt(), r.Params.HealAt)
	wantEqual(t, "end of the run", s.Length(), r.Params.End)
	wantEqual(t, "faults", len(s.Plan), 1)
	wantEqual(t, "fault", s.Plan[0].Effect, fault.Partition)
	wantEqual(t, "version", r.RecordedBy, "")
}

func TestProbe(t *testing.T) {
	r := readRun(t, "eb18968a/probe")
	wantEqual(t, "probe", r.Scenario.Probe.Name(), "acquire/2/delay-request")
	wantEqual(t, "trace hash", r.TraceHash, 0x2a8de11c825bfa2a)
	wantEqual(t, "contract", r.Params.Contract, history.Contract{Lease: history.Renewed, SharedByThreads: true})
	wantEqual(t, "time at which the late write took effect", r.Requests[1].TookEffect(), 7793083*time.Nanosecond)
	checked := linearizability.Check(t.Context(), r.Params, r.History)
	for _, v := range []verdict.Verdict{r.Verdict, checked} {
		wantEqual(t, "symptom", v.Symptoms[0].Kind, verdict.TwoHolders)
	}
	p, _ := checked.Property(verdict.MutualExclusion)
	wantEqual(t, "overlap", time.Duration(p.Size), 2857231*time.Nanosecond)
}

// A job was recorded as a leader, and is checked as one of tasks.
func TestJobKeepsItsViolation(t *testing.T) {
	r := readRun(t, "26dc4759/job")
	wantEqual(t, "kind", r.Params.Kind, history.KindLeader)
	for _, v := range []verdict.Verdict{r.Verdict, linearizability.Check(t.Context(), r.Params, r.History)} {
		wantEqual(t, "verdict", v.Verdict, verdict.Violation)
		wantEqual(t, "symptom", v.Symptoms[0].Kind, verdict.RanTwice)
		wantEqual(t, "time", v.Symptoms[0].At, r.Verdict.Symptoms[0].At)
	}
}

// Only users' scripts read a result. So the result of the same run must still have each field, with the same value.
func TestResult(t *testing.T) {
	var b bytes.Buffer
	if err := report.JSON(&b, nil, report.Section{Summary: search.Summarize(readRun(t, "eb18968a/random"))}); err != nil {
		t.Fatal(err)
	}
	// These are sentences for people, or commands with the name of the folder.
	text := []string{"message", "title", "story", "promised", "warnings", "replay", "replays"}
	wantKept(t, stored(t, "eb18968a/random", report.SummaryFile), b.Bytes(), text...)
}
