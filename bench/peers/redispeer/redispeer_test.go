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

// each runs a test on redis-server, if it is installed, and on miniredis.
func each(t *testing.T, test func(*testing.T, *redispeer.Server)) {
	for _, kind := range []string{"redis-server", "miniredis"} {
		t.Run(kind, func(t *testing.T) {
			var s *redispeer.Server
			var err error
			if kind == "miniredis" {
				s, err = redispeer.StartMini()
			} else {
				s, err = redispeer.StartReal(t.Context())
			}
			require.Server(t, "redis", err)
			t.Cleanup(func() {
				if err := s.Stop(); err != nil {
					t.Error(err)
				}
			})
			t.Log(s.Describe())
			test(t, s)
		})
	}
}

func TestPeers(t *testing.T) {
	each(t, func(t *testing.T, s *redispeer.Server) {
		for _, c := range redispeer.PeersOn(s, 2*time.Second).Peers {
			if c.Preset == bench.SameSettings {
				t.Run(c.Name, func(t *testing.T) {
					t.Parallel()
					peertest.Run(t, c, peertest.Options{})
				})
			}
		}
	})
}
