package scenario

import (
	"time"

	"github.com/lockproof/lockproof/history"
)

// Duration is a time.Duration that is encoded in JSON as text, such as "10s".
type Duration = history.Duration

// Limits of a scenario. Without minInterval, a retry every nanosecond would make a simulation run forever.
const (
	minInterval = time.Millisecond
	minTTL      = 30 * time.Millisecond
	maxDuration = 30 * 24 * time.Hour
)
