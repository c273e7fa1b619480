package servers

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/lockproof/lockproof/internal/child"
)

// childGrace is how long after a child's end its output may still be read.
const childGrace = 2 * time.Second

// childProcess is a child process that ends with this one, even if this one is killed with
// signal 9: its standard input is a pipe that the kernel then closes, which the
// child must watch for, and on Linux the kernel kills it besides.
type childProcess struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	out   *child.Tail
	done  chan struct{} // closed when the process is gone and its output read
	err   error         // how it ended; valid once done is closed
}

// startChild starts cmd, whose standard streams it sets. The goroutine that it
// starts ends when the process does.
func startChild(cmd *exec.Cmd) (*childProcess, error) {
	c := &childProcess{cmd: cmd, out: &child.Tail{}, done: make(chan struct{})}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	c.stdin = stdin
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = c.out, c.out, childGrace
	if err := child.Start(cmd, func(err error) {
		c.err = err
		close(c.done)
	}); err != nil {
		return nil, err
	}
	return c, nil
}

// stop kills the process and waits until it is gone. It may be called more than
// once.
func (c *childProcess) stop() {
	_ = c.cmd.Process.Kill()
	_ = c.stdin.Close()
	<-c.done
}

// quit sends the process a signal upon which it ends in order, and waits until it is
// gone; one that takes longer than patience is killed.
func (c *childProcess) quit(signal os.Signal, patience time.Duration) {
	_ = c.cmd.Process.Signal(signal) // it may be gone already
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-c.done:
	case <-timer.C:
		c.stop()
	}
}

// ended returns how the process ended, with what it said last, or nil if it
// runs.
func (c *childProcess) ended() error {
	select {
	case <-c.done:
	default:
		return nil
	}
	err := c.err
	if err == nil {
		err = errors.New("it ended by itself")
	}
	return fmt.Errorf("%w; it said:\n%s", err, c.out)
}
