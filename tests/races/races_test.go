package races

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/locktest"
	_ "github.com/lockproof/lockproof/testbed"
)

// bugVariable gives the lock of TestRace a bug.
const bugVariable = "LOCKPROOF_RACES_BUG"

// TestMain makes the test binary an adapter if its arguments are "adapter" and a bug.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "adapter" {
		lockproof.RunMany(func() lockproof.Adapter[*lease] { return adapterOf(bug(os.Args[2])) })
		return
	}
	slow.Overlap()
	m.Run()
}

var races = []struct {
	name, file string
	adapter    bool
	// bug makes the race fail, with these words in the output.
	bug   bug
	wants []string
}{
	{"late-renewal", "testdata/late-renewal.race", false, adoptsRecord, []string{"VIOLATION", "KV.Delete"}},
	{"late-renewal-adapter", "testdata/late-renewal.race", true, adoptsRecord, []string{"VIOLATION", "KV.Delete"}},
	{"release-during-renewal", "testdata/release-during-renewal.race", false, abandonsRenewal, []string{"VIOLATION", "KV.Get"}},
}

func executable(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRace(t *testing.T) {
	t.Parallel()
	b := noBug
	if name := os.Getenv(bugVariable); name != "" {
		b = bug(name)
	}
	for _, race := range races {
		t.Run(race.name, func(t *testing.T) {
			t.Parallel()
			if race.adapter {
				locktest.ReplayProgram(t, []string{executable(t), "adapter", string(b)}, race.file, locktest.On("nats"))
			} else {
				locktest.Replay(t, specOf(b), race.file, locktest.On("nats"))
			}
		})
	}
}

func TestBugFailsItsRace(t *testing.T) {
	t.Parallel()
	for _, race := range races {
		t.Run(race.name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), executable(t), "-test.run=^TestRace$/^"+race.name+"$")
			cmd.Env = append(os.Environ(), bugVariable+"="+string(race.bug))
			out, _ := cmd.CombinedOutput()
			for _, want := range append(race.wants, "--- FAIL: TestRace/"+race.name) {
				if !strings.Contains(string(out), want) {
					t.Fatalf("%q is missing:\n%s", want, out)
				}
			}
		})
	}
}
