package protocol

import (
	"time"
	"unsafe"
)

// Clock IDs. WASI preview 1 has no clock that counts during suspend. The simulator provides one
// under Linux's ID for CLOCK_BOOTTIME; other hosts reject it.
const (
	clockMonotonic = 1
	clockBoottime  = 7
)

//go:wasmimport wasi_snapshot_preview1 clock_time_get
//go:noescape
func clockTimeGet(clock uint32, precision uint64, reading unsafe.Pointer) (errno uint32)

// Monotonic reads the monotonic clock of the host. ok is false on systems where this package
// cannot read a clock that all programs of the run share.
func Monotonic() (reading time.Duration, ok bool) {
	var ns uint64
	errno := clockTimeGet(clockBoottime, 1, unsafe.Pointer(&ns))
	if errno != 0 {
		errno = clockTimeGet(clockMonotonic, 1, unsafe.Pointer(&ns))
	}
	return time.Duration(ns), errno == 0
}
