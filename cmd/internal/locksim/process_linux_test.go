package locksim

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/internal/slow"
)

func TestSignalTwiceKills(t *testing.T) {
	slow.Test(t)
	// A command that is blocked in a write does not react to the first signal.
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	defer write.Close()
	if _, err := unix.FcntlInt(write.Fd(), unix.F_SETPIPE_SZ, os.Getpagesize()); err != nil {
		t.Fatal(err)
	}
	p := prepare(t, "completion", "bash")
	p.cmd.Stdout = write
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = write.Close()
	if _, err := read.Read(make([]byte, 1)); err != nil { // it handles signals by the time that it writes
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { // returns when the process exits
		defer close(ended)
		_ = p.cmd.Wait()
	}()
	for n := 0; ; n++ {
		select {
		case <-ended:
			if n < 2 {
				t.Errorf("exited after %d signals", n)
			}
			if status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || !status.Signaled() {
				t.Errorf("it was not killed: %s", p.cmd.ProcessState)
			}
			return
		default:
		}
		if n == 50 {
			_ = p.cmd.Process.Kill()
			t.Fatal("still running after 50 signals")
		}
		for range 50 { // let the handler for the previous signal run
			pollPause()
		}
		_ = p.cmd.Process.Signal(os.Interrupt)
	}
}

// terminal runs the command on a terminal of 80 columns and returns its output.
func terminal(t *testing.T, env []string, args ...string) string {
	t.Helper()
	master, slave := clitest.Terminal(t)
	defer master.Close()
	p := prepare(t, args...)
	p.cmd.Stdout, p.cmd.Stderr = slave, slave
	p.cmd.Env = append(p.cmd.Env, env...)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_ = slave.Close()
	output, err := io.ReadAll(master) // fails with EIO once the other side is closed
	if err != nil && !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	p.code(t)
	return string(output)
}

// colors matches SGR sequences, the only ones that NO_COLOR disables.
var colors = regexp.MustCompile(`\x1b\[[0-9;]*m`)

func TestTerminalColors(t *testing.T) {
	slow.Test(t)
	args := []string{"run", "--seeds", "60"}
	if got := terminal(t, []string{"TERM=xterm", "NO_COLOR="}, args...); !strings.Contains(got, "\x1b[1;32m") {
		t.Fatalf("no colors on xterm:\n%q", got)
	}
	if got := terminal(t, []string{"TERM=dumb", "NO_COLOR="}, args...); strings.Contains(got, "\x1b") || !strings.Contains(got, "mutual-exclusion") {
		t.Errorf("TERM=dumb: %q", got)
	}
	if got := terminal(t, []string{"TERM=xterm", "NO_COLOR=1"}, args...); colors.MatchString(got) || !strings.Contains(got, "mutual-exclusion") {
		t.Errorf("NO_COLOR=1: %q", got)
	}
}

func TestWriteErrorKeepsVerdict(t *testing.T) {
	t.Chdir(t.TempDir())
	good, bad := quickRun(), quickRun("--subject", "natslock", "--seed", "2", "--faults", "none", "--duration", "2m")
	vacuous := strings.Fields("run --seeds 10 --clients 2 --locks 1024 --duration 1s --faults none --workload parallel=0,abandon=0,uneven=0")
	write(t, "file", "")
	for _, c := range []struct {
		name string
		args []string
		code int
	}{
		{"ok", good, exitCannotRun}, {"violation", bad, exitViolation}, {"unknown", vacuous, exitCannotRun},
	} {
		for _, where := range []struct{ flag, other, file string }{{"--json", "--junit", "x.xml"}, {"--junit", "--json", "x.json"}} {
			code, stdout, stderr := locksim(append(c.args, where.flag, "/dev/full", where.other, where.file)...)
			if code != c.code || !strings.Contains(stderr, where.flag) || !strings.Contains(stderr, "no space left") {
				t.Errorf("%s, %s /dev/full: exit code %d, want %d: %s", c.name, where.flag, code, c.code, stderr)
			}
			if !strings.Contains(stdout, "mutual-exclusion") || !strings.Contains(stdout, "report.html") {
				t.Errorf("%s, %s /dev/full: the terminal output is incomplete:\n%s", c.name, where.flag, stdout)
			}
			if where.file == "x.json" {
				if j := outcomeJSON(t, read(t, "x.json")); j.ExitCode != code || len(j.Errors) != 1 {
					t.Errorf("%s: JSON says %+v", c.name, j)
				}
			} else if x := outcomeJUnit(t, read(t, "x.xml")); x.Errors == 0 {
				t.Errorf("%s: JUnit has no error", c.name)
			}
		}
	}
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	for _, c := range []struct {
		args []string
		code int
	}{
		{append(good, "--json", "y.json"), exitCannotRun}, {append(bad, "--json", "y.json"), exitViolation},
		{[]string{"list"}, exitCannotRun}, {[]string{"doctor"}, exitCannotRun}, {[]string{"--version"}, exitCannotRun},
		{[]string{"run", "--help"}, exitCannotRun}, {[]string{"completion", "zsh"}, exitCannotRun},
		{[]string{"check", "runs/reference-sim-1"}, exitCannotRun}, {[]string{"check", "runs/natslock-sim-2"}, exitViolation},
	} {
		var stderr strings.Builder
		code := cli.Run(rootCommand(), c.args, full, &stderr)
		if code != c.code || !strings.Contains(stderr.String(), "no space left") {
			t.Errorf("%v into /dev/full: exit code %d, want %d: %s", c.args, code, c.code, &stderr)
		}
		if _, err := os.Stat("y.json"); err == nil {
			if j := outcomeJSON(t, read(t, "y.json")); j.ExitCode != code {
				t.Errorf("%v: JSON says %+v", c.args, j)
			}
			_ = os.Remove("y.json")
		}
	}
}

// On a full disk, the verdict is still reported and the scenario is still saved.
func TestFullDiskKeepsVerdict(t *testing.T) {
	for _, c := range []struct {
		args []string
		code int
	}{
		{quickRun(), exitCannotRun},
		{quickRun("--subject", "natslock", "--seed", "2", "--faults", "none", "--duration", "2m"), exitViolation},
	} {
		p := prepare(t, append(c.args, "--out", "r")...)
		script := "trap '' XFSZ; ulimit -f 8; exec \"$0\" \"$@\"" // blocks of 512 or 1024 bytes
		p.cmd.Args = append([]string{"sh", "-c", script, p.cmd.Path}, p.cmd.Args[1:]...)
		p.cmd.Path = "/bin/sh"
		if err := p.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if code := p.code(t); code != c.code || !strings.Contains(p.stderr.String(), "report.html") || !strings.Contains(p.stdout.String(), "mutual-exclusion") {
			t.Errorf("exit code %d, want %d\n%s%s", code, c.code, &p.stdout, &p.stderr)
		}
		scenario := filepath.Join(p.work, "r", "scenario.json")
		if code, _, stderr := locksim("replay", scenario, "--out", filepath.Join(p.work, "again")); code != c.code && code != exitOK {
			t.Errorf("saved scenario: exit code %d: %s", code, stderr)
		}
	}
}

func TestConcurrentRunsShareFolder(t *testing.T) {
	slow.Test(t)
	work := t.TempDir()
	var all []*process
	for range 6 {
		p := prepare(t, "run", "--subject", "natslock", "--seed", "1")
		p.cmd.Dir = work
		all = append(all, p)
	}
	for _, p := range all {
		if err := p.cmd.Start(); err != nil {
			t.Fatal(err)
		}
	}
	var wait sync.WaitGroup
	for _, p := range all {
		wait.Go(func() { _ = p.cmd.Wait() })
	}
	wait.Wait()
	for i, p := range all {
		if code := p.cmd.ProcessState.ExitCode(); code != exitViolation {
			t.Errorf("process %d: exit code %d\n%s", i, code, &p.stderr)
		}
	}
	left, err := os.ReadDir(filepath.Join(work, "runs"))
	if err != nil || len(left) != 1 {
		t.Errorf("%v, %v; want one run folder", left, err)
	}
}

func TestLiveRunErrorIsInEveryOutput(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closedAddr := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	t.Setenv("LOCKPROOF_NATS_URL", "nats://"+closedAddr)
	code, stdout, stderr := locksim("run", "--json", "x.json", "--junit", "x.xml")
	if code != exitCannotRun || !strings.Contains(stdout, "mutual-exclusion") || !strings.Contains(stderr, "could not be run") {
		t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
	}
	j, x := outcome(t, read(t, "x.json"), read(t, "x.xml"))
	if j.ExitCode != code || j.Verdict != "unknown" || !strings.Contains(j.Message, "could not be run") || x.Errors == 0 {
		t.Errorf("JSON says %+v, JUnit has %d errors", j, x.Errors)
	}
}

// running returns the command lines of p and its descendants. They are identified by p's unique TMPDIR.
func (p *process) running(t *testing.T) (commands []string) {
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range all {
		env, err := os.ReadFile(filepath.Join(dir, "environ")) // empty for a process that has ended
		if err != nil || !bytes.Contains(env, []byte("TMPDIR="+p.temp+"\x00")) {
			continue
		}
		if command, err := os.ReadFile(filepath.Join(dir, "cmdline")); err == nil {
			commands = append(commands, strings.TrimSpace(strings.ReplaceAll(string(command), "\x00", " ")))
		}
	}
	return commands
}

// wantNoneRunning waits until p and its descendants have exited.
func (p *process) wantNoneRunning(t *testing.T) {
	t.Helper()
	var left []string
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); pollPause() {
		if left = p.running(t); len(left) == 0 {
			return
		}
	}
	t.Errorf("still running: %q", left)
}

