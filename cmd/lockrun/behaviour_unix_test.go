//go:build unix

package main

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

func TestLockrunEndsAsItsJobDoes(t *testing.T) {
	t.Parallel()
	s := natsSite(t)
	for _, c := range []struct {
		command []string
		code    int
		says    string
	}{
		{[]string{"true"}, exitOK, ""},
		{[]string{"sh", "-c", "exit 7"}, 7, ""},
		{[]string{"sh", "-c", "kill -KILL $$"}, 137, ""},
		{[]string{"sh", "-c", "kill -TERM $$"}, 143, ""},
		{[]string{"sh", "-c", "kill -INT $$"}, 130, ""},
		{[]string{"no-such-command"}, exitNoCommand, "no-such-command"},
		{[]string{"./no-such-file"}, exitNoCommand, "no-such-file"},
		{[]string{"/dev/null"}, exitCannotRun, "permission denied"},
	} {
		p := start(t, s.flags("", slices.Concat([]string{endless, "--try", "--"}, c.command)...)...)
		code, killed := p.wait(t)
		if code != c.code || killed != (c.code == 130) || !strings.Contains(p.stderr.String(), c.says) || c.says == "" && p.stderr.Len() > 0 {
			t.Errorf("%q: exit code %d, killed %v, want %d: %s", c.command, code, killed, c.code, &p.stderr)
		}
	}
}

func TestAJobGetsWhatLockrunGets(t *testing.T) {
	t.Parallel()
	s := natsSite(t)
	input := make([]byte, 300_000)
	for i := range input {
		input[i] = byte(rand.Uint32())
	}
	p := prepare(t, s.flags("", "--", "cat")...)
	p.cmd.Stdin = bytes.NewReader(input)
	if err := p.cmd.Run(); err != nil || !bytes.Equal(p.stdout.Bytes(), input) {
		t.Errorf("%v; %d bytes of %d came out, or others: %s", err, p.stdout.Len(), len(input), &p.stderr)
	}

	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("through descriptor 3"), 0o600); err != nil {
		t.Fatal(err)
	}
	three, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer three.Close()
	p = prepare(t, s.flags("", "--", "sh", "-c", `cat <&3; echo " $LOCKPROOF_LOCK $LOCKPROOF_TOKEN $OWN"`)...)
	p.cmd.ExtraFiles = []*os.File{three}
	p.cmd.Env = append(p.cmd.Env, "OWN=x y")
	if err := p.cmd.Run(); err != nil || p.stdout.String() != "through descriptor 3 nightly 2 x y\n" {
		t.Errorf("%v: %q %s", err, &p.stdout, &p.stderr)
	}
}

// Who shares a lock, or has a place of a semaphore, runs beside others, and no more than may.
func TestSeveralJobsRunAtOnceIfTheyMay(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, c := range []struct {
		how  []string
		most int
		code int // of one more that holds the lock alone, or that finds no place
		more []string
	}{
		{[]string{"--shared"}, 3, exitNotGranted, nil},
		{[]string{"--semaphore", "2"}, 2, exitNotGranted, []string{"--semaphore", "2"}},
	} {
		s := natsSite(t)
		var running []*process
		for range c.most {
			out := filepath.Join(t.TempDir(), "out")
			p := start(t, s.flags("", append(c.how, "--", "sh", "-c", "echo ready >"+out+"; exec sleep 1000")...)...)
			awaitText(t, out, "ready")
			running = append(running, p)
		}
		start(t, s.flags("", append(c.more, "--try", "--", "true")...)...).want(t, c.code)
		kill(t, running[0].cmd.Process.Pid, syscall.SIGTERM)
		running[0].want(t, 143)
		if len(c.more) > 0 {
			start(t, s.flags("", append(c.more, "--", "true")...)...).want(t, exitOK)
		}
		for _, p := range running[1:] {
			kill(t, p.cmd.Process.Pid, syscall.SIGTERM)
			p.want(t, 143)
		}
	}
}

