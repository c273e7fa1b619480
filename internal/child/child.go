// Package child starts processes that do not outlive this one, even if it is killed with
// signal 9.
package child

import (
	"os/exec"
	"runtime"
)

// Start starts cmd. On Linux the kernel kills the process when this one dies, or sends it the signal of
// EndsInOrder. Elsewhere the process must notice by itself, by the end of a pipe as its standard
// input.
//
// When the process is gone and its output was copied, ended is called with the result of
// cmd.Wait, in the goroutine that Start has started for this.
//
// The goroutine keeps its thread to itself until the process has ended: Linux sends the signal of
// a parent's death when the thread that forked dies, and the Go runtime ends threads as it
// likes.
func Start(cmd *exec.Cmd, ended func(error)) error {
	dieWithParent(cmd)
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			ended(cmd.Wait())
		}
	}()
	return <-started
}
