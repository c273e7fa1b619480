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
	t.Log(a.Description)
	for _, c := range a.Peers {
		if c.Preset == bench.SameSettings {
			// A natslock holder learns of its loss only from the store, which it cannot
			// reach after a crash.
			natslock := c.Name == "natslock"
			t.Run(c.Name, func(t *testing.T) {
				peertest.Run(t, c, peertest.Options{Unsafe: natslock, NoLossNotice: natslock})
			})
		}
	}
}
