package lock

import (
	"time"

	"golang.org/x/sys/unix"
)

// bootTime reads CLOCK_MONOTONIC_RAW, which on macOS counts while the machine sleeps (clock_gettime(3)).
func bootTime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &ts) // it fails only for an unknown clock
	return time.Duration(ts.Nano())
}
