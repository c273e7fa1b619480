//go:build !lite

package testbed

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var postgresKind = backend.Kind{
	Name: "postgres", Server: "postgres", Faults: wired,
	Summary: "PostgreSQL: LOCKPROOF_POSTGRES_URL, or the one that is installed, as a child process",
	Open:    openPostgres, Attach: attachPostgres, Restarts: func() bool { return servers.PostgresURL() == "" },
}

// attachPostgres is Connect in another process.
func attachPostgres(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
	pool, hangUp, err := servers.AttachPostgres(ctx, s.Address, 2*pingEvery(o))
	if err != nil {
		return nil, nil, err
	}
	o.Namespace = s.Namespace
	return openPostgresStore(ctx, pool, hangUp, o)
}

// openPostgresStore opens the table of a run. What it returns closes the connections, too.
func openPostgresStore(ctx context.Context, pool *pgxpool.Pool, hangUp func(), o backend.Options) (lock.Store, func(), error) {
	store, err := keepTrying(ctx, 2*pingEvery(o), func(ctx context.Context) (*postgres.Store, error) {
		return postgres.Open(ctx, pool, postgres.Config{Table: o.Namespace})
	})
	if err != nil {
		hangUp()
		return nil, nil, err
	}
	return store, func() {
		store.Close()
		hangUp()
	}, nil
}

type postgresTarget struct {
	server *servers.Postgres
	o      backend.Options
}

func openPostgres(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("postgres"); err != nil {
		return nil, err
	}
	server, err := servers.StartPostgres(ctx)
	if err != nil {
		return nil, err
	}
	p := &postgresTarget{server, o}
	err = p.administer(ctx, func(pool *pgxpool.Pool) error {
		return errors.Join(postgres.CreateTable(ctx, pool, o.Namespace), postgres.CreateTable(ctx, pool, floorContainer(o)))
	})
	if err != nil {
		return nil, errors.Join(err, server.Stop())
	}
	return p, nil
}

// administer calls f with connections of its own.
func (p *postgresTarget) administer(ctx context.Context, f func(*pgxpool.Pool) error) error {
	pool, hangUp, err := p.server.Connect(ctx, "", 0)
	if err != nil {
		return err
	}
	defer hangUp()
	return f(pool)
}

func (p *postgresTarget) Describe() string { return p.server.Describe() }

func (p *postgresTarget) Address(int) string { return p.server.Address() }

func (p *postgresTarget) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	pool, hangUp, err := p.server.Connect(ctx, via, 2*pingEvery(p.o))
	if err != nil {
		return nil, err
	}
	store, closeAll, err := openPostgresStore(ctx, pool, hangUp, p.o)
	if err != nil {
		return nil, err
	}
	floor := func(ctx context.Context, key string) (backend.Swap, error) {
		return postgresFloor(ctx, pool, pgx.Identifier{floorContainer(p.o)}.Sanitize(), key)
	}
	login := pool.Config().ConnConfig
	c := &backend.Connection{Store: store, Baseline: floor, Close: closeAll}
	c.Access.User, c.Access.Password, c.Access.TLS = login.User, login.Password, login.TLSConfig
	return c, nil
}

// postgresFloor is an UPDATE with the last revision in its condition.
func postgresFloor(ctx context.Context, pool *pgxpool.Pool, table, key string) (backend.Swap, error) {
	last := 0
	_, err := pool.Exec(ctx, "INSERT INTO "+table+" (key, revision, value) VALUES ($1, '0', '')", []byte(key))
	return func(ctx context.Context, value []byte) error {
		done, err := pool.Exec(ctx, "UPDATE "+table+" SET revision = $3, value = $4 WHERE key = $1 AND revision = $2",
			[]byte(key), fmt.Sprint(last), fmt.Sprint(last+1), value)
		if err != nil {
			return err
		}
		if done.RowsAffected() != 1 {
			return fmt.Errorf("somebody else wrote %s", key)
		}
		last++
		return nil
	}, err
}

// Faults: only a server that was started here may be stopped.
func (p *postgresTarget) Faults() backend.Faults { return installedFaults(p.server.Local()) }

func (p *postgresTarget) Close() error {
	var err error
	if p.server.Local() == nil {
		err = cleanup(p.drop)
	}
	return errors.Join(err, p.server.Stop())
}

// drop leaves a user's server as it was found.
func (p *postgresTarget) drop(ctx context.Context) error {
	return p.administer(ctx, func(pool *pgxpool.Pool) error {
		_, err := pool.Exec(ctx, "DROP TABLE "+pgx.Identifier{p.o.Namespace}.Sanitize()+", "+pgx.Identifier{floorContainer(p.o)}.Sanitize())
		if err != nil {
			return fmt.Errorf("drop the tables %s and %s: %w", p.o.Namespace, floorContainer(p.o), err)
		}
		return nil
	})
}

// installedFaults are those of a server that a package manager installed; nil is one of
// the user's own.
func installedFaults(server *servers.Installed) backend.Faults {
	if server == nil {
		return backend.Faults{}
	}
	return backend.Faults{Stop: server.Shutdown, Start: func() error { return server.Start(context.Background()) }}
}
