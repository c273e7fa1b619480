//go:build linux

// Package meter measures what a command costs, together with all the processes that it starts.
package meter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// stopTimeout is how long a command may take to exit after an interrupt, and its descendants after it.
	stopTimeout = 30 * time.Second
	// orphanPoll is the pause between two looks for descendants that have outlived the command.
	orphanPoll = 10 * time.Millisecond
)

// Usage is what a command has cost.
type Usage struct {
	// Wall lasts until the command exits. CPU includes its descendants, even killed ones.
	Wall, CPU time.Duration
	// Peak is the most resident memory that any one of those processes has had, in bytes.
	Peak int64
	// Status is the exit status, as a shell would report it.
	Status int
}

// add counts a process that has ended.
func (u *Usage) add(process unix.Rusage) {
	u.CPU += time.Duration(process.Utime.Nano() + process.Stime.Nano())
	u.Peak = max(u.Peak, int64(process.Maxrss)<<10) //nolint:unconvert // it is an int32 on 32-bit systems
}

// Run runs cmd, and interrupts it after the limit or when ctx ends. Once cmd has exited, Run calls exited, which
// must end any other child of this process. It then waits for all children, so nothing may start one meanwhile.
func Run(ctx context.Context, cmd *exec.Cmd, limit time.Duration, exited func()) (Usage, error) {
	// The kernel adds the CPU time of a process to that of the parent that waits for it. As a subreaper, this
	// process becomes the parent of every descendant whose own parent has died.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return Usage{}, fmt.Errorf("cannot become a subreaper: %w", err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = stopTimeout
	started := time.Now()
	if err := cmd.Start(); err != nil {
		return Usage{}, err
	}
	stopWatching := interruptAtLimit(ctx, cmd.Process, limit)
	var u Usage
	waitErr := u.waitFor(cmd.Process.Pid)
	u.Wall = time.Since(started)
	stopWatching()
	exited()
	orphansErr := u.waitForOrphans()
	_ = cmd.Wait() // It fails because the process is gone, but it waits for the rest of the output.
	return u, errors.Join(waitErr, orphansErr)
}

// interruptAtLimit interrupts a process when the limit has passed or ctx is done, and kills the process if it does
// not exit. The caller calls stop once the process has exited.
func interruptAtLimit(ctx context.Context, p *os.Process, limit time.Duration) (stop func()) {
	exited := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-exited:
			return
		case <-ctx.Done():
		case <-time.After(limit):
		}
		_ = p.Signal(os.Interrupt) // It may just have exited.
		select {
		case <-exited:
		case <-time.After(stopTimeout):
			_ = p.Kill()
		}
	})
	return func() {
		close(exited)
		watcher.Wait()
	}
}

// waitFor waits for a child, and stores its exit status. Meanwhile it waits for the orphans that exit, as init
// would. It counts all of those processes.
func (u *Usage) waitFor(pid int) error {
	for {
		var state unix.WaitStatus
		var usage unix.Rusage
		exited, err := unix.Wait4(-1, &state, 0, &usage)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return fmt.Errorf("wait: %w", err)
		}
		u.add(usage)
		if exited == pid {
			u.Status = exitStatus(state)
			return nil
		}
	}
}

// exitStatus returns the status that a shell would report, which is 128 plus the number of a fatal signal.
func exitStatus(state unix.WaitStatus) int {
	if state.Signaled() {
		return 128 + int(state.Signal())
	}
	return state.ExitStatus()
}

// waitForOrphans waits until this process has no children, and counts them.
func (u *Usage) waitForOrphans() error {
	deadline := time.Now().Add(stopTimeout)
	for time.Now().Before(deadline) {
		var usage unix.Rusage
		exited, err := unix.Wait4(-1, nil, unix.WNOHANG, &usage)
		switch {
		case errors.Is(err, unix.ECHILD):
			return nil
		case err != nil:
			return fmt.Errorf("wait: %w", err)
		case exited == 0:
			time.Sleep(orphanPoll)
		default:
			u.add(usage)
		}
	}
	return errors.New("the command has left processes behind, which would disturb the next run")
}
