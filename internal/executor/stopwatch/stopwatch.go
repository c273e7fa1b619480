// Package stopwatch measures the speed of Lockproof itself. No verdict depends on it.
package stopwatch

import (
	"runtime"
	"time"
)

// Stopwatch measures wall-clock time and CPU time.
type Stopwatch struct {
	started time.Time
	cpu     time.Duration
}

// Start returns a running Stopwatch.
func Start() Stopwatch { return Stopwatch{time.Now(), cpuTime()} }

// Read returns the wall-clock time and the CPU time of this process since Start. If CPU time is not
// available, it is estimated from the number of workers and cores.
func (w Stopwatch) Read(workers int) (wall, cpu time.Duration) {
	wall = time.Since(w.started)
	if now := cpuTime(); now > w.cpu {
		return wall, now - w.cpu
	}
	return wall, wall * time.Duration(max(1, min(workers, runtime.GOMAXPROCS(0))))
}
