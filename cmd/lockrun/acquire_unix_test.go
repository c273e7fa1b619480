//go:build sdk && unix

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/slow"
)

// Jobs with a shared lock or a semaphore permit run concurrently, up to the limit.
func TestAcquireSharedAndSemaphore(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, c := range []struct {
		how  []string
		most int
		code int // of one more job that is exclusive, or finds no permit
		more []string
	}{
		{[]string{"--shared"}, 3, exitNotGranted, nil},
		{[]string{"--semaphore", "2"}, 2, exitNotGranted, []string{"--semaphore", "2"}},
	} {
		s := startNATS(t)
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

// A job that exits at once must not run again on a host whose clock is a little late.
func TestAtLeastHoldsLock(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, out := startNATS(t), filepath.Join(t.TempDir(), "out")
	first := start(t, s.flags("", longTTL, "--at-least=1h", "--", "sh", "-c", "echo over >"+out)...)
	awaitText(t, out, "over")
	start(t, s.flags("", "--try", "--", "true")...).want(t, exitNotGranted)
	kill(t, first.cmd.Process.Pid, syscall.SIGTERM)
	first.want(t, exitOK)
	start(t, s.flags("", "--try", "--at-least=1ms", "--", "true")...).want(t, exitOK)
}

// A contender that waits less than a lease must take over from a dead holder, and not
// from a live one.
func TestTakeoverWithShortWaitOnlyFromDeadHolder(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := startNATS(t)
	for _, shortWait := range []string{"--try", "--wait=100ms"} {
		dir := t.TempDir()
		holder := start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "work"))...)...)
		await(t, dir, "work")
		start(t, s.flags("", slices.Concat([]string{shortWait}, work(dir, "once"))...)...).want(t, exitNotGranted)
		silent := start(t, s.flags("", slices.Concat([]string{shortWait, "-E", "0"}, work(dir, "once"))...)...)
		silent.want(t, exitOK)
		if silent.stderr.Len() > 0 {
			t.Errorf("-E 0: %s", &silent.stderr)
		}
		wantSerial(t, dir, 1)
		kill(t, holder.cmd.Process.Pid, syscall.SIGKILL)
		_, _ = holder.wait(t)
		for expired := false; !expired; pollPause() {
			list := start(t, append([]string{"list"}, s.flags("")[:4]...)...)
			list.want(t, exitOK)
			expired = t.Failed() || strings.Contains(list.stdout.String(), "expired")
		}
		start(t, s.flags("", slices.Concat([]string{shortWait}, work(dir, "once"))...)...).want(t, exitOK)
		wantSerial(t, dir, 2)
	}
}

// No contender waits for as long as the dead holder's lease.
func TestTakeoverByManyShortWaits(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s, dir := startNATS(t), t.TempDir()
	holder := start(t, s.flags("", slices.Concat([]string{shortTTL}, work(dir, "work"))...)...)
	await(t, dir, "work")
	kill(t, holder.cmd.Process.Pid, syscall.SIGKILL)
	_, _ = holder.wait(t)
	var contenders sync.WaitGroup
	defer contenders.Wait()
	granted := make(chan struct{}, 1)
	for range 60 { // one comes every half second, for six lease lengths
		p := prepare(t, s.flags("", slices.Concat([]string{"--ttl=1s", "--wait=700ms"}, work(dir, "once"))...)...)
		contenders.Go(func() {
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
	t.Error("the dead holder's lock is never granted")
}

// Without the stored expiry, --try would wait an hour for a heartbeat.
func TestMaxClockSkewBetweenProcesses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	flags := []string{"--backend=file", "--namespace", t.TempDir(), "--lock=a", "--try", "--max-clock-skew=1s", longTTL}
	holder := start(t, slices.Concat(flags, work(dir, "work"))...)
	await(t, dir, "work")
	kill(t, holder.cmd.Process.Pid, syscall.SIGKILL)
	_, _ = holder.wait(t)
	start(t, slices.Concat(flags, work(dir, "once"))...).want(t, exitNotGranted)
}

func TestSecretsStayOutOfErrors(t *testing.T) {
	for _, kind := range connect.All() {
		if !strings.HasSuffix(kind.Variable, "_URL") && !strings.HasSuffix(kind.Variable, "_URI") {
			continue
		}
		for _, password := range []string{"S3CRET%zz", "ab/S3CRET", "S3CRET/ab"} {
			t.Setenv(kind.Variable, kind.Name+"://u:"+password+"@127.0.0.1:1")
			p := start(t, "--backend", kind.Name, "--lock", "a", "--", "true")
			if code, _ := p.wait(t); code != exitInternal || strings.Contains(p.stderr.String(), "S3CRET") {
				t.Errorf("%s: exit code %d: %s", kind.Name, code, &p.stderr)
			}
		}
	}
}
