package sdk

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/local"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completePostgres(k *backend.Kind) {
	k.Attach = attachByName("postgres", func(s subjects.Server) string { return local.PostgresURL(s.Address) })
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		server, err := servers.StartPostgres(ctx)
		if err != nil {
			return nil, err
		}
		p := postgresInstance{server, o}
		return namespace{p.create, p.connect, p.drop}.on(ctx, &server.Server, o)
	}
}

type postgresInstance struct {
	server *servers.Postgres
	o      backend.Options
}

func (p postgresInstance) create(ctx context.Context) error {
	pool, closePool, err := p.server.Connect(ctx, "", 0)
	if err != nil {
		return err
	}
	defer closePool()
	return errors.Join(postgres.CreateTable(ctx, pool, p.o.Namespace), postgres.CreateTable(ctx, pool, setup.BaselineNamespace(p.o)))
}

func (p postgresInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	pool, closePool, err := p.server.Connect(ctx, via, 2*setup.PingEvery(p.o))
	if err != nil {
		return nil, err
	}
	c, err := openStore(ctx, 2*setup.PingEvery(p.o), closePool, func(ctx context.Context) (*postgres.Store, error) {
		return postgres.Open(ctx, pool, postgres.Config{Table: p.o.Namespace, Logger: setup.NoWarnings})
	})
	if err != nil {
		return nil, err
	}
	c.Baseline = func(ctx context.Context, key string) (backend.Swap, error) {
		return postgresBaseline(ctx, pool, pgx.Identifier{setup.BaselineNamespace(p.o)}.Sanitize(), key)
	}
	config := pool.Config().ConnConfig
	c.Access.User, c.Access.Password, c.Access.TLS = config.User, config.Password, config.TLSConfig
	return c, nil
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

func (p postgresInstance) drop(ctx context.Context) error {
	pool, closePool, err := p.server.Connect(ctx, "", 0)
	if err != nil {
		return err
	}
	defer closePool()
	tables := pgx.Identifier{p.o.Namespace}.Sanitize() + ", " + pgx.Identifier{setup.BaselineNamespace(p.o)}.Sanitize()
	if _, err := pool.Exec(ctx, "DROP TABLE "+tables); err != nil {
		return fmt.Errorf("drop tables %s: %w", tables, err)
	}
	return nil
}
