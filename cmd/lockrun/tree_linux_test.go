//go:build sdk

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// needTools skips a test on a system without the programs that its scripts use.
func needTools(t *testing.T) {
	t.Helper()
	for _, tool := range []string{"setsid", "timeout", "flock"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
}

// script is the end of a command line that runs text in a shell. There $0 is dir,
// and "$@" is a job that ignores SIGTERM. Its output is dropped, so that a survivor
// fails a test at once instead of holding a pipe open.
func script(dir, text string) []string {
	return slices.Concat([]string{"--", "sh", "-c", "exec >/dev/null 2>&1; " + text, dir}, work(dir, "work")[1:])
}

func TestDescendantsEndBeforeNextGrant(t *testing.T) {
	t.Parallel()
	needTools(t)
	escapes := map[string]string{
		"timeout":     `timeout 100 "$@"; true`,
		"setsid":      `exec setsid "$@"`,
		"double fork": `(setsid "$@" &); sleep 100`,
		// Each process starts the next in a new session and exits. All share the file lock.
		"fork race": `exec 9>"$0/alone"; flock 9; export HOP='test -d "$0" && setsid sh -c "$HOP" "$0" &'
			sh -c "$HOP" "$0"; echo work $LOCKPROOF_TOKEN $$ >>"$0/log"; sleep 100`,
	}
	for name, text := range escapes {
		for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGSTOP} {
			if name == "setsid" && s == syscall.SIGTERM {
				continue // a first process that ignores it keeps the lock
			}
			t.Run(name+"/"+s.String(), func(t *testing.T) {
				if s != syscall.SIGTERM {
					slow.Test(t) // the lease must expire
				}
				t.Parallel()
				site, dir := startNATS(t), t.TempDir()
				holder := start(t, site.flags("", slices.Concat([]string{shortTTL, "--grace=50ms"}, script(dir, text))...)...)
				await(t, dir, "work")
				kill(t, holder.cmd.Process.Pid, s)
				start(t, site.flags("", work(dir, "once")...)...).want(t, exitOK)
				wantSerial(t, dir, 2)
				kill(t, holder.cmd.Process.Pid, syscall.SIGCONT)
				if s == syscall.SIGSTOP {
					holder.want(t, exitLost)
				} else {
					holder.want(t, exitSignal+int(s))
				}
			})
		}
	}
}

func TestDescendantsEndWithFirstProcess(t *testing.T) {
	t.Parallel()
	needTools(t)
	const daemon = `(setsid "$@" &); until test -s "$0/log"; do sleep 0.01; done; `
	for _, c := range []struct {
		name, last string
		code       int
	}{
		{"exit", "exit 7", 7},
		{"exit in a new group", "exec timeout 100 sh -c 'exit 7'", 7},
		{"exit in a new session", "exec setsid sh -c 'exit 7'", 7},
		{"group killed", "kill -KILL 0", 137},
		{"watcher killed", "kill -KILL $PPID; sleep 100", 137},
		{"watcher stopped", "kill -STOP $PPID; exit 7", 7},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			args := slices.Concat([]string{longTTL, "--grace=50ms"}, script(dir, daemon+c.last))
			start(t, startNATS(t).flags("", args...)...).want(t, c.code)
			if isWorking(t, dir) {
				t.Error("the daemon outlived lockrun")
				kill(t, await(t, dir, "work").pid, syscall.SIGKILL)
			}
		})
	}
}

func TestGraceCoversDescendants(t *testing.T) {
	t.Parallel()
	needTools(t)
	const child = `sh -c 'trap "sleep 0.2 && touch \"$0/clean\"; exit" TERM INT; echo ready >"$0/out"; while :; do sleep 0.1; done' "$0"`
	for _, c := range []struct {
		name, text string
		signal     syscall.Signal
		code       int
	}{
		{"child", child + "; true", syscall.SIGTERM, 143},
		{"new session", "setsid " + child + "; true", syscall.SIGTERM, 143},
		{"interrupt", "setsid -f " + child + "; exec sleep 100", syscall.SIGINT, 130},
		{"left behind", "setsid " + child + ` & until test -s "$0/out"; do sleep 0.01; done`, 0, exitOK},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			p := start(t, startNATS(t).flags("", slices.Concat([]string{longTTL}, script(dir, c.text))...)...)
			awaitText(t, filepath.Join(dir, "out"), "ready")
			kill(t, p.cmd.Process.Pid, c.signal)
			p.want(t, c.code)
			if _, err := os.Stat(filepath.Join(dir, "clean")); err != nil {
				t.Errorf("the cleanup was not finished: %v", err)
			}
		})
	}
}

// After "helper & exec lockrun" the helper is lockrun's child, but not the job's.
func TestInheritedChildrenAreSpared(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := prepare(t, startNATS(t).flags("", script(dir, "kill -KILL $PPID; sleep 100")...)...)
	const text = `LOCKPROOF_TOKEN=1 "$1" __job "$0" work >/dev/null 2>&1 & until test -s "$0/log"; do sleep 0.01; done; exec "$@"`
	p.cmd.Path, p.cmd.Args = "/bin/sh", append([]string{"sh", "-c", text, dir}, p.cmd.Args...)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.want(t, 137)
	if !isWorking(t, dir) {
		t.Fatal("the helper was killed")
	}
	kill(t, await(t, dir, "work").pid, syscall.SIGKILL)
}

func TestJobDiesWithWatcherAndLockrun(t *testing.T) {
	t.Parallel()
	s, dir := startNATS(t), t.TempDir()
	p := start(t, s.flags("", slices.Concat([]string{longTTL}, work(dir, "work"))...)...)
	group, err := syscall.Getpgid(await(t, dir, "work").pid)
	if err != nil {
		t.Fatal(err)
	}
	kill(t, p.cmd.Process.Pid, syscall.SIGSTOP) // or it would kill the job itself
	kill(t, group, syscall.SIGKILL)
	kill(t, p.cmd.Process.Pid, syscall.SIGKILL)
	awaitIdle(t, dir)
	_, _ = p.wait(t)
}

func TestJobReadsLeaseExpiry(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	script := `first=$(cat $LOCKPROOF_LEASE_END_FILE); test $first = $LOCKPROOF_LEASE_END || exit 2
		while test $(cat $LOCKPROOF_LEASE_END_FILE) = $first; do sleep 0.1; done
		cat $LOCKPROOF_LEASE_END_FILE; cut -d' ' -f1 /proc/uptime`
	p := start(t, startNATS(t).flags("", shortTTL, "--", "sh", "-c", script)...)
	p.want(t, exitOK)
	said := strings.Fields(p.stdout.String())
	if len(said) != 2 {
		t.Fatalf("%q", &p.stdout)
	}
	end, err := strconv.ParseFloat(said[0], 64)
	now, notNumber := strconv.ParseFloat(said[1], 64)
	if left := end - now; err != nil || notNumber != nil || left > 5 {
		t.Errorf("%q: %v s are left of a lease of 5 s", said, left)
	}
}
