//go:build !lite

package connect

import (
	"context"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/lock"
)

var postgresKind = Kind{
	Name: "postgres", Server: "a connection string; without one, PGHOST and what else psql reads", Variable: "LOCKPROOF_POSTGRES_URL",
	Container: `a table, or SCHEMA.TABLE; default "` + defaultContainer + `"`, Open: openPostgres,
}

func openPostgres(ctx context.Context, o Options) (lock.Store, func(), error) {
	o = o.complete("LOCKPROOF_POSTGRES_URL")
	config, err := pgxpool.ParseConfig(o.Server)
	if err != nil {
		return nil, nil, err
	}
	config.ConnConfig.ConnectTimeout = 2 * o.PingEvery
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, nil, err
	}
	store, err := openOrCreate(o, func() (*postgres.Store, error) {
		return postgres.Open(ctx, pool, postgres.Config{Table: o.Container})
	}, func() error {
		return postgres.CreateTable(ctx, pool, o.Container)
	})
	if err != nil {
		pool.Close()
		return nil, nil, err
	}
	return store, func() {
		store.Close()
		pool.Close()
	}, nil
}
