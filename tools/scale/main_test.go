//go:build unix

package main

import (
	"math"
	"testing"
	"time"
)

func TestExtrapolate(t *testing.T) {
	b := extrapolate(perSeed{Worker: 3.6e6, Received: 500, Sent: 1000, Stored: 400}, perSeed{Server: 9e3, Coordinator: 18e3})
	for name, c := range map[string]struct{ got, want float64 }{
		"core hours": {b.CoreHours, 1000}, "hours": {b.Hours, 1.25}, "dollars": {b.Dollars, 50}, "seeds/s": {b.SeedsPerSecond, 1e9 / (1.25 * time.Hour.Seconds())},
		"received": {b.ReceivedMB, 111.11}, "sent": {b.SentMB, 222.22}, "server": {b.ServerCores, 2}, "coordinator": {b.CoordinatorCores, 4}, "stored": {b.StoredGB, 400},
	} {
		if math.Abs(c.got-c.want) > c.want/1000 {
			t.Errorf("%s: %f, want %f", name, c.got, c.want)
		}
	}
}
