package cli

import (
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
)

// HandOverError is the error of a command that has done nothing yet, because the program at Path must run it.
type HandOverError struct{ Path string }

func (h *HandOverError) Error() string { return "this command must be run by " + h.Path }

// exec replaces this process with that program. It returns only if that cannot be started.
func (h *HandOverError) exec(args ...string) error {
	if runtime.GOOS != "windows" {
		return &os.PathError{Op: "exec", Path: h.Path, Err: syscall.Exec(h.Path, append([]string{h.Path}, args...), os.Environ())}
	}
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // the console interrupts the child too
	cmd := exec.Command(h.Path, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		return err
	}
	os.Exit(cmd.ProcessState.ExitCode())
	return nil
}
