//go:build unix

package stopwatch

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time used by this process so far, or 0 if it
// is not available.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
