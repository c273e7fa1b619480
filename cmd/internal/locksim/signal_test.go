//go:build unix

package locksim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
)

// process is a locksim child process with its own working and temporary directories.
type process struct {
	cmd        *exec.Cmd
	work, temp string
	stdout     bytes.Buffer
	stderr     syncBuffer
}

// waitForStderr waits until the process has written text to standard error.
func (p *process) waitForStderr(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(slow.Timeout); !strings.Contains(p.stderr.String(), text); pollPause() {
		if time.Now().After(deadline) {
			t.Fatalf("no %q on standard error:\n%s", text, &p.stderr)
		}
	}
}

func start(t *testing.T, args ...string) *process {
	t.Helper()
	p := prepare(t, args...)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return p
}

func prepare(t *testing.T, args ...string) *process {
	t.Helper()
	return prepareFor(t, slow.Timeout, args...)
}

// prepareFor is like prepare, but the process is killed after limit.
func prepareFor(t *testing.T, limit time.Duration, args ...string) *process {
	t.Helper()
	p := &process{work: t.TempDir(), temp: t.TempDir()}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	p.cmd = exec.CommandContext(ctx, os.Args[0], args...)
	p.cmd.Dir, p.cmd.Stdout, p.cmd.Stderr = p.work, &p.stdout, &p.stderr
	p.cmd.Env = append(os.Environ(), "TMPDIR="+p.temp, "LOCKPROOF_NATS_URL=", commandVariable+"=1")
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return p
}

func (p *process) send(t *testing.T, signal os.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(signal); err != nil {
		t.Fatal(err)
	}
}

// code waits for the process and returns its exit code, -1 if a signal killed it.
func (p *process) code(t *testing.T) int {
	t.Helper()
	err := p.cmd.Wait()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return p.cmd.ProcessState.ExitCode()
}

// wantNothingLeft checks that no temporary directory and no process of p's group remains.
func (p *process) wantNothingLeft(t *testing.T) {
	t.Helper()
	if left, err := filepath.Glob(filepath.Join(p.temp, "*")); err != nil || len(left) > 0 {
		t.Errorf("temporary folders are left: %v %v", left, err)
	}
	if left, err := filepath.Glob(filepath.Join(p.work, "runs", ".lockproof-*")); err != nil || len(left) > 0 {
		t.Errorf("unfinished run folders are left: %v %v", left, err)
	}
	if err := syscall.Kill(-p.cmd.Process.Pid, 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("a process of its group is left: %v", err)
	}
}

// waitForClients waits until the embedded server has the run's bucket, and a little longer
// for the clients to start.
func (p *process) waitForClients(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(slow.Timeout); time.Now().Before(deadline); {
		if found, _ := filepath.Glob(filepath.Join(p.temp, "*", "jetstream", "*", "streams", "*", "msgs", "*")); len(found) > 0 {
			for range 50 {
				pollPause()
			}
			return
		}
		pollPause()
	}
	t.Fatal("no server started")
}

// waitForSimulation waits until the process has used a second of CPU time, far more than it needs
// to start. Where there is no /proc, it waits for a few seconds.
func (p *process) waitForSimulation(t *testing.T) {
	t.Helper()
	const utime, ticksPerSecond = 11, 100 // counted from the field after the name; see proc_pid_stat(5)
	for began := time.Now(); time.Since(began) < slow.Timeout; pollPause() {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
		if err != nil {
			if time.Since(began) > 3*time.Second {
				return
			}
			continue
		}
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if ticks, _ := strconv.Atoi(fields[utime]); ticks >= ticksPerSecond {
			return
		}
	}
	t.Fatalf("no simulation ran:\n%s", &p.stderr)
}

// pollPause lets the other process run.
func pollPause() {
	timer := time.NewTimer(10 * time.Millisecond)
	<-timer.C
}

func TestSignalDuringRun(t *testing.T) {
	slow.Test(t)
	for _, c := range []struct {
		name  string
		args  []string
		codes []int
		live  bool
		says  string
	}{
		{"live run", []string{"run", "--backend", "nats", "--duration", "1h", "--json", "result.json"}, []int{exitUnknown}, true, "mutual-exclusion"},
		{"default run", []string{"run"}, []int{exitUnknown}, true, "mutual-exclusion"},
		{"race", []string{"replay", "nats-get-put"}, []int{exitViolation, exitUnknown}, true, "on the simulator"},
		{"sweep", []string{"run", "--seeds", "100000000", "--out", "found"}, []int{exitUnknown}, false, "mutual-exclusion"},
		{"failing sweep", []string{"run", "--seeds", "100000000", "--subject", "natslock"}, []int{exitViolation}, false, "VIOLATION"},
		{"long seed", []string{"run", "--seed", "1", "--duration", "720h", "--ttl", "30ms", "--faults", "none"}, []int{exitUnknown}, false, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := start(t, c.args...)
			if c.live {
				p.waitForClients(t)
			} else {
				p.waitForSimulation(t)
			}
			p.send(t, os.Interrupt)
			code := p.code(t)
			found := false
			for _, want := range c.codes {
				found = found || code == want
			}
			if !found || !strings.Contains(p.stdout.String(), c.says) {
				t.Errorf("exit code %d, want one of %v\n%s\n%s", code, c.codes, &p.stdout, &p.stderr)
			}
			if strings.Contains(p.stderr.String(), "panic") {
				t.Error(p.stderr.String())
			}
			p.wantNothingLeft(t)
		})
	}
}

