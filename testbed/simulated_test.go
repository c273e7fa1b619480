package testbed

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/sim"
)

// The server starts and restarts in the simulator, with the same trace each time.
func TestSimNATSRestartIsDeterministic(t *testing.T) {
	slow.Test(t)
	service, err := simNATSKind.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	hash := func() uint64 {
		w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		ready := service.Start(w.Server(0), backend.Options{Namespace: "test"}, func(err error) { t.Error(err) })
		from := time.Now()
		for _, end := range []time.Duration{2 * time.Second, 4 * time.Second} {
			if err := w.Run(end); err != nil {
				t.Fatal(err)
			}
			if !ready() {
				t.Errorf("it is not ready at %s", end)
			}
			w.Server(0).Crash(time.Second)
		}
		t.Log(service.Description, "twice in", time.Since(from))
		return w.Hash()
	}
	if a, b := hash(), hash(); a != b {
		t.Errorf("two hashes: %016x, %016x", a, b)
	}
}
