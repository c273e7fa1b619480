package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
)

// started lists the processes that p has started and that still run, by what they were started as.
// They have its environment, with a temporary folder that no other process has.
func (p *process) started(t *testing.T) (commands []string) {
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

// wantNoneStarted waits until all of them have ended.
func (p *process) wantNoneStarted(t *testing.T) {
	t.Helper()
	var left []string
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); pollPause() {
		if left = p.started(t); len(left) == 0 {
			return
		}
	}
	t.Errorf("still running: %q", left)
}

func TestNoClientOutlivesTheCommand(t *testing.T) {
	slow.Test(t)
	for name, signal := range map[string]syscall.Signal{"an interrupt": syscall.SIGINT, "kill -9": syscall.SIGKILL} {
		t.Run(name, func(t *testing.T) {
			p := start(t, "run", "--backend", "nats", "--processes", "--faults", "pause", "--duration", "1h", "--clients", "3")
			p.ready(t)
			if clients := p.started(t); len(clients) < 4 { // and the command itself
				t.Errorf("only %q run", clients)
			}
			p.send(t, signal)
			if code := p.code(t); signal == syscall.SIGINT && code != exitUnknown {
				t.Errorf("exit code %d\n%s", code, &p.stderr)
			}
			p.wantNoneStarted(t)
			if signal == syscall.SIGINT {
				p.wantNothingLeft(t)
			}
		})
	}
}

func TestClientsInProcessesMeetEveryFault(t *testing.T) {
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
