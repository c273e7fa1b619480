package lookup

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestUnmatchedIsToldOnce(t *testing.T) {
	var stderr strings.Builder
	var f ApplicationFlags
	cmd := &cobra.Command{Use: "locksim"}
	cmd.SetErr(&stderr)
	if err := f.Args(cmd, nil); err != nil {
		t.Fatal(err)
	}
	f.Unmatched("--task", nil)
	f.Unmatched("--task", []string{"from another run"})
	f.Unmatched("--done", []string{"\x1b[2J", strings.Repeat("long ", 20)})
	want := `locksim: No line or request has matched --task yet; still waiting. The program
has printed no line.
locksim: No line or request has matched --done yet; still waiting. The program
last printed:
  ` + "\uFFFD[2J\n  " + strings.Repeat("long ", 15) + "lo…\n"
	if stderr.String() != want {
		t.Errorf("got:\n%swant:\n%s", &stderr, want)
	}
}
