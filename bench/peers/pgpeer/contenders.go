// Package pgpeer has the locks on PostgreSQL: ours, and its own advisory locks.
package pgpeer

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/testbed/servers"
)

// table holds the records of our lock.
const table = "lockproof_peers"

// Peers starts a server and names the locks on it. ttl is the lease of ours; advisory
// locks have none.
func Peers(ctx context.Context, ttl time.Duration) (*bench.PeerServer, error) {
	server, err := servers.StartPostgres(ctx)
	if err != nil {
		return nil, err
	}
	pool, err := connect(ctx, server.URL(), &adapter.Line{})
	if err == nil {
		err = postgres.CreateTable(ctx, pool, table)
		pool.Close()
	}
	if err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	settings := bench.DefaultSettings(ttl)
	return &bench.PeerServer{
		Name: "postgres", Describe: server.Describe(), Stop: server.Stop,
		Peers: []bench.Peer{ours(server.URL(), adapter.Watching(settings)), advisory(server.URL(), settings)},
		Notes: []string{"postgres: an advisory lock has no lease. It is free when the server sees its connection end, at once if a process dies, and only after TCP's timeouts if a machine does"},
	}, nil
}

// connect opens connections that line can cut.
func connect(ctx context.Context, url string, line *adapter.Line) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	config.ConnConfig.DialFunc = line.DialContext
	return pgxpool.NewWithConfig(ctx, config)
}

func ours(url string, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, o bench.ClientOptions) (*bench.Client, error) {
		line := &adapter.Line{}
		pool, err := connect(ctx, url, line)
		if err != nil {
			return nil, err
		}
		store, err := postgres.Open(ctx, pool, postgres.Config{Table: table})
		if err != nil {
			pool.Close()
			return nil, err
		}
		return adapter.Subject(reference.Name, store, line, func() {
			store.Close()
			pool.Close()
		}, settings, o)
	}
	return bench.Peer{Candidate: bench.Candidate{Name: bench.Ours, Settings: settings, Open: open}, Preset: bench.SameSettings}
}

func advisory(url string, settings subjects.Settings) bench.Peer {
	open := func(ctx context.Context, _ bench.ClientOptions) (*bench.Client, error) {
		line := &adapter.Line{}
		pool, err := connect(ctx, url, line)
		if err != nil {
			return nil, err
		}
		return adapter.Client(&advisoryClient{pool: pool, line: line, settings: settings}, settings), nil
	}
	return bench.Peer{
		Candidate: bench.Candidate{Name: "advisory lock", Settings: settings, Open: open}, Preset: bench.SameSettings,
		Notes: []string{"a connection for each lock that is held or waited for; the holder asks it every third of the others' lease whether it is there"},
	}
}
