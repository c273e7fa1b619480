//go:build sdk && unix

package main

import (
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// systemd, for one, sends SIGTERM to the job and to lockrun.
func TestSignalAtJobExitDoesNotStopRelease(t *testing.T) {
	t.Parallel()
	s := startNATS(t)
	for range slow.Size(5, 20) {
		p := start(t, s.flags("", longTTL, "--try", "--", "sh", "-c", "kill -TERM $PPID; kill -WINCH $PPID; kill -KILL $$")...)
		if code, _ := p.wait(t); code != 137 && code != 143 || p.stderr.Len() > 0 {
			t.Fatalf("exit code %d: %s", code, &p.stderr)
		}
	}
}

func TestSignalIgnoredUnderNohup(t *testing.T) {
	s := startNATS(t)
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

func TestSignalEndsWaitForLock(t *testing.T) {
	t.Parallel()
	s, dir := startNATS(t), t.TempDir()
	holder := start(t, s.flags("", slices.Concat([]string{longTTL}, work(dir, "obey"))...)...)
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

func TestSignalsReachJob(t *testing.T) {
	t.Parallel()
	s := startNATS(t)
	for _, c := range []struct {
		name, script string
		signal       syscall.Signal
		code         int
		says         string
	}{
		{"a job that exits gracefully", `trap 'echo told; exit 9' TERM; echo ready; while :; do sleep 1; done`, syscall.SIGTERM, 9, "told"},
		{"a job without a trap", `echo ready; sleep 1000`, syscall.SIGTERM, 143, ""},
		{"a stopped job", `(kill -STOP $$; echo ready) & sleep 1000`, syscall.SIGTERM, 143, ""},
		{"a signal to the parent", `trap 'kill -TERM $PPID' USR2; echo ready; while :; do sleep 0.1; done`, syscall.SIGUSR2, 143, ""},
		{"a signal for the job alone", `trap 'kill -0 $c && echo child lives; exit 3' USR1; sleep 1000 & c=$!; echo ready; wait`, syscall.SIGUSR1, 3, "child lives"},
	} {
		t.Run(c.name, func(t *testing.T) {
			out := filepath.Join(t.TempDir(), "out")
			p := start(t, s.flags("", longTTL, "--", "sh", "-c", "exec >"+out+"; "+c.script)...)
			awaitText(t, out, "ready")
			kill(t, p.cmd.Process.Pid, c.signal)
			p.want(t, c.code)
			awaitText(t, out, c.says)
		})
	}
}
