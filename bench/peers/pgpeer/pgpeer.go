// Package pgpeer compares the reference lock with PostgreSQL's advisory locks.
package pgpeer

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/servers"
)

// table holds the reference lock's records.
const table = "lockproof_peers"

// Peers finds or starts a server and returns its peers. ttl applies to the reference lock;
// advisory locks have no lease.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	server, err := servers.StartPostgres(ctx)
	if err != nil {
		return nil, err
	}
	pool, err := connect(ctx, server.URL(), &adapter.Dialer{})
	if err == nil {
		err = postgres.CreateTable(ctx, pool, table)
		pool.Close()
	}
	if err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	settings := bench.DefaultSettings(ttl)
	return &bench.PeerServer{
		Name: "postgres", Description: server.Describe(), Stop: server.Stop,
		Peers: []bench.Peer{referencePeer(server.URL(), adapter.Watching(settings)), advisory(server.URL(), settings)},
		Notes: []string{"postgres: an advisory lock has no lease. It is free when the server sees its connection end, at once if a process dies, and only after TCP's timeouts if a machine does"},
	}, nil
}

// connect opens a pool that connects through dialer.
func connect(ctx context.Context, url string, dialer *adapter.Dialer) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	config.ConnConfig.DialFunc = dialer.DialContext
	return pgxpool.NewWithConfig(ctx, config)
}

func referencePeer(url string, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		pool, err := connect(ctx, url, dialer)
		if err != nil {
			return nil, err
		}
		store, err := postgres.Open(ctx, pool, postgres.Config{Table: table, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			pool.Close()
			return nil, err
		}
		return adapter.Subject(reference.Name, store, dialer, func() {
			store.Close()
			pool.Close()
		}, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.ReferencePeer, Settings: settings, Open: open}, Preset: bench.SameSettings}
}

func advisory(url string, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, _ bench.ClientOptions) (*bench.Client, error) {
		dialer := &adapter.Dialer{}
		pool, err := connect(ctx, url, dialer)
		if err != nil {
			return nil, err
		}
		return adapter.Client(&advisoryClient{pool: pool, dialer: dialer, settings: settings}, settings), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "advisory lock", Settings: settings, Open: open}, Preset: bench.SameSettings,
		Notes: []string{"a connection for each lock that is held or waited for; the holder pings it every ttl/3"},
	}
}
