package locksim

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// seededOutcome holds the fields of a JSON result that identify the seeds.
type seededOutcome struct {
	Seed      uint64
	Seeds     int
	Repeat    string
	TraceHash string `json:"trace_hash"`
}

// runSeeded runs a command that must reach a verdict. Which one may depend on the seed.
func runSeeded(t *testing.T, command string) (j seededOutcome, stdout, stderr string) {
	t.Helper()
	code, stdout, stderr := locksim(append(strings.Fields(command), "--json", "x.json", "--junit", "x.xml")...)
	if code == exitCannotRun {
		t.Fatalf("%s: exit code %d\n%s%s", command, code, stdout, stderr)
	}
	if err := json.Unmarshal([]byte(read(t, "x.json")), &j); err != nil {
		t.Fatal(err)
	}
	return j, stdout, stderr
}

func TestRandomSeedIsReportedAndRepeated(t *testing.T) {
	for _, c := range []struct {
		command string
		seeds   int
		slow    bool
	}{
		{command: "run --duration 20s", seeds: 1},
		{command: "run --duration 20s --seeds 3 --workload hold=2s --workload try=5% --verbose", seeds: 3},
		{command: "run --duration 20s --budget 1ns", seeds: 6},
		{command: "run --backend memory --ttl 200ms --duration 1s --faults none", seeds: 1, slow: true},
		{command: "run --backend memory --ttl 200ms --duration 1s --faults none --seeds 2", seeds: 2, slow: true},
	} {
		t.Run(c.command, func(t *testing.T) {
			if c.slow {
				slow.Test(t)
			}
			t.Chdir(t.TempDir())
			first, stdout, stderr := runSeeded(t, c.command+" --seed random")
			if first.Seeds != c.seeds || !strings.HasPrefix(stderr, fmt.Sprintf("drew seed %d\n", first.Seed)) {
				t.Errorf("%+v\n%s", first, stderr)
			}
			if !strings.Contains(first.Repeat, fmt.Sprint("--seed ", first.Seed)) {
				t.Fatalf("seed %d, but the command is %q", first.Seed, first.Repeat)
			}
			for _, output := range []string{stdout, stderr, read(t, "x.xml")} {
				if !strings.Contains(output, first.Repeat) || strings.Contains(output, "random") {
					t.Errorf("want %q, and not the word random, in\n%s", first.Repeat, output)
				}
			}
			again, _, stderr := runSeeded(t, strings.TrimPrefix(first.Repeat, "locksim"))
			if first.Repeat = ""; again != first || stderr != "" {
				t.Errorf("%+v was repeated as %+v\n%s", first, again, stderr)
			}
		})
	}
}

func TestRandomSeedDiffersAndLeavesRoom(t *testing.T) {
	drawn := map[uint64]bool{}
	for range 10 {
		var s seedFlag
		if err := s.Set("random"); err != nil {
			t.Fatal(err)
		}
		if drawn[s.first] || s.first > math.MaxUint64-math.MaxInt64 || uint64(float64(s.first)) != s.first {
			t.Errorf("drew %d after %v", s.first, drawn)
		}
		drawn[s.first] = true
	}
}

func TestRandomSeedCommandHidesPasswords(t *testing.T) {
	cmd := sweepStartCommand()
	if err := cmd.ParseFlags([]string{"--server", "nats://ann:hunter22@host", "--subject", "a;b"}); err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	(&seedFlag{drawn: true}).announce(cmd, &output{stderr: &stderr})
	if got := stderr.String(); strings.Contains(got, "hunter22") || !strings.Contains(got, "--subject 'a;b'") {
		t.Error(got)
	}
}
