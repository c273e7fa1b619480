//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// stopTimeout is how long locksim may take to exit after an interrupt, and its descendants after locksim.
	stopTimeout = 30 * time.Second
	// orphanPoll is the pause between two looks for descendants that have outlived locksim.
	orphanPoll = 10 * time.Millisecond
)

// A measurement has the figures of one run.
type measurement struct {
	Story  time.Duration `json:"story_ns,omitempty"` // 0 if no story was printed
	Exit   time.Duration `json:"exit_ns"`
	Status int           `json:"status"` // as a shell would report it
	CPU    time.Duration `json:"cpu_ns"`
	Limit  time.Duration `json:"limit_ns"`
	Load   float64       `json:"load"`
	// AtStory is set if the run was to be interrupted at its first story.
	AtStory bool `json:"at_story,omitempty"`
}

// An ending says when a run is interrupted.
type ending struct {
	limit   time.Duration // after this time
	atStory bool          // and, if set, at the first story
}

// observe runs cmd beside the given number of busy loops, interrupts it as "until" says, and copies its output to
// log. It waits for all children of this process, so nothing else may start one meanwhile.
func observe(ctx context.Context, cmd *exec.Cmd, busy int, until ending, log io.Writer) (measurement, error) {
	// The kernel adds the CPU time of a process to that of the parent that waits for it. As a subreaper, this
	// process becomes the parent of every descendant whose own parent has died.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return measurement{}, fmt.Errorf("cannot become a subreaper: %w", err)
	}
	loops, err := startBusyLoops(busy)
	if err != nil {
		return measurement{}, err
	}
	stopLoops := sync.OnceFunc(func() { stopBusyLoops(loops) })
	defer stopLoops()

	started := time.Now()
	output := &transcript{started: started, log: log}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if until.atStory {
		output.atStory = cancel
	}
	cmd.Stdout = output.stream()
	cmd.Stderr = output.stream()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.WaitDelay = stopTimeout
	if err := cmd.Start(); err != nil {
		return measurement{}, err
	}
	stopWatching := interruptAtLimit(ctx, cmd.Process, until.limit)
	status, cpu, waitErr := waitFor(cmd.Process.Pid)
	m := measurement{Exit: time.Since(started), Status: status, CPU: cpu, Limit: until.limit, AtStory: until.atStory}
	stopWatching()
	stopLoops()

	orphansCPU, orphansErr := waitForOrphans()
	m.CPU += orphansCPU
	_ = cmd.Wait() // It fails because the process is gone, but it waits for the rest of the output.
	m.Story = output.firstStory
	m.Load, err = loadAverage()
	return m, errors.Join(waitErr, orphansErr, err)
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

// waitFor waits for a child, and returns its exit status. Meanwhile it waits for the orphans that exit, as init
// would. The CPU time is the sum for all of those processes.
func waitFor(pid int) (status int, cpu time.Duration, err error) {
	for {
		var state unix.WaitStatus
		var usage unix.Rusage
		exited, err := unix.Wait4(-1, &state, 0, &usage)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return 0, 0, fmt.Errorf("wait: %w", err)
		}
		cpu += cpuTime(usage)
		if exited == pid {
			return exitStatus(state), cpu, nil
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

// waitForOrphans waits until this process has no children, and returns their CPU time.
func waitForOrphans() (cpu time.Duration, err error) {
	deadline := time.Now().Add(stopTimeout)
	for time.Now().Before(deadline) {
		var usage unix.Rusage
		exited, err := unix.Wait4(-1, nil, unix.WNOHANG, &usage)
		switch {
		case errors.Is(err, unix.ECHILD):
			return cpu, nil
		case err != nil:
			return 0, fmt.Errorf("wait: %w", err)
		case exited == 0:
			time.Sleep(orphanPoll)
		default:
			cpu += cpuTime(usage)
		}
	}
	return 0, errors.New("locksim has left processes behind, which would disturb the next run")
}

func cpuTime(usage unix.Rusage) time.Duration {
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// startBusyLoops starts n processes that do nothing but use the CPU.
func startBusyLoops(n int) ([]*exec.Cmd, error) {
	var loops []*exec.Cmd
	for range n {
		loop := exec.Command("sh", "-c", "while :; do :; done")
		loop.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := loop.Start(); err != nil {
			stopBusyLoops(loops)
			return nil, err
		}
		loops = append(loops, loop)
	}
	return loops, nil
}

// stopBusyLoops kills the loops and waits for them, so that they are not taken for orphans.
func stopBusyLoops(loops []*exec.Cmd) {
	for _, loop := range loops {
		_ = loop.Process.Kill()
		_ = loop.Wait() // It reports the signal.
	}
}

// loadAverage returns the host's load average over the last minute.
func loadAverage() (load float64, err error) {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0, err
	}
	_, err = fmt.Sscan(string(text), &load)
	return load, err
}
