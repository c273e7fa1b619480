//go:build unix

package lockbench

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// pollPause lets the other process run.
func pollPause() {
	timer := time.NewTimer(20 * time.Millisecond)
	<-timer.C
}

// An interrupted benchmark reports its partial result and leaves no temporary directory or
// process behind.
func TestSignalInterruptsBenchmark(t *testing.T) {
	slow.Test(t)
	for _, c := range []struct {
		name   string
		signal os.Signal
		args   []string
	}{
		{"SIGINT during acquire", os.Interrupt, []string{"acquire", "--cases", "hand-off", "--duration", "1h", "--samples", "1000000"}},
		{"SIGHUP during failover", syscall.SIGHUP, []string{"failover", "--ttl", "300ms", "--processes", "--samples", "100000", "--duration", "1h"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			temp, work := t.TempDir(), t.TempDir()
			ctx, cancel := context.WithTimeout(t.Context(), slow.Timeout)
			defer cancel()
			var stdout, stderr bytes.Buffer
			cmd := exec.CommandContext(ctx, os.Args[0], append(c.args, "--json", "result.json")...)
			cmd.Dir, cmd.Stdout, cmd.Stderr = work, &stdout, &stderr
			cmd.Env = append(os.Environ(), "TMPDIR="+temp, "LOCKPROOF_NATS_URL=", commandVariable+"=1")
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			// Handle the signal, or under nohup the child would inherit it as ignored.
			heard := make(chan os.Signal, 1)
			signal.Notify(heard, c.signal)
			err := cmd.Start()
			signal.Stop(heard)
			if err != nil {
				t.Fatal(err)
			}
			waitForClients(t, temp)
			if err := cmd.Process.Signal(c.signal); err != nil {
				t.Fatal(err)
			}
			_ = cmd.Wait()
			if code := cmd.ProcessState.ExitCode(); code != exitIncomplete || strings.Contains(stderr.String(), "panic") {
				t.Fatalf("exit code %d\n%s%s", code, &stdout, &stderr)
			}
			checkInterrupted(t, filepath.Join(work, "result.json"))
			if left, err := filepath.Glob(filepath.Join(temp, "*")); err != nil || len(left) > 0 {
				t.Errorf("temporary directories are left: %v %v", left, err)
			}
			if err := syscall.Kill(-cmd.Process.Pid, 0); !errors.Is(err, syscall.ESRCH) {
				t.Errorf("a process of its group is left: %v", err)
			}
		})
	}
}

// waitForClients waits until the embedded server has a bucket, and then a few seconds for
// the first samples.
func waitForClients(t *testing.T, temp string) {
	t.Helper()
	for deadline := time.Now().Add(slow.Timeout); time.Now().Before(deadline); pollPause() {
		if found, _ := filepath.Glob(filepath.Join(temp, "*", "jetstream", "*", "streams", "*", "msgs", "*")); len(found) > 0 {
			for range 200 {
				pollPause()
			}
			return
		}
	}
	t.Fatal("no server was started")
}

// checkInterrupted checks the partial result. On a slow machine there may be none.
func checkInterrupted(t *testing.T, path string) {
	t.Helper()
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		t.Logf("it was interrupted before there was a result")
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	r, err := result.Read(b)
	if err != nil {
		t.Fatal(err)
	}
	if !r.Incomplete || !strings.HasPrefix(r.Answer, "Interrupted") || !strings.HasSuffix(r.Cells[0].Remark, "partial") {
		t.Errorf("%+v", r)
	}
}
