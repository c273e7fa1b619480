package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
)

// wantLog runs cmd as "tool do" on a fake clock, and compares its standard error.
func wantLog(t *testing.T, cmd *cobra.Command, wantStdout, want string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		root := &cobra.Command{Use: "tool"}
		cmd.Use = "do"
		root.AddCommand(cmd)
		var stdout, stderr strings.Builder
		code := runContext(t.Context(), root, []string{"do"}, &stdout, &stderr)
		time.Sleep(time.Hour) // nothing may follow the end
		if code != 0 || stdout.String() != wantStdout || stderr.String() != want {
			t.Errorf("exit code %d, standard output %q, standard error:\n%swant:\n%s", code, &stdout, &stderr, want)
		}
	})
}

func sleeps(d time.Duration) func(*cobra.Command, []string) {
	return func(*cobra.Command, []string) { time.Sleep(d) }
}

func TestNoCommandIsSilent(t *testing.T) {
	wantLog(t, &cobra.Command{Run: sleeps(100 * time.Second)}, "", `running: tool do (2s)
running: tool do (6s)
running: tool do (14s)
running: tool do (30s)
running: tool do (1m0s)
running: tool do (1m30s)
`)
}

func TestShortAndHiddenCommandsAreSilent(t *testing.T) {
	wantLog(t, &cobra.Command{Run: sleeps(time.Second)}, "", "")
	wantLog(t, &cobra.Command{Run: sleeps(time.Minute), Hidden: true}, "", "")
}

func TestStagesNest(t *testing.T) {
	wantLog(t, &cobra.Command{Run: func(cmd *cobra.Command, _ []string) {
		time.Sleep(time.Second)
		stage := StatusOf(cmd.Context()).Begin("testing", Progress{What: "redis://:hunter22@db\n" + strings.Repeat("x", 80)})
		time.Sleep(3 * time.Second)
		stage.End()
		time.Sleep(3 * time.Second)
	}}, "", "testing: redis://:xxxxx@db; "+strings.Repeat("x", 45)+"… (2s)\nrunning: tool do (6s)\n")
}

func TestProgressBreaksNoLine(t *testing.T) {
	wantLog(t, &cobra.Command{Run: func(cmd *cobra.Command, _ []string) {
		fmt.Fprint(cmd.OutOrStdout(), "{")
		time.Sleep(3 * time.Second)
		fmt.Fprintln(cmd.OutOrStdout(), "}")
		time.Sleep(4 * time.Second)
	}}, "{}\n", "running: tool do (6s)\n")
}

func TestProgressBreaksNoReport(t *testing.T) {
	wantLog(t, &cobra.Command{Run: func(cmd *cobra.Command, _ []string) {
		for range 4 {
			cmd.PrintErrln("row")
			time.Sleep(700 * time.Millisecond)
		}
	}}, "", "row\nrow\nrow\nrow\n")
}

func TestTerminalLineIsErased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var screen strings.Builder
		s := &Status{stderr: &screen, terminal: os.Stdin}
		s.Follow(func() Reading { return Reading{Stage: "a", Detail: "b"} })
		time.Sleep(redrawGap * 3 / 2)
		fmt.Fprintln(s.Stderr(), "message")
		time.Sleep(redrawGap)
		s.Stop()
		if got, want := strings.ReplaceAll(screen.String(), eraseLine, "<"), "<a: b<message\n<a: b<"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestBarLeavesRoomForTheWords(t *testing.T) {
	r := Reading{Done: 1, Total: 2, Stage: "probing", Detail: "1 of 2 in 5s"}
	for width, want := range map[int]string{
		80: "probing [==========          ] 1 of 2 in 5s",
		29: "probing [===   ] 1 of 2 in 5s",
		24: "probing: 1 of 2 in 5s",
		16: "probing: 1 of 2…",
	} {
		if got := r.bar(width); got != want {
			t.Errorf("in %d columns: got %q, want %q", width, got, want)
		}
	}
}

// Each case has an update every ten seconds, and is read five seconds after the last.
func TestTimeLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := func(seconds time.Duration) time.Time { return time.Now().Add(seconds * time.Second) }
		check := func(name, want string, updates ...Progress) {
			stage := (&Status{stderr: io.Discard, stopped: true}).Begin("", updates[0])
			for _, p := range updates[1:] {
				time.Sleep(10 * time.Second)
				stage.Update(p)
			}
			time.Sleep(5 * time.Second)
			if _, got, _ := strings.Cut(stage.read().Detail, ")"); got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
		of5 := func(done int) Progress { return Progress{Done: done, Total: 5} }
		check("nothing known", "", Progress{})
		check("a length", ", about 25s left", Progress{End: in(30)})
		check("overdue", "", Progress{End: in(3)})
		check("no pace yet", "", of5(0), of5(0))
		check("a pace", ", about 35s left", of5(0), of5(1))
		check("no news", ", about 25s left", of5(0), of5(1), of5(1))
		check("out of order", ", about 15s left", of5(0), of5(0), of5(2), of5(1))
		check("resumed", ", about 5s left", of5(3), of5(4))
		check("started over", "", of5(0), of5(4), of5(0))
		check("more to come", ", at least 35s left", of5(0), Progress{Done: 1, Total: 5, More: true})
		check("a deadline", ", at most 55s left", Progress{Deadline: in(60)})
		check("a near deadline", ", at most 15s left", of5(0), Progress{Done: 1, Total: 5, Deadline: in(30)})
	})
}
