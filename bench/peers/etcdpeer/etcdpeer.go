package etcdpeer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/version"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// Peers finds or starts a server and returns its peers. ttl applies to bench.SameSettings.
// It must be whole seconds and at least 2s, the shortest lease that etcd grants with its
// default election timeout.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	if ttl < 2*time.Second || ttl%time.Second != 0 {
		return nil, fmt.Errorf("etcd: a lease of %s: it must be whole seconds, at least 2 (a shorter one is granted as 2 s)", ttl)
	}
	s, err := Start(ctx)
	if err != nil {
		return nil, err
	}
	same := adapter.Watching(bench.DefaultSettings(ttl))
	published := adapter.Watching(bench.DefaultSettings(defaultTTL)) // also renewed every TTL/3
	return &bench.PeerServer{
		Name: "etcd", Description: s.Describe(), Stop: s.Stop,
		Peers: []bench.Peer{
			referencePeer(s, bench.PublishedSettings, adapter.Watching(bench.DefaultSettings(0))),
			mutex(s, bench.PublishedSettings, published),
			referencePeer(s, bench.SameSettings, same),
			mutex(s, bench.SameSettings, same),
		},
	}, nil
}

func referencePeer(s *Server, preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(_ context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		client, err := s.Client(dialer)
		if err != nil {
			return nil, err
		}
		store, err := etcd.Open(client, etcd.Config{})
		if err != nil {
			return nil, errors.Join(err, client.Close())
		}
		hangUp := func() {
			store.Close()
			_ = client.Close()
		}
		return adapter.Subject(reference.Name, store, dialer, hangUp, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.ReferencePeer, Settings: settings, Open: open}, Preset: preset}
}

func mutex(s *Server, preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(context.Context, bench.ClientOptions) (*bench.Client, error) {
		client, err := newMutexClient(s, settings)
		if err != nil {
			return nil, err
		}
		return adapter.Client(client, settings), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "etcd-mutex", Settings: settings, Open: open}, Preset: preset,
		Module: "go.etcd.io/etcd/client/v3/concurrency " + version.Version,
		Notes:  []string{"one Session per client, opened before anything is timed; its length is in whole seconds"},
	}
}
