package reverts

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// breakages are bugs where features meet, which a campaign of reference/combined must find. Files are
// relative to lock/, and the replacement is as in edits.
var breakages = []struct{ name, faults, property, file, old, replacement string }{
	{"observations-forgotten", "all", verdict.Progress,
		"core_table.go", `before.revision == now.revision`, `$0 && !UNDONE`},
	{"canceled-context-frees-nothing", "all", verdict.APIContract,
		"client.go", `if ctx.Err() == nil {`, `if ctx.Err() == nil || UNDONE {`},
	{"election-frees-at-once", "all", verdict.APIContract,
		"election/run.go", `!e.cfg.ReleaseOnCancel`, `$0 && !UNDONE`},
	{"close-frees-under-do", "all", verdict.APIContract,
		"release.go", `if l.o.scoped`, `$0 && !UNDONE`},
	{"close-leaves-waiter", "all", verdict.APIContract,
		"pending.go", `last != nil || h.doubts > 0`, `($0) && !(UNDONE && a.c.onClose.isStopped())`},
	{"deleted-record-unnoticed", "remove-record", oracle.Recovery,
		"core.go", `if !v.names(h.holder.ID) {`, unnoticed},
	{"lost-write-unnoticed", "lost-write", oracle.Recovery,
		"core.go", `if !v.names(h.holder.ID) {`, unnoticed},
	{"renew-after-release", "all", verdict.APIContract,
		"lease.go", `err = ended`, `$0; if UNDONE && ended == ErrReleased && ctx.Err() == nil { err = nil }`},
}

// unnoticed extends a lease that the record no longer names.
const unnoticed = `if UNDONE && !v.names(h.holder.ID) { own := *first; own.sentAt = h.t.rt.Now(); h.confirm(&own); return nil, errUnchanged }; $0`

// maxCombinedSeeds is how soon each breakage must be found.
const maxCombinedSeeds = 1000

// withBreakages returns the files that the breakages change, by their path within lockDir.
func withBreakages(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, b := range breakages {
		if files[b.file] == "" {
			files[b.file] = read(t, filepath.Join(lockDir, b.file))
		}
		if n := strings.Count(files[b.file], b.old); n != 1 {
			t.Fatalf("%s: %s has %q %d times, want once; adapt the edit to the code", b.name, b.file, b.old, n)
		}
		edit := strings.NewReplacer("$0", b.old, "UNDONE", fmt.Sprintf("undone(%q)", b.name)).Replace(b.replacement)
		files[b.file] = strings.Replace(files[b.file], b.old, edit, 1)
		dir := path.Dir(b.file)
		files[path.Join(dir, "undone.go")] = fmt.Sprintf(undoneSource, path.Base(path.Join(lockDir, dir)))
	}
	return files
}

func TestBreakagesMatchCode(t *testing.T) { withBreakages(t) }

// TestCombinedFindsBreakages builds this package with the broken lock, and runs itself in that
// binary once for each breakage.
func TestCombinedFindsBreakages(t *testing.T) {
	slow.Test(t)
	undone, binary := os.Getenv("UNDONE"), filepath.Join(t.TempDir(), "test.exe")
	if undone == "" {
		build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-overlay", writeOverlay(t, withBreakages(t)), "-o", binary, ".")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build: %v\n%s", err, out)
		}
	}
	for _, b := range breakages {
		if undone == b.name {
			fmt.Println(firstViolation(t, b.faults, b.property))
		} else if undone == "" {
			cmd := exec.CommandContext(t.Context(), binary, "-test.run=^"+t.Name()+"$")
			cmd.Env = append(os.Environ(), "UNDONE="+b.name)
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Errorf("%s: %v\n%s", b.name, err, out)
			}
			t.Logf("%s: %s", b.name, strings.TrimSuffix(string(out), "\nPASS\n"))
		}
	}
}

// firstViolation runs seeds of reference/combined until a run violates the property, and describes that.
func firstViolation(t *testing.T, faults, property string) string {
	kinds, err := sim.ParseEffects(faults)
	if err != nil {
		t.Fatal(err)
	}
	subject := reference.Combined()
	base := scenario.Scenario{Subject: subject.Name, Kinds: kinds}.WithDefaults()
	var runner random.Runner
	for seed := uint64(1); seed <= maxCombinedSeeds; seed++ {
		s, err := base.Draw(subject, seed, 0)
		if err != nil {
			t.Fatal(err)
		}
		r, err := runner.Run(t.Context(), subject, s)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if p, _ := r.Verdict.Property(property); p.Verdict == verdict.Violation {
			return fmt.Sprintf("seed %d violates %s: %s", seed, property, p.Detail)
		}
	}
	t.Fatalf("no violation of %s in %d seeds", property, maxCombinedSeeds)
	return ""
}
