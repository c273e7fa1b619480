//go:build !linux

package protocol

import "time"

// Monotonic is not available on this system: ok is false.
func Monotonic() (reading time.Duration, ok bool) { return 0, false }
