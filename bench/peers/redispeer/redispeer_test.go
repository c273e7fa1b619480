package redispeer_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter/peertest"
	"github.com/lockproof/lockproof/bench/peers/redispeer"
	"github.com/lockproof/lockproof/testbed/require"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestPeers(t *testing.T) {
	s, err := redispeer.Peers(t.Context(), 2*time.Second)
	require.Available(t, "redis", err)
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	t.Log(s.Description)
	for _, c := range s.Peers {
		if c.Preset == bench.SameSettings {
			t.Run(c.Name, func(t *testing.T) {
				t.Parallel()
				peertest.Run(t, c, peertest.Options{})
			})
		}
	}
}
