package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/live/faketime"
)

// childGrace is how long a child's output may still be read after it has exited.
const childGrace = 2 * time.Second

// childProcess is a process that exits with this one, even on SIGKILL. On Linux the kernel
// kills it. Elsewhere it must watch for EOF on its standard input.
type childProcess struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	out   *child.Tail
	done  chan struct{} // closed once the process has exited and its output is read
	err   error         // the result of Wait; valid once done is closed
}

// startChild sets the standard streams of cmd and starts it with the given clock, or with the host's
// if that is nil. The goroutine that waits for it exits with the process.
func startChild(cmd *exec.Cmd, clock *faketime.Clock) (*childProcess, error) {
	c := &childProcess{cmd: cmd, out: &child.Tail{}, done: make(chan struct{})}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	c.stdin = stdin
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = c.out, c.out, childGrace
	if err := clock.Start(cmd, func(err error) {
		c.err = err
		close(c.done)
	}); err != nil {
		return nil, err
	}
	return c, nil
}

// runChild runs cmd until it exits or ctx is done. If it fails, the error has its last output.
func runChild(ctx context.Context, cmd *exec.Cmd) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c, err := startChild(cmd, nil)
	if err != nil {
		return err
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		c.stop()
		return context.Cause(ctx)
	}
	if c.err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(cmd.Path), c.exitError())
	}
	return nil
}

// stop kills the process and waits for it to exit. It is idempotent.
func (c *childProcess) stop() {
	_ = c.cmd.Process.Kill()
	_ = c.stdin.Close()
	<-c.done
}

// quit sends a signal that asks the process to exit, and reports whether it did so before ctx ended or
// processStopTimeout passed.
func (c *childProcess) quit(ctx context.Context, signal os.Signal) bool {
	_ = c.cmd.Process.Signal(signal) // it may have exited already
	ctx, cancel := context.WithTimeout(ctx, processStopTimeout)
	defer cancel()
	select {
	case <-c.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// exitError returns why the process exited, with its last output, or nil if it is running.
func (c *childProcess) exitError() error {
	select {
	case <-c.done:
	default:
		return nil
	}
	err := c.err
	if err == nil {
		err = errors.New("exited unexpectedly")
	}
	return fmt.Errorf("%w%s", err, c.out.Quote("server"))
}
