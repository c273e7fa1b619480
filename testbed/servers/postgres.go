//go:build !lite

package servers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/child"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// postgresData is the data directory inside the temporary one.
const postgresData = "data"

// postgresPlaces are the locations of initdb outside PATH, for Debian, Red Hat and Homebrew.
var postgresPlaces = []string{
	"/usr/lib/postgresql/*/bin/initdb", "/usr/pgsql-*/bin/initdb",
	"/opt/homebrew/opt/postgresql*/bin/initdb", "/usr/local/opt/postgresql*/bin/initdb",
}

// PostgresURL returns the URL of the external server in LOCKPROOF_POSTGRES_URL, or "".
func PostgresURL() string { return os.Getenv(connect.PostgresVariable) }

// Postgres is an external PostgreSQL server or a child process. It is safe for concurrent use.
type Postgres struct {
	local       *Process // nil for an external server
	external    string   // the address of an external server
	description string
}

// StartPostgres returns the server at LOCKPROOF_POSTGRES_URL if that is set. Otherwise it
// starts the installed PostgreSQL, waiting up to a minute. That server syncs every commit and
// needs no password.
func StartPostgres(ctx context.Context) (*Postgres, error) {
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	if url := PostgresURL(); url != "" {
		p := &Postgres{external: url}
		version, err := queryPostgres(ctx, url, "SHOW server_version")
		if err != nil {
			return nil, fmt.Errorf("servers: PostgreSQL (from %s): %w", connect.PostgresVariable, err)
		}
		p.description = "PostgreSQL " + version + " at " + p.Address()
		return p, nil
	}
	programs, err := postgresPrograms()
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New("postgres")
	if err != nil {
		return nil, err
	}
	data := filepath.Join(dir.Path(), postgresData)
	p := &Postgres{}
	p.local = &Process{
		name: "PostgreSQL", dir: dir, now: postgresTime, quit: syscall.SIGINT, // fast shutdown, which disconnects clients
		command: func(port int) (*exec.Cmd, error) {
			cmd := exec.Command(filepath.Join(programs, "postgres"), "-D", data, "-h", "127.0.0.1", "-p", strconv.Itoa(port),
				"-c", "unix_socket_directories=", "-c", "max_connections=500", "-c", "shared_buffers=32MB")
			err := withoutRoot(cmd, dir.Path(), "postgres", "nobody")
			child.SetParentDeathSignal(cmd, syscall.SIGQUIT) // SIGKILL would leak its shared memory
			return cmd, err
		},
		ping: func(ctx context.Context, address string, _ int) error {
			dataDir, err := queryPostgres(ctx, localPostgres(address), "SHOW data_directory")
			if err == nil && dataDir != data {
				err = fmt.Errorf("the port is used by another server, with its data in %s", dataDir)
			}
			return err
		},
	}
	err = initPostgres(ctx, programs, dir.Path(), data)
	if err == nil {
		err = p.local.Start(ctx)
	}
	var version string
	if err == nil {
		version, err = queryPostgres(ctx, p.URL(), "SHOW server_version")
	}
	if err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	p.description = "PostgreSQL " + version
	return p, nil
}

// postgresPrograms returns the directory of initdb and postgres.
func postgresPrograms() (string, error) {
	if program, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(program), nil
	}
	initdb := newestRelease(postgresPlaces)
	if initdb == "" {
		return "", &MissingError{"postgres", "no initdb of PostgreSQL in PATH or the usual locations",
			"install PostgreSQL (Debian, Ubuntu: `apt-get install postgresql`; macOS: `brew install postgresql`), or set " + connect.PostgresVariable + " to a running one"}
	}
	return filepath.Dir(initdb), nil
}

// initPostgres creates an empty database cluster, without syncing.
func initPostgres(ctx context.Context, programs, dir, data string) error {
	cmd := exec.Command(filepath.Join(programs, "initdb"), "-D", data, "--username=lockproof", "--auth=trust",
		"--encoding=UTF8", "--no-locale", "--no-sync", "--no-instructions")
	err := withoutRoot(cmd, dir, "postgres", "nobody")
	if err != nil {
		return fmt.Errorf("servers: PostgreSQL: %w", err)
	}
	local, err := startChild(cmd)
	if err != nil {
		return fmt.Errorf("servers: PostgreSQL's initdb: %w", err)
	}
	select {
	case <-local.done:
	case <-ctx.Done():
		local.stop()
		return fmt.Errorf("servers: PostgreSQL's initdb: %w", context.Cause(ctx))
	}
	if local.err != nil {
		return fmt.Errorf("servers: PostgreSQL's initdb: %w; output:\n%s", local.err, local.out)
	}
	return nil
}

func localPostgres(address string) string {
	return "postgres://lockproof@" + address + "/postgres?sslmode=disable"
}

// URL returns the connection string.
func (p *Postgres) URL() string {
	if p.local == nil {
		return p.external
	}
	return localPostgres(p.local.Address())
}

// queryPostgres runs a query that returns one string, on a temporary connection.
func queryPostgres(ctx context.Context, url, sql string) (response string, err error) {
	pool, closePool, err := connect.Postgres(ctx, connect.Endpoint{Server: url})
	if err != nil {
		return "", err
	}
	defer closePool()
	err = pool.QueryRow(ctx, sql).Scan(&response)
	return response, err
}

// postgresTime returns the result of clock_timestamp(), using a temporary connection.
func postgresTime(ctx context.Context, address string) (time.Time, error) {
	text, err := queryPostgres(ctx, localPostgres(address), "SELECT (extract(epoch FROM clock_timestamp()) * 1e6)::bigint::text")
	if err != nil {
		return time.Time{}, err
	}
	microseconds, err := strconv.ParseInt(text, 10, 64)
	return time.UnixMicro(microseconds), err
}

// Describe returns a short description of the server, such as its name and version.
func (p *Postgres) Describe() string { return p.description }

// Local returns the child process, for shutting it down and restarting it, or nil if the
// server is not one.
func (p *Postgres) Local() *Process { return p.local }

// Address returns the server's host:port.
func (p *Postgres) Address() string {
	config, err := pgx.ParseConfig(p.URL())
	if err != nil {
		return ""
	}
	return net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port)))
}

// Connect returns a new pool and a function that closes it. via and dialTimeout are as in
// [connect.Endpoint].
func (p *Postgres) Connect(ctx context.Context, via string, dialTimeout time.Duration) (pool *pgxpool.Pool, closeAll func(), err error) {
	return connect.Postgres(ctx, connect.Endpoint{Server: p.URL(), Via: via, DialTimeout: dialTimeout})
}

// Demote restarts a child process as a read-only standby without a primary, keeping its data.
func (p *Postgres) Demote(ctx context.Context) error {
	if p.local == nil {
		return errors.New("servers: cannot demote the external PostgreSQL in " + connect.PostgresVariable)
	}
	err := p.local.Shutdown()
	if err == nil {
		err = os.WriteFile(filepath.Join(p.local.dir.Path(), postgresData, "standby.signal"), nil, 0o644)
	}
	if err != nil {
		return fmt.Errorf("servers: PostgreSQL as a standby: %w", err)
	}
	return p.local.Start(ctx)
}

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (p *Postgres) Stop() error {
	if p.local == nil {
		return nil
	}
	return p.local.Stop()
}
