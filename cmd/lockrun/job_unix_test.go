//go:build sdk && unix

package main

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestJobExitCodeIsPropagated(t *testing.T) {
	t.Parallel()
	s := startNATS(t)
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
		p := start(t, s.flags("", slices.Concat([]string{longTTL, "--try", "--"}, c.command)...)...)
		code, killed := p.wait(t)
		if code != c.code || killed != (c.code == 130) || !strings.Contains(p.stderr.String(), c.says) || c.says == "" && p.stderr.Len() > 0 {
			t.Errorf("%q: exit code %d, killed %v, want %d: %s", c.command, code, killed, c.code, &p.stderr)
		}
	}
}

func TestJobInheritsFilesAndEnvironment(t *testing.T) {
	t.Parallel()
	s := startNATS(t)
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

func TestJobChildrenEndBeforeRelease(t *testing.T) {
	t.Parallel()
	s, dir := startNATS(t), t.TempDir()
	holder := start(t, s.flags("", slices.Concat([]string{longTTL}, work(dir, "family"))...)...)
	await(t, dir, "work")
	next := start(t, s.flags("", work(dir, "once")...)...)
	kill(t, await(t, dir, "parent").pid, syscall.SIGKILL)
	holder.want(t, exitSignal+int(syscall.SIGKILL))
	next.want(t, exitOK)
	wantSerial(t, dir, 2)
}

func TestJobDiesWithLockrun(t *testing.T) {
	t.Parallel()
	s, dir := startNATS(t), t.TempDir()
	p := start(t, s.flags("", slices.Concat([]string{longTTL}, work(dir, "family"))...)...)
	await(t, dir, "work")
	kill(t, p.cmd.Process.Pid, syscall.SIGKILL)
	awaitIdle(t, dir)
	_, _ = p.wait(t)
}

// The job's first process is killed while its child keeps working.
func TestJobKilledReleasesLock(t *testing.T) {
	eachServer(t, func(t *testing.T, s testServer) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{longTTL}, work(dir, "family"))...)...)
		await(t, dir, "work")
		next := start(t, s.flags("", slices.Concat([]string{longTTL}, work(dir, "once"))...)...)
		kill(t, await(t, dir, "parent").pid, syscall.SIGKILL)
		holder.want(t, exitSignal+int(syscall.SIGKILL))
		next.want(t, exitOK)
		wantSerial(t, dir, 2)
	})
}

func TestJobDiesBeforeTakeoverFromKilledLockrun(t *testing.T) {
	eachServer(t, func(t *testing.T, s testServer) {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "family"))...)...)
		await(t, dir, "work")
		kill(t, holder.cmd.Process.Pid, syscall.SIGKILL)
		start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "once"))...)...).want(t, exitOK)
		wantSerial(t, dir, 2)
		_, _ = holder.wait(t)
	})
}
