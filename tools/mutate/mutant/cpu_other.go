//go:build !linux && !darwin

package mutant

import "time"

// CPUTime returns 0 on this platform, so hangs are detected by timeout.
func CPUTime() time.Duration { return 0 }

func limitCPU(uint64) error { return nil }
