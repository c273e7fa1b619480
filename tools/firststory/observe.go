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

	"github.com/lockproof/lockproof/tools/internal/meter"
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
	loops, err := startBusyLoops(busy)
	if err != nil {
		return measurement{}, err
	}
	stopLoops := sync.OnceFunc(func() { stopBusyLoops(loops) })
	defer stopLoops()

	output := &transcript{started: time.Now(), log: log}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if until.atStory {
		output.atStory = cancel
	}
	cmd.Stdout = output.stream()
	cmd.Stderr = output.stream()
	used, runErr := meter.Run(ctx, cmd, until.limit, stopLoops)
	m := measurement{Exit: used.Wall, Status: used.Status, CPU: used.CPU, Limit: until.limit, AtStory: until.atStory}
	m.Story = output.firstStory
	m.Load, err = loadAverage()
	return m, errors.Join(runErr, err)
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