func TestSignalsReachTheJob(t *testing.T) {
	t.Parallel()
	s := natsSite(t)
	for _, c := range []struct {
		name, script string
		signal       syscall.Signal
		code         int
		says         string
	}{
		{"a job that ends in order", `trap 'echo told; exit 9' TERM; echo ready; while :; do sleep 1; done`, syscall.SIGTERM, 9, "told"},
		{"a job without a trap", `echo ready; sleep 1000`, syscall.SIGTERM, 143, ""},
		{"a stopped job", `(kill -STOP $$; echo ready) & sleep 1000`, syscall.SIGTERM, 143, ""},
		{"a signal to the parent", `trap 'kill -TERM $PPID' USR2; echo ready; while :; do sleep 0.1; done`, syscall.SIGUSR2, 143, ""},
		{"a signal for the job alone", `trap 'kill -0 $c && echo child lives; exit 3' USR1; sleep 1000 & c=$!; echo ready; wait`, syscall.SIGUSR1, 3, "child lives"},
	} {
		t.Run(c.name, func(t *testing.T) {
			out := filepath.Join(t.TempDir(), "out")
			p := start(t, s.flags("", endless, "--", "sh", "-c", "exec >"+out+"; "+c.script)...)
			awaitText(t, out, "ready")
			kill(t, p.cmd.Process.Pid, c.signal)
			p.want(t, c.code)
			awaitText(t, out, c.says)
		})
	}
}

// systemd, for one, sends SIGTERM to the job and to lockrun.
func TestASignalThatComesWithTheEndOfTheJobDoesNotStopTheRelease(t *testing.T) {
	t.Parallel()
	s := natsSite(t)
	for range slow.Size(5, 20) {
		p := start(t, s.flags("", endless, "--try", "--", "sh", "-c", "kill -TERM $PPID; kill -WINCH $PPID; kill -KILL $$")...)
		if code, _ := p.wait(t); code != 137 && code != 143 || p.stderr.Len() > 0 {
			t.Fatalf("exit code %d: %s", code, &p.stderr)
		}
	}
}

func awaitText(t *testing.T, file, text string) {
	t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); pollPause() {
		if got, err := os.ReadFile(file); err == nil && strings.Contains(string(got), text) {
			return
		}
	}
	t.Fatalf("%q is not in %s", text, file)
}

func TestUnderNohupAJobIgnoresTheEndOfItsTerminal(t *testing.T) {
	s := natsSite(t)
	p := prepare(t, s.flags("", "--", "sh", "-c", "kill -HUP $$; kill -HUP $PPID; echo alive")...)
	// A shell ignores it: signal.Ignore could not be undone for later tests.
	p.cmd.Path, p.cmd.Args = "/bin/sh", append([]string{"sh", "-c", `trap '' HUP; exec "$@"`, "sh"}, p.cmd.Args...)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.want(t, exitOK)
	if p.stdout.String() != "alive\n" {
		t.Errorf("%q", &p.stdout)
	}
}

func TestASignalEndsTheWaitForALock(t *testing.T) {
	t.Parallel()
	s, dir := natsSite(t), t.TempDir()
	holder := start(t, s.flags("", slices.Concat([]string{endless}, work(dir, "obey"))...)...)
	await(t, dir, "work")
	waiting := start(t, s.flags("", "--owner", "waiting", "--", "echo", "granted")...)
	for range 20 { // it need not have begun to wait: the signal ends it at any time
		pollPause()
	}
	kill(t, waiting.cmd.Process.Pid, syscall.SIGTERM)
	waiting.want(t, 143)
	if waiting.stdout.Len() > 0 {
		t.Errorf("%q", &waiting.stdout)
	}
	kill(t, holder.cmd.Process.Pid, syscall.SIGTERM)
	holder.want(t, exitOK)
	start(t, s.flags("", "--try", "--", "true")...).want(t, exitOK)
}

// A job that is over at once must not run again where a clock is a little late.
func TestALockIsHeldForAtLeastAsLongAsAsked(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, out := natsSite(t), filepath.Join(t.TempDir(), "out")
	first := start(t, s.flags("", endless, "--at-least=1h", "--", "sh", "-c", "echo over >"+out)...)
	awaitText(t, out, "over")
	start(t, s.flags("", "--try", "--", "true")...).want(t, exitNotGranted)
	kill(t, first.cmd.Process.Pid, syscall.SIGTERM)
	first.want(t, exitOK)
	start(t, s.flags("", "--try", "--at-least=1ms", "--", "true")...).want(t, exitOK)
}

