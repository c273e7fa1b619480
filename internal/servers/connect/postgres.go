package connect

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/postgres"
	"github.com/lockproof/lockproof/lock"
)

// PostgresVariable is the environment variable that holds a PostgreSQL connection string.
const PostgresVariable = "LOCKPROOF_POSTGRES_URL"

// postgresPoolSize is more than the copies of a request that hangs, each of which takes a connection.
// The pool opens connections only when they are needed.
const postgresPoolSize = 16

var postgresBackend = Backend{
	Name: "postgres", Server: "a connection string; default PGHOST and the other variables of psql", Variable: PostgresVariable,
	Namespace: `a table, or SCHEMA.TABLE; default "` + defaultNamespace + `"`, Open: openPostgres,
}

func openPostgres(ctx context.Context, o Options) (lock.Store, func(), error) {
	pool, closePool, err := Postgres(ctx, o.endpoint(PostgresVariable))
	if err != nil {
		return nil, nil, err
	}
	store, err := openOrCreate(o, func() (*postgres.Store, error) {
		return postgres.Open(ctx, pool, postgres.Config{Table: o.namespace(), AllowUnsafe: o.AllowUnsafe, Logger: o.Logger})
	}, func() error {
		return postgres.CreateTable(ctx, pool, o.namespace())
	})
	return withClient(closePool, store, err)
}

// Postgres returns a connection pool and a function that closes it, including the
// connections in use. With e.Via, the certificate is still verified against the
// server's name.
func Postgres(ctx context.Context, e Endpoint) (pool *pgxpool.Pool, closePool func(), err error) {
	config, err := pgxpool.ParseConfig(e.Server)
	if err != nil {
		return nil, nil, err
	}
	if e.Temporary {
		ignorePostgresVariables(config)
	}
	if e.Via != "" {
		host, port, err := net.SplitHostPort(e.Via)
		if err != nil {
			return nil, nil, err
		}
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return nil, nil, err
		}
		config.ConnConfig.Host, config.ConnConfig.Port, config.ConnConfig.Fallbacks = host, uint16(number), nil
	}
	config.ConnConfig.ConnectTimeout = cmp.Or(config.ConnConfig.ConnectTimeout, e.connectTimeout())
	if !strings.Contains(e.Server, "pool_max_conns") {
		config.MaxConns = max(config.MaxConns, postgresPoolSize)
	}
	dialer := newTrackingDialer(e.dialer())
	config.ConnConfig.DialFunc = dialer.DialContext
	if pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return nil, nil, err
	}
	return pool, func() {
		// Idle connections say goodbye to the server first, so that it logs no error.
		for _, idle := range pool.AcquireAllIdle(context.Background()) {
			_ = idle.Hijack().Close(context.Background())
		}
		// Pool.Close alone would wait for the connections in use. For each one that breaks, it
		// would also wait up to 15 seconds for a cancel request, which pgx sends on a new connection.
		dialer.closeAll()
		pool.Close()
	}, nil
}

// ignorePostgresVariables removes from the configuration for a temporary server what the SDK has taken from
// PGPASSWORD, PGOPTIONS, ~/.pgpass and the like. Only a password in the URL stays.
func ignorePostgresVariables(config *pgxpool.Config) {
	c := config.ConnConfig
	c.Password, c.TLSConfig, c.Fallbacks, c.ValidateConnect = "", nil, nil, nil
	clear(c.RuntimeParams)
	if u, err := url.Parse(config.ConnString()); err == nil {
		c.Password, _ = u.User.Password()
	}
}
