//go:build !linux

package stall

import (
	"time"
)

// threads measures nothing on this system: only Linux reports how long a thread waited for a CPU.
// Stalls are detected only through late timers.
type threads struct{}

func threadsOf(int) *threads { return &threads{} }

func (*threads) sample(bool, func(time.Time, time.Duration)) {}

func (*threads) close() {}

func (*threads) count() int { return 0 }
