package servers

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/testbed/local"
)

// Postgres is a PostgreSQL server.
type Postgres struct {
	Server
	url string
}

// StartPostgres returns the server at LOCKPROOF_POSTGRES_URL, or calls local.StartPostgres.
func StartPostgres(ctx context.Context) (p *Postgres, err error) {
	p = &Postgres{url: os.Getenv(local.PostgresVariable)}
	if p.url != "" {
		return p, p.identify(ctx, local.PostgresVariable, p.ask)
	}
	p.Server, err = asChild(local.StartPostgres)(ctx)
	p.url = local.PostgresURL(p.address)
	return p, err
}

func (p *Postgres) ask(ctx context.Context) (address, description string, err error) {
	pool, closePool, err := p.Connect(ctx, "", 0)
	if err != nil {
		return "", "", err
	}
	defer closePool()
	err = pool.QueryRow(ctx, "SHOW server_version").Scan(&description)
	config := pool.Config().ConnConfig
	return net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))), "PostgreSQL " + description, err
}

// URL returns the connection string.
func (p *Postgres) URL() string { return p.url }

// Connect returns a new pool and a function that closes it. via and dialTimeout are as in
// [connect.Endpoint].
func (p *Postgres) Connect(ctx context.Context, via string, dialTimeout time.Duration) (pool *pgxpool.Pool, closeAll func(), err error) {
	return connect.Postgres(ctx, connect.Endpoint{Server: p.url, Via: via, DialTimeout: dialTimeout})
}
