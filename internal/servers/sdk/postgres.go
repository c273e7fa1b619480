package sdk

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

func dialPostgres(ctx context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	pool, closePool, err := connect.Postgres(ctx, s.Endpoint(via, dialTimeout(o)))
	if err != nil {
		return nil, err
	}
	config := pool.Config().ConnConfig
	return &client{
		access: subject.Credentials{User: config.User, Password: config.Password, TLS: config.TLSConfig},
		create: func(ctx context.Context) error {
			return errors.Join(postgres.CreateTable(ctx, pool, o.Namespace), postgres.CreateTable(ctx, pool, setup.BaselineNamespace(o)))
		},
		drop: func(ctx context.Context) error { return dropPostgres(ctx, pool, o) },
		open: func(ctx context.Context) (lock.Store, error) {
			return postgres.Open(ctx, pool, postgres.Config{Table: o.Namespace, AllowUnsafe: true, Logger: setup.NoWarnings})
		},
		baseline: func(ctx context.Context, key string) (backend.Swap, error) {
			return postgresBaseline(ctx, pool, pgx.Identifier{setup.BaselineNamespace(o)}.Sanitize(), key)
		},
		close: closePool,
	}, nil
}

// postgresBaseline returns an UPDATE that is conditional on the last revision.
func postgresBaseline(ctx context.Context, pool *pgxpool.Pool, table, key string) (backend.Swap, error) {
	last := 0
	_, err := pool.Exec(ctx, "INSERT INTO "+table+" (key, revision, value) VALUES ($1, '0', '')", []byte(key))
	return func(ctx context.Context, value []byte) error {
		tag, err := pool.Exec(ctx, "UPDATE "+table+" SET revision = $3, value = $4 WHERE key = $1 AND revision = $2",
			[]byte(key), fmt.Sprint(last), fmt.Sprint(last+1), value)
		if err != nil {
			return err
		}
		if tag.RowsAffected() != 1 {
			return fmt.Errorf("conflicting write to %s", key)
		}
		last++
		return nil
	}, err
}

func dropPostgres(ctx context.Context, pool *pgxpool.Pool, o backend.Options) error {
	tables := pgx.Identifier{o.Namespace}.Sanitize() + ", " + pgx.Identifier{setup.BaselineNamespace(o)}.Sanitize()
	if _, err := pool.Exec(ctx, "DROP TABLE "+tables); err != nil {
		return fmt.Errorf("drop tables %s: %w", tables, err)
	}
	return nil
}
