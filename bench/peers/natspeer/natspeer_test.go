package natspeer_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter/peertest"
	"github.com/lockproof/lockproof/bench/peers/natspeer"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestPeers(t *testing.T) {
	a, err := natspeer.Peers(t.Context(), 2*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.Stop(); err != nil {
			t.Error(err)
		}
	})
	t.Log(a.Describe)
	for _, c := range a.Peers {
		if c.Preset == bench.SameSettings {
			// A holder of natslock learns of its loss from the store alone, which a
			// crashed one cannot reach.
			natslock := c.Name == "natslock"
			t.Run(c.Name, func(t *testing.T) {
				peertest.Run(t, c, peertest.Options{Unsafe: natslock, NoLossNotice: natslock})
			})
		}
	}
}