// wantInterrupted checks that the exit code and all outputs report an interrupt.
func (p *process) wantInterrupted(t *testing.T, want string) {
	t.Helper()
	if code := p.code(t); code != exitUnknown {
		t.Fatalf("exit code %d\n%s\n%s", code, &p.stdout, &p.stderr)
	}
	if text := p.stdout.String(); !strings.HasPrefix(text, "UNKNOWN") || !strings.Contains(text, want) {
		t.Errorf("the headline does not say %q:\n%s", want, text)
	}
	j, x := outcome(t, read(t, filepath.Join(p.work, "x.json")), read(t, filepath.Join(p.work, "x.xml")))
	if j.Verdict != "unknown" || j.ExitCode != exitUnknown || !j.Interrupted || !strings.Contains(j.Message, "interrupted") {
		t.Errorf("JSON says %+v", j)
	}
	if x.Errors == 0 || x.Failures > 0 {
		t.Errorf("JUnit has %d errors and %d failures", x.Errors, x.Failures)
	}
}

func TestSignalIsReportedInEveryOutput(t *testing.T) {
	slow.Test(t)
	for _, c := range []struct {
		name string
		args []string
		live bool
		says string
	}{
		{"a sweep", []string{"run", "--seeds", "100000000"}, false, "of 100,000,000 seeds"},
		{"a budget", []string{"run", "--budget", "1000h"}, false, "interrupted after"},
		{"a long seed", []string{"run", "--seed", "1", "--duration", "720h", "--ttl", "30ms", "--faults", "none"}, false, "interrupted after"},
		{"a live run", []string{"run", "--backend", "nats", "--duration", "1h"}, true, "interrupted after"},
		{"live probes", []string{"probe", "--backend", "nats", "--processes", "--ttl", "1m"}, true, "interrupted"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := start(t, append(c.args, "--json", "x.json", "--junit", "x.xml")...)
			if c.live {
				p.waitForClients(t)
			} else {
				p.waitForSimulation(t)
			}
			p.send(t, os.Interrupt)
			p.wantInterrupted(t, c.says)
			p.wantNothingLeft(t)
		})
	}
}

func TestSignalHangupInterrupts(t *testing.T) {
	slow.Test(t)
	// Handle SIGHUP here: if this process ignores it, as under nohup, the child would too.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	p := start(t, "run", "--backend", "nats", "--duration", "1h", "--json", "x.json", "--junit", "x.xml")
	signal.Stop(hangups)
	p.waitForClients(t)
	p.send(t, syscall.SIGHUP)
	p.wantInterrupted(t, "interrupted after")
	p.wantNothingLeft(t)
}

func TestSignalHangupIgnoredUnderNohup(t *testing.T) {
	slow.Test(t)
	signal.Ignore(syscall.SIGHUP) // children inherit this
	p := start(t, "run", "--backend", "nats", "--duration", "1h", "--json", "x.json", "--junit", "x.xml")
	signal.Reset(syscall.SIGHUP)
	p.waitForClients(t)
	p.send(t, syscall.SIGHUP)
	for range 50 {
		pollPause()
	}
	p.send(t, os.Interrupt)
	p.wantInterrupted(t, "interrupted after")
}

// A signal interrupts a command that is blocked on standard input.
func TestSignalInterruptsStdinRead(t *testing.T) {
	slow.Test(t)
	for _, args := range [][]string{{"check", "-"}, {"replay", "-"}} {
		read, write, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		p := prepare(t, args...)
		p.cmd.Stdin = read
		if err := p.cmd.Start(); err != nil {
			t.Fatal(err)
		}
		_ = read.Close()
		// This is more than a pipe holds, so it returns once the command is reading.
		if _, err := write.Write(bytes.Repeat([]byte(" "), 256<<10)); err != nil {
			t.Errorf("%v: %v", args, err)
		}
		p.send(t, os.Interrupt)
		if code := p.code(t); code != exitUnknown || !strings.Contains(p.stderr.String(), "interrupted") {
			t.Errorf("%v: exit code %d: %s", args, code, &p.stderr)
		}
		_ = write.Close()
	}
}

func TestSignalDuringDoctor(t *testing.T) {
	slow.Test(t)
	p := start(t, "doctor", "--start", "nats", "nats", "nats", "nats", "nats", "nats", "nats", "nats", "nats", "nats")
	p.waitForClients(t)
	p.send(t, os.Interrupt)
	code := p.code(t)
	if code != exitUnknown || strings.Contains(p.stdout.String(), "broken") || !strings.Contains(p.stdout.String(), "not run") {
		t.Errorf("exit code %d\n%s\n%s", code, &p.stdout, &p.stderr)
	}
	p.wantNothingLeft(t)
}
