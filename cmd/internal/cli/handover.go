package cli

import (
	"os"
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
	code, err := runChild(h.Path, args)
	if err == nil {
		os.Exit(code)
	}
	return err
}
