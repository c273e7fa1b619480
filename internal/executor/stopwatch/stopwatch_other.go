//go:build !unix

package stopwatch

import "time"

// cpuTime is not available on this system.
func cpuTime() time.Duration { return 0 }
