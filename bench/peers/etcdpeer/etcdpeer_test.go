package etcdpeer_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter/peertest"
	"github.com/lockproof/lockproof/bench/peers/etcdpeer"
	"github.com/lockproof/lockproof/testbed/require"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestPeers(t *testing.T) {
	a, err := etcdpeer.Peers(t.Context(), 2*time.Second)
	require.Available(t, "etcd", err)
	t.Cleanup(func() {
		if err := a.Stop(); err != nil {
			t.Error(err)
		}
	})
	t.Log(a.Description)
	for _, c := range a.Peers {
		if c.Preset == bench.SameSettings {
			t.Run(c.Name, func(t *testing.T) { peertest.Run(t, c, peertest.Options{}) })
		}
	}
}

func TestPeersInvalidTTL(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 2500 * time.Millisecond} {
		if _, err := etcdpeer.Peers(t.Context(), ttl); err == nil {
			t.Errorf("%s", ttl)
		}
	}
}