// Who comes and goes within a lease must take over from the dead, and not from the living.
func TestTheImpatientTellTheDeadFromTheLiving(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := natsSite(t)
	for _, impatience := range []string{"--try", "--wait=100ms"} {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{short}, work(dir, "work"))...)...)
		await(t, dir, "work")
		start(t, s.flags("", slices.Concat([]string{impatience}, work(dir, "once"))...)...).want(t, exitNotGranted)
		silent := start(t, s.flags("", slices.Concat([]string{impatience, "-E", "0"}, work(dir, "once"))...)...)
		silent.want(t, exitOK)
		if silent.stderr.Len() > 0 {
			t.Errorf("-E 0: %s", &silent.stderr)
		}
		wantTurns(t, dir, 1)
		kill(t, holder.cmd.Process.Pid, syscall.SIGKILL)
		_, _ = holder.wait(t)
		start(t, s.flags("", slices.Concat([]string{impatience}, work(dir, "once"))...)...).want(t, exitOK)
		wantTurns(t, dir, 2)
	}
}

// Those who wait for more than half a lease stand in the lock's record, too, and must not pass
// for a holder.
func TestACrowdOfTheImpatientTakesOverFromTheDead(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, dir := natsSite(t), t.TempDir()
	holder := start(t, s.flags("", slices.Concat([]string{short}, work(dir, "work"))...)...)
	await(t, dir, "work")
	kill(t, holder.cmd.Process.Pid, syscall.SIGKILL)
	_, _ = holder.wait(t)
	var crowd sync.WaitGroup
	defer crowd.Wait()
	granted := make(chan struct{}, 1)
	for range 60 { // one comes every half second, for six lease lengths
		p := prepare(t, s.flags("", slices.Concat([]string{"--ttl=1s", "--wait=700ms"}, work(dir, "once"))...)...)
		crowd.Go(func() {
			if p.cmd.Run() == nil {
				select {
				case granted <- struct{}{}:
				default:
				}
			}
		})
		for range 50 {
			pollPause()
		}
		select {
		case <-granted:
			return
		default:
		}
	}
	t.Error("the lock of the dead is never granted")
}

func TestWhatAJobLeavesBehindEndsBeforeTheRelease(t *testing.T) {
	t.Parallel()
	s, dir := natsSite(t), t.TempDir()
	holder := start(t, s.flags("", slices.Concat([]string{endless}, work(dir, "family"))...)...)
	await(t, dir, "work")
	next := start(t, s.flags("", work(dir, "once")...)...)
	kill(t, await(t, dir, "parent").pid, syscall.SIGKILL)
	holder.want(t, exitSignal+int(syscall.SIGKILL))
	next.want(t, exitOK)
	wantTurns(t, dir, 2)
}

// isWorking reports whether a job in dir works.
func isWorking(t *testing.T, dir string) bool {
	t.Helper()
	alone, err := os.Open(filepath.Join(dir, "alone"))
	if err != nil {
		t.Fatal(err)
	}
	defer alone.Close()
	return syscall.Flock(int(alone.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil
}

// awaitIdle waits until no job in dir works.
func awaitIdle(t *testing.T, dir string) {
	t.Helper()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); pollPause() {
		if !isWorking(t, dir) {
			return
		}
	}
	t.Fatal("the job works on")
}

func TestAJobEndsWithItsLockrun(t *testing.T) {
	t.Parallel()
	s, dir := natsSite(t), t.TempDir()
	p := start(t, s.flags("", slices.Concat([]string{endless}, work(dir, "family"))...)...)
	await(t, dir, "work")
	kill(t, p.cmd.Process.Pid, syscall.SIGKILL)
	awaitIdle(t, dir)
	_, _ = p.wait(t)
}

func TestScheduleLeavesTimeToRenewAndToDie(t *testing.T) {
	for _, ttl := range []time.Duration{minTTL, defaultTTL, time.Hour} {
		config := (&options{ttl: ttl}).config(lock.Hooks{}).WithDefaults()
		s := schedule{ttl: ttl, grace: ttl / maxGraceDivisor}
		end := ttl - ttl*time.Duration(config.MaxClockDriftPPM)/1_000_000
		if at := s.terminateAt(end); at < config.RenewEvery+config.RequestTimeout {
			t.Errorf("ttl %s: SIGTERM after %s, but one failed renewal takes until %s", ttl, at, config.RenewEvery+config.RequestTimeout)
		}
		if !(s.killAt(end) < s.watcherAt(end) && s.watcherAt(end) < end) {
			t.Errorf("ttl %s: %s, %s, %s are not in order", ttl, s.killAt(end), s.watcherAt(end), end)
		}
	}
}
