package lock

import (
	"syscall"
	"time"
	"unsafe"
)

// clockBoottime is CLOCK_BOOTTIME of clock_gettime(2).
const clockBoottime = 7

func bootTime() time.Duration { return readClock(clockBoottime) }

// readClock reads the kernel clock id, or Go's monotonic clock if the kernel lacks it
// (CLOCK_BOOTTIME needs Linux 2.6.39).
func readClock(id uintptr) time.Duration {
	var ts syscall.Timespec
	_, _, errno := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0)
	if errno != 0 {
		return sinceStart()
	}
	return time.Duration(ts.Nano())
}
