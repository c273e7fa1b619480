package pgpeer_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/bench/peers/adapter/peertest"
	"github.com/lockproof/lockproof/bench/peers/pgpeer"
	"github.com/lockproof/lockproof/testbed/require"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestPeers(t *testing.T) {
	require.Enabled(t, "postgres")
	s, err := pgpeer.Peers(t.Context(), 2*time.Second)
	require.Available(t, "postgres", err)
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	for _, c := range s.Peers {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			peertest.Run(t, c, peertest.Options{})
		})
	}
}
