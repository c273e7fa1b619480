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

// postgresData is the database's folder in the temporary one.
const postgresData = "data"

// postgresPlaces are where packages put initdb that do not put it into PATH: Debian,
// Red Hat, Homebrew.
var postgresPlaces = []string{
	"/usr/lib/postgresql/*/bin/initdb", "/usr/pgsql-*/bin/initdb",
	"/opt/homebrew/opt/postgresql*/bin/initdb", "/usr/local/opt/postgresql*/bin/initdb",
}

// PostgresURL returns the value of LOCKPROOF_POSTGRES_URL, the server that the user
// wants used ("postgres://user:password@127.0.0.1:5432/database"), or "".
func PostgresURL() string { return os.Getenv(connect.PostgresVariable) }

// Postgres is a PostgreSQL server: the user's own, or one that this process started.
// Its methods may be called from any goroutine.
type Postgres struct {
	local    *Process // nil for the user's own
	own      string   // the URL of the user's own
	describe string
}

// StartPostgres returns the server that LOCKPROOF_POSTGRES_URL names if that is set,
// and otherwise starts the one that is installed, in PATH or where packages put it, once
// it answers. Its settings are the defaults, so that it syncs each write to disk, and
// it asks for no password. ctx bounds the start (one minute at most), not the server's
// life: call Stop. On Linux the server also ends with this process, however this
// process ends; what it leaves in the temporary folder, the next start removes.
//
// If none is installed, the error is a *MissingError.
func StartPostgres(ctx context.Context) (*Postgres, error) {
	ctx, cancel := context.WithTimeout(ctx, installedStartTimeout)
	defer cancel()
	if url := PostgresURL(); url != "" {
		p := &Postgres{own: url}
		version, err := askPostgres(ctx, url, "SHOW server_version")
		if err != nil {
			return nil, fmt.Errorf("servers: PostgreSQL, which %s names: %w", connect.PostgresVariable, err)
		}
		p.describe = "PostgreSQL " + version + " at " + p.Address()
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
		name: "PostgreSQL", dir: dir, quit: syscall.SIGINT, // it disconnects its clients
		command: func(port int) (*exec.Cmd, error) {
			cmd := exec.Command(filepath.Join(programs, "postgres"), "-D", data, "-h", "127.0.0.1", "-p", strconv.Itoa(port),
				"-c", "unix_socket_directories=", "-c", "max_connections=500", "-c", "shared_buffers=32MB")
			err := withoutRoot(cmd, dir.Path(), "postgres", "nobody")
			child.SetParentDeathSignal(cmd, syscall.SIGQUIT) // or its shared memory stays
			return cmd, err
		},
		answers: func(ctx context.Context, address string, _ int) error {
			answered, err := askPostgres(ctx, localPostgres(address), "SHOW data_directory")
			if err == nil && answered != data {
				err = fmt.Errorf("another server has the port, with its data in %s", answered)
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
		version, err = askPostgres(ctx, p.URL(), "SHOW server_version")
	}
	if err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	p.describe = "PostgreSQL " + version
	return p, nil
}

// postgresPrograms returns the folder of initdb and postgres, which come together.
func postgresPrograms() (string, error) {
	if program, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(program), nil
	}
	initdb := newestRelease(postgresPlaces)
	if initdb == "" {
		return "", &MissingError{"postgres", "no initdb of PostgreSQL in PATH or where packages put it",
			"install PostgreSQL (Debian, Ubuntu: `apt-get install postgresql`; macOS: `brew install postgresql`), or set " + connect.PostgresVariable + " to a running one"}
	}
	return filepath.Dir(initdb), nil
}

// initPostgres makes an empty database. Nothing need survive the machine here.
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
		return fmt.Errorf("servers: PostgreSQL's initdb: %w; it said:\n%s", local.err, local.out)
	}
	return nil
}

func localPostgres(address string) string {
	return "postgres://lockproof@" + address + "/postgres?sslmode=disable"
}

// URL is what clients connect with.
func (p *Postgres) URL() string {
	if p.local == nil {
		return p.own
	}
	return localPostgres(p.local.Address())
}

// askPostgres runs a statement that returns one text, on a connection of its own.
func askPostgres(ctx context.Context, url, sql string) (answer string, err error) {
	pool, closePool, err := connect.Postgres(ctx, connect.Endpoint{Server: url})
	if err != nil {
		return "", err
	}
	defer closePool()
	err = pool.QueryRow(ctx, sql).Scan(&answer)
	return answer, err
}

// Describe says in a few words what the server is.
func (p *Postgres) Describe() string { return p.describe }

// Local returns the server if it was started here, to stop and start it, and else nil.
func (p *Postgres) Local() *Process { return p.local }

// Address is host:port of the server, for a proxy.
func (p *Postgres) Address() string {
	config, err := pgx.ParseConfig(p.URL())
	if err != nil {
		return ""
	}
	return net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port)))
}

// Connect returns a pool with connections of its own, and what closes them, those too
// that are in use. via, if not empty, takes the place of the server's address, for a
// proxy; a certificate is still verified under the server's own name. A connection that
// is not made within dialTimeout is given up; 0 means that the pool's default applies.
func (p *Postgres) Connect(ctx context.Context, via string, dialTimeout time.Duration) (pool *pgxpool.Pool, closeAll func(), err error) {
	return connect.Postgres(ctx, connect.Endpoint{Server: p.URL(), Via: via, DialTimeout: dialTimeout})
}

// Demote restarts a server that was started here as a standby, with its data: it answers
// reads and takes no writes. It has no primary, so that nothing new arrives.
func (p *Postgres) Demote(ctx context.Context) error {
	if p.local == nil {
		return errors.New("servers: the PostgreSQL that " + connect.PostgresVariable + " names is not ours to stop")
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

// Stop ends a server that was started here, with its data, and leaves the user's own
// alone. It returns when the process is gone and may be called more than once.
func (p *Postgres) Stop() error {
	if p.local == nil {
		return nil
	}
	return p.local.Stop()
}
