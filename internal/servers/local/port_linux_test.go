package local

import (
	"context"
	"math/rand/v2"
	"os/exec"
	"sync"
	"testing"
)

func TestPortIsFreeWhileProcessesStart(t *testing.T) {
	// Outside the range of ports that the tests of other packages may take.
	port := firstPort/2 + rand.IntN(firstPort/2)
	for port > 0 && checkPort(port) != nil {
		port--
	}
	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	starting.Go(func() {
		defer stop()
		for i := 0; i < 300 && ctx.Err() == nil; i++ {
			if err := exec.Command("true").Run(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for ctx.Err() == nil {
		if err := checkPort(port); err != nil {
			t.Fatal(err)
		}
	}
}

// Nothing listens on these ports. Without reservations, about twenty would be drawn twice.
func TestPortIsReservedOnce(t *testing.T) {
	taken := map[int]bool{}
	for range 500 {
		var r reservation
		t.Cleanup(r.release)
		port, err := r.reserve()
		if err != nil || taken[port] {
			t.Fatalf("port %d, reserved before: %t; %v", port, taken[port], err)
		}
		taken[port] = true
	}
}
