package kubepeer_test

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter/peertest"
	"github.com/lockproof/lockproof/bench/peers/kubepeer"
	"github.com/lockproof/lockproof/testbed/require"
)

func TestPeers(t *testing.T) {
	require.Enabled(t, "kubernetes")
	a, err := kubepeer.Peers(t.Context(), 3*time.Second)
	require.Available(t, "kubernetes", err)
	t.Cleanup(func() {
		if err := a.Stop(); err != nil {
			t.Error(err)
		}
	})
	t.Log(a.Description)
	for _, c := range a.Peers {
		if c.Preset == bench.SameSettings {
			t.Run(c.Name, func(t *testing.T) {
				t.Parallel()
				peertest.Run(t, c, peertest.Options{})
			})
		}
	}
}

func TestPeersInvalidTTL(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 2500 * time.Millisecond} {
		if _, err := kubepeer.Peers(t.Context(), ttl); err == nil {
			t.Errorf("%s", ttl)
		}
	}
}