func TestProcessesExitWithCommand(t *testing.T) {
	slow.Test(t)
	for name, signal := range map[string]syscall.Signal{"an interrupt": syscall.SIGINT, "kill -9": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			p := start(t, "run", "--backend", "nats", "--processes", "--faults", "pause", "--duration", "1h", "--clients", "3")
			p.waitForClients(t)
			if clients := p.running(t); len(clients) < 4 { // three clients and the command itself
				t.Errorf("only %q run", clients)
			}
			p.send(t, signal)
			if code := p.code(t); signal == syscall.SIGINT && code != exitUnknown {
				t.Errorf("exit code %d\n%s", code, &p.stderr)
			}
			p.wantNoneRunning(t)
			if signal == syscall.SIGINT {
				p.wantNothingLeft(t)
			}
		})
	}
}

func TestProcessesGetEveryFault(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	t.Setenv(commandVariable, "1") // the clients are this binary
	code, stdout, stderr := locksim("run", "--backend", "nats", "--processes", "--faults", "all", "--duration", "15s", "--json", "-")
	if code != exitOK {
		t.Fatalf("exit code %d\n%s%s", code, stdout, stderr)
	}
	var result struct {
		Coverage struct {
			Crashes int            `json:"crashes"`
			Faults  map[string]int `json:"faults"`
		} `json:"coverage"`
	}
	if err := json.Unmarshal([]byte(stdout), &result); err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"pause", "crash", "partition-requests", "partition-replies", "store-restart", "lose-reply"} {
		if result.Coverage.Faults[kind] == 0 {
			t.Errorf("there was no %s among %v", kind, result.Coverage.Faults)
		}
	}
	if result.Coverage.Crashes == 0 {
		t.Error("no client crashed")
	}
}
