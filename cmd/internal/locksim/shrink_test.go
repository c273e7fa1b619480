package locksim

import (
	"context"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A cue is a buffer that calls then after each write that contains text.
type cue struct {
	syncBuffer
	text string
	then func()
}

func (c *cue) Write(b []byte) (int, error) {
	n, err := c.syncBuffer.Write(b)
	if strings.Contains(string(b), c.text) {
		c.then()
	}
	return n, err
}

// wantFailingRun checks that dir is the folder of a run with a violation, and with the requests that led to it.
func wantFailingRun(t *testing.T, dir string) {
	t.Helper()
	if r, err := report.ReadFolder(dir); err != nil || r.Verdict.Verdict != verdict.Violation {
		t.Errorf("%s has no failing run: %v", dir, err)
	} else if read(t, dir+"/"+report.RequestsFile) == "" {
		t.Errorf("%s has no requests", dir)
	}
}

// The user presses Ctrl-C as soon as the command says that it is shrinking.
func TestFailureIsShownBeforeShrinking(t *testing.T) {
	t.Chdir(t.TempDir())
	findingsOf(t, "locksim run --subject natslock --seed 1 --out recorded")
	for out, args := range map[string]string{
		"run":    "run --subject natslock --seeds 2",
		"replay": "replay --shrink recorded",
	} {
		t.Run(out, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			stderr := &cue{text: "shrinking for at most "}
			stderr.then = func() {
				defer interrupt()
				shown := regexp.MustCompile(`(?s)mutual-exclusion.*locksim replay (\S+)`).FindStringSubmatch(stderr.String())
				if shown == nil {
					t.Fatalf("no failure was shown:\n%s", stderr)
				}
				wantFailingRun(t, shown[1])
			}
			root := rootCommand()
			root.SetArgs(append(strings.Fields(args), "--out", out))
			root.SetOut(io.Discard)
			root.SetErr(stderr)
			cli.Prepare(root)
			if err := root.ExecuteContext(ctx); !errors.Is(err, cli.ExitError(exitViolation)) {
				t.Errorf("the command ended with %v, want the exit code of a violation", err)
			}
			if !strings.Contains(stderr.String(), "shrinking was interrupted") {
				t.Errorf("standard error:\n%s", stderr)
			}
			wantFailingRun(t, out)
		})
	}
}
