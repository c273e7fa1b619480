package local

import (
	"context"
	"math/rand/v2"
	"os/exec"
	"sync"
	"testing"
)

func TestPortIsFreeWhileProcessesStart(t *testing.T) {
	// Not from freePorts, whose ports the tests of other packages may take.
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
