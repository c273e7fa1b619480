package etcdpeer_test

import (
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/bench/peers/adapter/peertest"
	"github.com/lockproof/lockproof/bench/peers/etcdpeer"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// The logger that rotates etcd's files is started once and for all.
		goleak.IgnoreTopFunction("gopkg.in/natefinch/lumberjack%2ev2.(*Logger).millRun"))
}

// The server of the comparison is of a later release than those that are installed.
func TestTheBackendKeepsTheContract(t *testing.T) {
	s, err := etcdpeer.Start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	open := func() *etcd.Store {
		client, err := s.Client(&adapter.Dialer{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		store, err := etcd.Open(client, etcd.Config{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(store.Close)
		return store
	}
	store := open()
	options := backendtest.Options{Other: open(), Timeout: 30 * time.Second}
	for _, c := range backendtest.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			if why := c.Skip(store); why != "" {
				t.Skip(why)
			}
			if err := c.Run(t.Context(), store, options); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestPeers(t *testing.T) {
	a, err := etcdpeer.Peers(t.Context(), 2*time.Second)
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
