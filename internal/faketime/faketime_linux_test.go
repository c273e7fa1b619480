package faketime

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// echoVariable makes the test binary copy its input to its output.
const echoVariable = "LOCKPROOF_TEST_ECHO"

func TestMain(m *testing.M) {
	if os.Getenv(echoVariable) != "" {
		_, _ = io.Copy(os.Stdout, os.Stdin)
		return
	}
	os.Exit(m.Run())
}

// testClock returns a clock with libfaketime. It skips the test only if none is installed.
func testClock(t *testing.T) *Clock {
	t.Helper()
	if _, err := Library(); err != nil && strings.HasPrefix(err.Error(), "install") {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	c, err := New()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// start starts a program that answers each line of input with a line, and returns a function that gets
// an answer.
func start(t *testing.T, c *Clock, command ...string) (pid int, ask func() string) {
	t.Helper()
	if _, err := exec.LookPath(command[0]); err != nil {
		t.Skip(err)
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env, cmd.Stderr = append(os.Environ(), c.Env()...), t.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_, _ = in.Close(), cmd.Wait()
	})
	lines := bufio.NewReader(out)
	return cmd.Process.Pid, func() string {
		t.Helper()
		_, _ = fmt.Fprintln(in)
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		return line
	}
}

// Only the wall clock moves. A wait that took the offset would end at once, or after days.
func TestSetMovesOnlyWallClock(t *testing.T) {
	slow.Test(t)
	const shortestWait = 45 * time.Millisecond // the programs wait for 50 ms, on clocks of 1 ms
	for interpreter, file := range map[string]string{"python3": "clocks.py", "node": "clocks.js", "java": "Clocks.java"} {
		t.Run(interpreter, func(t *testing.T) {
			c := testClock(t)
			if interpreter == "java" {
				if _, err := exec.LookPath("javac"); err != nil {
					t.Skip(err)
				}
			}
			pid, ask := start(t, c, interpreter, filepath.Join("testdata", file))
			for _, offset := range []time.Duration{0, TrialOffset, -TrialOffset - 250*time.Millisecond, 0} {
				if err := c.Set(offset); err != nil {
					t.Fatal(err)
				}
				from := time.Now()
				first, _ := protocol.Monotonic()
				var wall int64
				var monotonic, waited time.Duration
				if _, err := fmt.Sscan(ask(), &wall, &monotonic, &waited); err != nil {
					t.Fatal(err)
				}
				last, _ := protocol.Monotonic()
				if !Shows(time.Unix(0, wall), offset, from, time.Now()) {
					t.Errorf("offset %s: the wall clock is off by %s", offset, time.Unix(0, wall).Sub(from))
				}
				if monotonic < first || monotonic > last {
					t.Errorf("offset %s: the monotonic clock is off by %s", offset, monotonic-first)
				}
				if waited < shortestWait {
					t.Errorf("offset %s: a wait ended after %s", offset, waited)
				}
			}
			if err := c.Reaches(pid); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestReaches(t *testing.T) {
	t.Setenv("SELF", os.Args[0])
	goProgram := echoVariable + `=1 "$SELF"`
	for _, test := range []struct{ name, script, want string }{
		{"dynamic", "exec cat", ""},
		{"wrapped", "cat; true", ""},
		{"Go", echoVariable + `=1 exec "$SELF"`, "locksim init --build"},
		{"wrapped Go", goProgram + "; true", "locksim init --build"},
		{"Go in a pipeline", goProgram + " | cat", "locksim init --build"},
		{"without the library", "env -u LD_PRELOAD cat; true", "cat does not load libfaketime"},
		{"in another group", "env -u LD_PRELOAD setsid cat; true", "cat does not load libfaketime"},
		{"without the settings", "env -u FAKETIME_TIMESTAMP_FILE cat; true", "cat lacks the settings"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := testClock(t)
			pid, ask := start(t, c, "sh", "-c", test.script)
			ask()
			err := c.Reaches(pid)
			if test.want == "" && err != nil || test.want != "" && (!errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), test.want)) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}

func TestReachesNeedsRunningProcess(t *testing.T) {
	cmd := exec.Command("true")
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	if err := testClock(t).Reaches(cmd.Process.Pid); err == nil {
		t.Error("a process that has exited was verified")
	}
}

// Programs are killed, and so could not remove shared memory.
func TestLibraryCreatesNoSharedMemory(t *testing.T) {
	pid, ask := start(t, testClock(t), "cat")
	ask()
	mapped, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/maps")
	if err != nil || strings.Contains(string(mapped), "/dev/shm/faketime") {
		t.Errorf("%v\n%s", err, mapped)
	}
}

func TestFindLibraryRejectsOtherLibraries(t *testing.T) {
	libraries, _ := filepath.Glob("/usr/lib/*/libm.so.6")
	for _, path := range append(libraries, "faketime.go", "missing.so") {
		t.Setenv(libraryVariable, path)
		if _, err := findLibrary(); !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), path+" does not work") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestGoOverlayKnowsThisGo(t *testing.T) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Skip(err)
	}
	if files, err := goOverlay(strings.TrimSpace(string(root))); files == nil {
		t.Errorf("time.Now cannot be patched: %v", err)
	}
}
