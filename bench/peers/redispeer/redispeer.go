package redispeer

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// Library versions, as pinned in go.mod.
const (
	redsyncModule   = "github.com/go-redsync/redsync/v4 v4.18.1"
	redislockModule = "github.com/bsm/redislock v0.9.4"
)

// Peers finds or starts a server and returns its peers. ttl applies to bench.SameSettings.
// A server started here keeps nothing on disk.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	s, err := Start(ctx)
	if err != nil {
		return nil, err
	}
	return PeersOn(s, ttl), nil
}

// PeersOn are the locks on a server that runs.
func PeersOn(s *Server, ttl time.Duration) *bench.PeerServer {
	same := bench.DefaultSettings(ttl)
	published := bench.DefaultSettings(redsyncTTL)
	published.PollEvery = redsyncPoll
	return &bench.PeerServer{
		Name: "redis", Description: s.Describe(), Stop: s.Stop,
		Peers: []bench.Peer{
			referencePeer(s, bench.PublishedSettings, bench.DefaultSettings(0)),
			redsyncOn(s, bench.PublishedSettings, published),
			referencePeer(s, bench.SameSettings, same),
			redsyncOn(s, bench.SameSettings, same),
			redislockOn(s, same),
		},
		Notes: []string{"redis: redislock has no published lease or retry to measure; it is measured with the same settings only"},
	}
}

func referencePeer(s *Server, preset bench.Preset, settings subjects.Settings) bench.Peer {
	settings = adapter.Watching(settings)
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		client := s.Client(dialer)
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

func redsyncOn(s *Server, preset bench.Preset, settings subjects.Settings) bench.Peer {
	open := func(context.Context, bench.ClientOptions) (*bench.Client, error) {
		return adapter.Client(newRedsync(s, preset, settings), settings), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "redsync", Settings: settings, Open: open}, Preset: preset, Module: redsyncModule,
		Notes: []string{"on one Redis; renewed by Extend at a third of the lease, and Lock called again after its 32 tries: the library does neither"},
	}
}

func redislockOn(s *Server, settings subjects.Settings) bench.Peer {
	open := func(context.Context, bench.ClientOptions) (*bench.Client, error) {
		return adapter.Client(newRedislock(s, settings), settings), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "redislock", Settings: settings, Open: open}, Preset: bench.SameSettings, Module: redislockModule,
		Notes: []string{"renewed by Refresh at a third of the lease, with LinearBackoff: the library has neither by default"},
	}
}
