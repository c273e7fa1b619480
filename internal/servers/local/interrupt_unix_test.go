//go:build unix

package local

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// deafServer returns a server that ignores a request to shut down, as MariaDB does while it starts. Its
// ping returns the result of ready, once the server ignores that request.
func deafServer(t *testing.T, ready func(*childProcess) error) *Process {
	t.Helper()
	dir, err := tempdir.In(t.TempDir(), "deaf")
	if err != nil {
		t.Fatal(err)
	}
	return &Process{
		name: "deaf", dir: dir, quit: syscall.SIGTERM, abort: syscall.SIGUSR1,
		command: func(int) (*exec.Cmd, error) {
			return exec.Command("sh", "-c", "trap '' TERM; echo deaf; exec cat"), nil
		},
		ping: func(_ context.Context, _ string, c *childProcess) (string, error) {
			if !strings.Contains(c.out.Quote("server"), "deaf") {
				return "", os.ErrNotExist
			}
			return "deaf", ready(c)
		},
	}
}

// wantAborted fails unless c has died of its signal "abort". After a wait in vain, it would have been killed.
func wantAborted(t *testing.T, c *childProcess) {
	t.Helper()
	if signal := c.cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); signal != syscall.SIGUSR1 {
		t.Errorf("the server ended with the signal %q", signal)
	}
}

func TestInterruptAbortsAServerThatIsStarting(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var server *childProcess
	p := deafServer(t, func(c *childProcess) error {
		server = c
		interrupt()
		return ctx.Err()
	})
	defer p.ports.release()
	if err := p.Start(ctx); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	wantAborted(t, server)
}

func TestInterruptStartsNoProgram(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	cmd := exec.Command("cat")
	if err := runChild(ctx, cmd); !errors.Is(err, context.Canceled) || cmd.Process != nil {
		t.Errorf("error %v, process %v", err, cmd.Process)
	}
}
