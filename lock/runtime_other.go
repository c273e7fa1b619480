//go:build !linux && !darwin

package lock

import "time"

func bootTime() time.Duration { return sinceStart() }
