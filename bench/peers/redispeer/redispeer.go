// Package redispeer compares the reference lock with redsync and redislock.
package redispeer

import (
	"context"
	"errors"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/servers"
)

// Library versions, as pinned in go.mod.
const (
	redsyncModule   = "github.com/go-redsync/redsync/v4 v4.18.1"
	redislockModule = "github.com/bsm/redislock v0.9.4"
)

// Peers finds or starts a server and returns its peers. ttl applies to bench.SameSettings.
// A server started here keeps nothing on disk.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	server, err := servers.StartRedis(ctx, "--appendonly", "no")
	if err != nil {
		return nil, err
	}
	s, err := server.Options()
	if err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	same := bench.DefaultSettings(ttl)
	published := bench.DefaultSettings(redsyncTTL)
	published.PollEvery = redsyncPoll
	return &bench.PeerServer{
		Name: "redis", Description: server.Describe(), Stop: server.Stop,
		Peers: []bench.Peer{
			referencePeer(s, bench.PublishedSettings, bench.DefaultSettings(0)),
			redsyncOn(s, bench.PublishedSettings, published),
			referencePeer(s, bench.SameSettings, same),
			redsyncOn(s, bench.SameSettings, same),
			redislockOn(s, same),
		},
		Notes: []string{"redis: redislock has no published lease or retry to measure; it is measured with the same settings only"},
	}, nil
}

func referencePeer(s *goredis.Options, preset bench.Preset, settings subjects.Settings) bench.Peer {
	settings = adapter.Watching(settings)
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		client := newClient(s, dialer)
		store, err := redis.Open(ctx, client, redis.Config{Unchecked: true}) // persistence is off, as for the other peers
		if err != nil {
			return nil, errors.Join(err, client.Close())
		}
		return adapter.Subject(reference.Name, store, dialer, func() {
			store.Close()
			_ = client.Close()
		}, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.ReferencePeer, Settings: settings, Open: open}, Preset: preset}
}

func redsyncOn(s *goredis.Options, preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(context.Context, bench.ClientOptions) (*bench.Client, error) {
		return adapter.Client(newRedsync(s, preset, settings), settings), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "redsync", Settings: settings, Open: open}, Preset: preset, Module: redsyncModule,
		Notes: []string{"on one Redis; renewed by Extend at a third of the lease, and Lock called again after its 32 tries: the library does neither"},
	}
}

func redislockOn(s *goredis.Options, settings subjects.Settings) bench.Peer {
	open := func(context.Context, bench.ClientOptions) (*bench.Client, error) {
		return adapter.Client(newRedislock(s, settings), settings), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "redislock", Settings: settings, Open: open}, Preset: bench.SameSettings, Module: redislockModule,
		Notes: []string{"renewed by Refresh at a third of the lease, with LinearBackoff: the library has neither by default"},
	}
}

// newClient returns a client that connects through dialer. Retries are disabled, because
// retrying a write that succeeded would report a conflict.
func newClient(server *goredis.Options, dialer *adapter.Dialer) *goredis.Client {
	options := *server
	options.Dialer, options.MaxRetries, options.DisableIdentity = dialer.DialContext, -1, true
	return goredis.NewClient(&options)
}
