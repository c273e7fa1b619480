// Package etcdpeer compares the reference lock with etcd's concurrency.Mutex.
package etcdpeer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/servers"
)

// Peers finds or starts a server and returns its peers. ttl applies to bench.SameSettings.
// It must be whole seconds and at least 2s, the shortest lease that etcd grants with its
// default election timeout.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	if ttl < 2*time.Second || ttl%time.Second != 0 {
		return nil, fmt.Errorf("etcd: ttl %s must be whole seconds and at least 2s", ttl)
	}
	s, err := servers.StartEtcd(ctx)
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

func referencePeer(s *servers.Etcd, preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		client, err := newClient(s, dialer)
		if err != nil {
			return nil, err
		}
		store, err := etcd.Open(ctx, client, etcd.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			return nil, errors.Join(err, client.Close())
		}
		closeStore := func() {
			store.Close()
			_ = client.Close()
		}
		return adapter.Subject(reference.Name, store, dialer, closeStore, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.ReferencePeer, Settings: settings, Open: open}, Preset: preset}
}

func mutex(s *servers.Etcd, preset bench.Preset, settings subjects.Settings) bench.Peer {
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

// dialTimeout bounds the connection of a new client.
const dialTimeout = 10 * time.Second

// newClient returns a client that connects through dialer. It makes one request, so that
// no benchmark includes the time to connect.
func newClient(s *servers.Etcd, dialer *adapter.Dialer) (*clientv3.Client, error) {
	client, err := s.Connect("", dialTimeout, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	}))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	if _, err := client.MemberList(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("etcd: connect to %s: %w", s.Address(), err), client.Close())
	}
	return client, nil
}
