//go:build amd64 || arm64

package faketime

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
	"github.com/lockproof/lockproof/internal/slow"
)

// programs are what the test binary does with one of these arguments.
var programs = map[string]func(){
	// Like the programs in testdata, for each line of input it prints: wall clock, monotonic clock, shortest wait.
	"clocks": func() {
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
			began := time.Now()
			time.Sleep(50 * time.Millisecond)
			fmt.Println(began.UnixNano(), monotonic(), int64(time.Since(began)))
		}
	},
	"available": func() { fmt.Println(errors.Is(Available(), errors.ErrUnsupported), Available()) },
}

func TestMain(m *testing.M) {
	if program := programs[os.Args[len(os.Args)-1]]; program != nil {
		program()
		unix.Exit(0)
	}
	os.Exit(m.Run())
}

func monotonic() int64 {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	return ts.Nano()
}

// testClock returns a new clock. It skips the test only if the host allows no tracing at all.
func testClock(t *testing.T) *Clock {
	t.Helper()
	if err := trace.Available(); err != nil {
		t.Skip(err)
	}
	c, err := New()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// need skips the test unless a program is installed.
func need(t *testing.T, program string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(err)
	}
}

// compile compiles a C file in testdata, and returns the program.
func compile(t *testing.T, file string, flags ...string) string {
	t.Helper()
	need(t, "cc")
	program := filepath.Join(t.TempDir(), strings.TrimSuffix(file, ".c"))
	if out, err := exec.Command("cc", append(flags, "-pthread", "-o", program, filepath.Join("testdata", file))...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// start starts a program that answers each line of input with a line, and returns a function that gets
// an answer.
func start(t *testing.T, c *Clock, command ...string) (ask func() string) {
	t.Helper()
	need(t, command[0])
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, inErr := cmd.StdinPipe()
	out, stdout, outErr := os.Pipe()
	cmd.Stdout = stdout
	ended := make(chan error, 1)
	if err := errors.Join(inErr, outErr, c.Start(cmd, func(err error) { ended <- err }), stdout.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		t.Log(<-ended)
		_ = out.Close()
	})
	lines := bufio.NewReader(out)
	return func() string {
		t.Helper()
		_, _ = fmt.Fprintln(in)
		_ = out.SetReadDeadline(time.Now().Add(2 * time.Minute)) // a wait that took the offset lasts for days
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		return line
	}
}

// wantOnlyWallClockMoves tests a program that behaves like testdata/clocks.c.
func wantOnlyWallClockMoves(t *testing.T, command ...string) {
	t.Helper()
	const shortestWait = 45 * time.Millisecond // the programs wait for 50 ms, on clocks of 1 ms
	c := testClock(t)
	ask := start(t, c, command...)
	for _, offset := range []time.Duration{0, TrialOffset, -TrialOffset - 250*time.Millisecond, 0} {
		if err := c.Set(offset); err != nil {
			t.Fatal(err)
		}
		from := time.Now()
		first := monotonic()
		var wall, reading int64
		var waited time.Duration
		if _, err := fmt.Sscan(ask(), &wall, &reading, &waited); err != nil {
			t.Fatal(err)
		}
		if !Shows(time.Unix(0, wall), offset, from, time.Now()) {
			t.Errorf("offset %s: the wall clock is off by %s", offset, time.Unix(0, wall).Sub(from))
		}
		if reading < first || reading > monotonic() {
			t.Errorf("offset %s: the monotonic clock is off by %s", offset, time.Duration(reading-first))
		}
		if waited < shortestWait {
			t.Errorf("offset %s: a wait ended after %s", offset, waited)
		}
	}
}

func TestSetMovesOnlyWallClock(t *testing.T) {
	for name, command := range map[string]func(*testing.T) []string{
		"Go": func(*testing.T) []string { return []string{os.Args[0], "clocks"} },
		"Go, as a grandchild without an environment": func(*testing.T) []string {
			return []string{"sh", "-c", `env -i "$0" clocks | cat`, os.Args[0]}
		},
		"C": func(t *testing.T) []string { return []string{compile(t, "clocks.c")} },
		"C, linked statically": func(t *testing.T) []string {
			slow.Test(t)
			return []string{compile(t, "clocks.c", "-static")}
		},
		"Python": func(t *testing.T) []string { slow.Test(t); return []string{"python3", "testdata/clocks.py"} },
		"Node":   func(t *testing.T) []string { slow.Test(t); return []string{"node", "testdata/clocks.js"} },
		"Java": func(t *testing.T) []string {
			slow.Test(t)
			need(t, "javac")
			return []string{"java", "testdata/Clocks.java"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantOnlyWallClockMoves(t, command(t)...)
		})
	}
}

// The subshell loads no program, so it has only the copy of its parent's vDSO.
func TestForkedProcessFollowsClock(t *testing.T) {
	c := testClock(t)
	ask := start(t, c, "bash", "-c", `(while read -r; do printf '%(%s)T\n' -1; done); true`)
	for _, offset := range []time.Duration{0, TrialOffset} {
		from := time.Now().Add(-2 * time.Second) // for a coarse clock of whole seconds
		var seconds int64
		setErr := c.Set(offset)
		if _, err := fmt.Sscan(ask(), &seconds); errors.Join(setErr, err) != nil || !Shows(time.Unix(seconds, 0), offset, from, time.Now()) {
			t.Errorf("offset %s: the time is %s; %v", offset, time.Unix(seconds, 0), errors.Join(setErr, err))
		}
	}
}

func TestRefusalIsUnsupported(t *testing.T) {
	// A process that is traced cannot trace.
	ask := start(t, testClock(t), os.Args[0], "available")
	if got := ask(); !strings.HasPrefix(got, "true this kernel or container does not allow tracing") {
		t.Errorf("got %q", got)
	}
}

func TestErrNamesProgramThatRunsAnotherElsewhere(t *testing.T) {
	docker := filepath.Join(t.TempDir(), "docker")
	if err := os.Symlink("/bin/sh", docker); err != nil {
		t.Fatal(err)
	}
	c := testClock(t)
	start(t, c, docker, "-c", "while read -r _; do echo; done")()
	if err := c.Err(); !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "the clock of docker") {
		t.Errorf("got %v", err)
	}
}
