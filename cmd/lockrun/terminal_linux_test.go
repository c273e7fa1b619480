package main

import (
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

// typist sits at a terminal.
type typist struct {
	master *os.File
	mu     sync.Mutex
	seen   []byte
}

func (y *typist) write(t *testing.T, text string) {
	t.Helper()
	if _, err := y.master.WriteString(text); err != nil {
		t.Fatal(err)
	}
}

// read waits until text is on the screen, and forgets what came before.
func (y *typist) read(t *testing.T, text string) {
	t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); pollPause() {
		y.mu.Lock()
		i := strings.Index(string(y.seen), text)
		if i >= 0 {
			y.seen = y.seen[i+len(text):]
		}
		y.mu.Unlock()
		if i >= 0 {
			return
		}
	}
	t.Fatalf("%q is not on the screen: %q", text, y.seen)
}

// awaitOther waits until the terminal is another group's.
func (y *typist) awaitOther(t *testing.T, group int) {
	t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); pollPause() {
		if now, err := unix.IoctlGetInt(int(y.master.Fd()), unix.TIOCGPGRP); err == nil && now != group {
			return
		}
	}
	t.Fatal("the shell keeps the terminal to itself")
}

// sit starts p on a terminal of its own, as a session of its own.
func sit(t *testing.T, p *process) *typist {
	t.Helper()
	master, slave := clitest.Terminal(t)
	defer slave.Close()
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = slave, slave, slave
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	y := &typist{master: master}
	done := make(chan struct{})
	go func() { // ends when master is closed, or nobody has the other side
		defer close(done)
		b := make([]byte, 4096)
		for {
			n, err := master.Read(b)
			y.mu.Lock()
			y.seen = append(y.seen, b[:n]...)
			y.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		_ = master.Close()
		<-done
	})
	return y
}

const ctrlC, ctrlZ = "\x03", "\x1a"

func TestTerminalCtrlC(t *testing.T) {
	t.Parallel()
	s := natsSite(t)
	for _, how := range []string{"read", "work"} {
		t.Run(how, func(t *testing.T) {
			dir := t.TempDir()
			p := prepare(t, s.flags("", slices.Concat([]string{endless}, work(dir, how))...)...)
			y := sit(t, p)
			if how == "read" {
				y.write(t, "it\n")
				y.read(t, "got it <nil>")
			}
			await(t, dir, "work")
			y.write(t, ctrlC)
			if code, killed := p.wait(t); code != 130 || !killed {
				t.Errorf("exit code %d, killed %v: %s", code, killed, y.seen)
			}
		})
	}
}

// shell starts an interactive shell with job control, in which $L is lockrun with a lock.
func shell(t *testing.T, s site) (*process, *typist) {
	t.Helper()
	path, err := exec.LookPath("bash")
	if err != nil {
		t.Skip(err)
	}
	p := prepare(t)
	p.cmd.Path, p.cmd.Args = path, []string{"bash", "--norc", "--noprofile", "--noediting", "-i"}
	p.cmd.Env = append(p.cmd.Env, "PS1=> ", "L="+strings.Join(slices.Concat([]string{os.Args[0]}, s.flags("", short, "--")), " "))
	return p, sit(t, p)
}

func TestTerminalSuspendAndResume(t *testing.T) {
	t.Parallel()
	s := natsSite(t)
	for _, how := range []string{"read", "work"} { // with the terminal, and without it
		t.Run(how, func(t *testing.T) {
			dir := t.TempDir()
			bash, y := shell(t, s)
			y.write(t, "$L "+strings.Join(work(dir, how)[1:], " ")+"\n")
			y.read(t, how+"\r\n")
			if how == "read" {
				y.write(t, "it\n")
			}
			await(t, dir, "work")
			y.write(t, ctrlZ)
			y.read(t, "Stopped")
			y.write(t, "fg\n")
			y.awaitOther(t, bash.cmd.Process.Pid)
			y.write(t, ctrlC)
			y.read(t, "> ")
			y.write(t, "echo code $?\n")
			y.read(t, "code 130")
		})
	}
}

func TestTerminalStaysWithPager(t *testing.T) {
	t.Parallel()
	_, y := shell(t, natsSite(t))
	y.write(t, `$L echo from the job | sh -c 'cat; read x </dev/tty; echo pager got $x'`+"\n")
	y.read(t, "\n")
	y.read(t, "from the job")
	y.write(t, "a key\n")
	y.read(t, "pager got a key")
}

func TestTerminalReturnsToScript(t *testing.T) {
	t.Parallel()
	_, y := shell(t, natsSite(t))
	y.write(t, `bash -c "$L sh -c 'read x; echo job got \$x'; read x; echo script got \$x"`+"\n")
	y.read(t, "\n")
	y.write(t, "one\n")
	y.read(t, "job got one")
	y.write(t, "two\n")
	y.read(t, "script got two")
}

// An interactive shell moves itself and the terminal to other groups.
func TestTerminalReturnsFromInteractiveJob(t *testing.T) {
	t.Parallel()
	for last, code := range map[string]string{"exit 7": "7", "kill -KILL $$": "137"} {
		_, y := shell(t, natsSite(t))
		y.write(t, `sh -c '$L env PS1=inner$((1+1)) sh -i; echo code $?; read x; echo script got $x'`+"\n")
		y.read(t, "inner2")
		y.write(t, last+"\n")
		y.read(t, "code "+code)
		y.write(t, "it\n")
		y.read(t, "script got it")
	}
}

// A job must not sleep through the end of its lease and then go on.
func TestTerminalSuspendPastExpiryKillsJob(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, dir := natsSite(t), t.TempDir()
	_, y := shell(t, s)
	y.write(t, "$L "+strings.Join(work(dir, "family")[1:], " ")+"\n")
	await(t, dir, "work")
	y.write(t, ctrlZ)
	y.read(t, "Stopped")
	start(t, s.flags("", slices.Concat([]string{short}, work(dir, "once"))...)...).want(t, exitOK)
	y.write(t, "fg\n")
	y.write(t, "echo code $?\n")
	y.read(t, "code "+strconv.Itoa(exitLost))
	wantTurns(t, dir, 2)
}
