// Package child starts processes that do not outlive this one, even after SIGKILL. Begin with
// [Start]. A [Family] extends that to their descendants.
package child

import (
	"os/exec"
	"runtime"
)

// Start starts cmd. On Linux the kernel kills the child when this process dies; see
// [SetParentDeathSignal]. Elsewhere the child must watch for EOF on its standard input.
//
// After the child has exited, Start's goroutine calls ended with the result of cmd.Wait.
//
// That goroutine stays locked to its thread, because Linux sends the parent-death signal
// when the forking thread exits, and the Go runtime may end unlocked threads.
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
