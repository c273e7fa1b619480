package cli

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"
)

// Main is [Run] for the main function of a process. It also sees to it that a crash is not mistaken
// for a result.
//
// After a panic on any goroutine, or a fatal error such as a lack of memory, Go exits with code 2. Our
// commands use that code for an unknown verdict. So Main has the runtime raise SIGABRT instead, which
// a shell reports as 134. Windows has no such signal, and keeps the code 2.
func Main(root *cobra.Command, args []string) int {
	if os.Getpid() != 1 {
		debug.SetTraceback("crash")
		return Run(root, args, os.Stdout, os.Stderr)
	}
	// The first process of a container is immune to its own signals, so the runtime would fall back
	// to the code 2. Leave the work to a second process.
	self, err := os.Executable()
	code := 0
	if err == nil {
		code, err = runChild(self, os.Args[1:])
	}
	if err != nil {
		PrintMessage(os.Stderr, root.Name(), ErrorLine(err))
		return exitCannotRun
	}
	return code
}

// Crashed reports whether a process that began with [Main] has ended with a crash of its own.
func Crashed(state *os.ProcessState) bool {
	status, ok := state.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGABRT
}

// exitSignal plus the number of a signal is how a shell reports a process that the signal has killed.
const exitSignal = 128

// runChild runs a program in the place of this process, and returns its exit code. It is for the
// cases in which this process cannot be replaced.
func runChild(path string, args []string) (code int, err error) {
	cmd := exec.Command(path, args...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, interrupts()...)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			_ = cmd.Process.Signal(s) // fails on Windows, whose console interrupts the child too
		case err := <-exited:
			if err != nil && !errors.As(err, new(*exec.ExitError)) {
				return 0, err
			}
			if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
				return exitSignal + int(status.Signal()), nil
			}
			return cmd.ProcessState.ExitCode(), nil
		}
	}
}
