//go:build sdk

package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/internal/slow"
)

// terminal is the master side of a pseudo-terminal.
type terminal struct {
	master *os.File
	mu     sync.Mutex
	seen   []byte
}

func (term *terminal) write(t *testing.T, text string) {
	t.Helper()
	if _, err := term.master.WriteString(text); err != nil {
		t.Fatal(err)
	}
}

// read waits until text is on the screen, and forgets what came before.
func (term *terminal) read(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); pollPause() {
		term.mu.Lock()
		i := strings.Index(string(term.seen), text)
		if i >= 0 {
			term.seen = term.seen[i+len(text):]
		}
		term.mu.Unlock()
		if i >= 0 {
			return
		}
	}
	t.Fatalf("%q is not on the screen: %q", text, term.seen)
}

// awaitOther waits until the terminal is another group's.
func (term *terminal) awaitOther(t *testing.T, group int) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); pollPause() {
		if now, err := unix.IoctlGetInt(int(term.master.Fd()), unix.TIOCGPGRP); err == nil && now != group {
			return
		}
	}
	t.Fatal("the shell keeps the terminal to itself")
}

// startOnTerminal starts p in a new session with its own terminal.
func startOnTerminal(t *testing.T, p *process) *terminal {
	t.Helper()
	master, slave := clitest.Terminal(t)
	defer slave.Close()
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = slave, slave, slave
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	term := &terminal{master: master}
	done := make(chan struct{})
	go func() { // ends when master is closed, or the other side is
		defer close(done)
		b := make([]byte, 4096)
		for {
			n, err := master.Read(b)
			term.mu.Lock()
			term.seen = append(term.seen, b[:n]...)
			term.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		_ = master.Close()
		<-done
		_, _ = p.cmd.Process.Wait() // every zombie slows down the scans of /proc in later tests
	})
	return term
}

const ctrlC, ctrlZ = "\x03", "\x1a"

func TestTerminalCtrlC(t *testing.T) {
	t.Parallel()
	s := startNATS(t)
	for _, how := range []string{"read", "work"} {
		t.Run(how, func(t *testing.T) {
			dir := t.TempDir()
			p := prepare(t, s.flags("", slices.Concat([]string{longTTL}, work(dir, how))...)...)
			term := startOnTerminal(t, p)
			if how == "read" {
				term.write(t, "it\n")
				term.read(t, "got it <nil>")
			}
			await(t, dir, "work")
			term.write(t, ctrlC)
			if code, killed := p.wait(t); code != 130 || !killed {
				t.Errorf("exit code %d, killed %v: %s", code, killed, term.seen)
			}
		})
	}
}

// shell starts an interactive shell with job control, in which $L is lockrun with a lock.
func shell(t *testing.T, s testServer) (*process, *terminal) {
	t.Helper()
	path, err := exec.LookPath("bash")
	if err != nil {
		t.Skip(err)
	}
	p := prepare(t)
	p.cmd.Path, p.cmd.Args = path, []string{"bash", "--norc", "--noprofile", "--noediting", "-i"}
	p.cmd.Env = append(p.cmd.Env, "PS1=> ", "L="+strings.Join(slices.Concat([]string{os.Args[0]}, s.flags("", shortTTL, "--")), " "))
	return p, startOnTerminal(t, p)
}

// catches reports whether a process has a handler for s.
func catches(t *testing.T, pid int, s syscall.Signal) bool {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, field, _ := strings.Cut(string(status), "SigCgt:")
	var mask uint64
	if _, err := fmt.Sscanf(field, "%x", &mask); err != nil {
		t.Fatal(err)
	}
	return mask&(1<<(s-1)) != 0
}

func TestTerminalSuspendAndResume(t *testing.T) {
	t.Parallel()
	s := startNATS(t)
	for _, how := range []string{"read", "work"} { // with the terminal, and without it
		t.Run(how, func(t *testing.T) {
			dir := t.TempDir()
			bash, term := shell(t, s)
			term.write(t, "$L "+strings.Join(work(dir, how)[1:], " ")+"\n")
			term.read(t, how+"\r\n")
			if how == "read" {
				term.write(t, "it\n")
			}
			job, _ := readStat(await(t, dir, "work").pid)
			watcher, _ := readStat(job.parent)
			term.write(t, ctrlZ)
			term.read(t, "Stopped")
			if catches(t, watcher.parent, syscall.SIGTSTP) {
				t.Fatal("lockrun can receive the SIGTSTP that it sent to its group, and stop again after fg")
			}
			term.write(t, "fg\n")
			term.awaitOther(t, bash.cmd.Process.Pid)
			term.write(t, ctrlC)
			term.read(t, "> ")
			term.write(t, "echo code $?\n")
			term.read(t, "code 130")
		})
	}
}

func TestTerminalStaysWithPager(t *testing.T) {
	t.Parallel()
	_, term := shell(t, startNATS(t))
	term.write(t, `$L echo from the job | sh -c 'cat; read x </dev/tty; echo pager got $x'`+"\n")
	term.read(t, "\n")
	term.read(t, "from the job")
	term.write(t, "a key\n")
	term.read(t, "pager got a key")
}

func TestTerminalReturnsToScript(t *testing.T) {
	t.Parallel()
	_, term := shell(t, startNATS(t))
	term.write(t, `bash -c "$L sh -c 'read x; echo job got \$x'; read x; echo script got \$x"`+"\n")
	term.read(t, "\n")
	term.write(t, "one\n")
	term.read(t, "job got one")
	term.write(t, "two\n")
	term.read(t, "script got two")
}

// An interactive shell moves itself and the terminal to other groups.
func TestTerminalReturnsFromInteractiveJob(t *testing.T) {
	t.Parallel()
	for last, code := range map[string]string{"exit 7": "7", "kill -KILL $$": "137"} {
		_, term := shell(t, startNATS(t))
		term.write(t, `sh -c '$L env PS1=inner$((1+1)) sh -i; echo code $?; read x; echo script got $x'`+"\n")
		term.read(t, "inner2")
		term.write(t, last+"\n")
		term.read(t, "code "+code)
		term.write(t, "it\n")
		term.read(t, "script got it")
	}
}

// A job must not stay suspended past its lease's expiry and then resume.
func TestTerminalSuspendPastExpiryKillsJob(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, dir := startNATS(t), t.TempDir()
	_, term := shell(t, s)
	term.write(t, "$L "+strings.Join(work(dir, "family")[1:], " ")+"\n")
	await(t, dir, "work")
	term.write(t, ctrlZ)
	term.read(t, "Stopped")
	start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "once"))...)...).want(t, exitOK)
	term.write(t, "fg\n")
	term.write(t, "echo code $?\n")
	term.read(t, "code "+strconv.Itoa(exitLost))
	wantSerial(t, dir, 2)
}
