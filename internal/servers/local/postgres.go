package local

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/locktest/subject"
)

// postgresData is the data directory inside the temporary one.
const postgresData = "data"

// postgresPlaces are the locations of initdb outside PATH, for Debian, Red Hat and Homebrew.
var postgresPlaces = []string{
	"/usr/lib/postgresql/*/bin/initdb", "/usr/pgsql-*/bin/initdb",
	"/opt/homebrew/opt/postgresql*/bin/initdb", "/usr/local/opt/postgresql*/bin/initdb",
}

const (
	// postgresUser is the role of all clients. It needs no password, so it must not be a superuser, who
	// can run commands with COPY.
	postgresUser = "lockproof"
	// postgresSuperuser is the role that creates it.
	postgresSuperuser = "lockproof_admin"
)

// postgresPassword is that of the superuser. All servers of this process share it, as they share their initial data.
var postgresPassword = sync.OnceValue(rand.Text)

// postgresLogins is pg_hba.conf. The roles that a client creates need no password either.
const postgresLogins = "host all,replication " + postgresSuperuser + " 127.0.0.1/32 scram-sha-256\nhost all all 127.0.0.1/32 trust\n"

// postgresRole creates postgresUser. Before release 16, a role that can create roles can also grant itself
// the right to run commands.
const postgresRole = `DO $$ BEGIN
CREATE ROLE ` + postgresUser + ` LOGIN CREATEDB IN ROLE pg_monitor, pg_signal_backend;
ALTER DATABASE postgres OWNER TO ` + postgresUser + `;
IF current_setting('server_version_num')::int >= 160000 THEN ALTER ROLE ` + postgresUser + ` CREATEROLE; END IF;
EXCEPTION WHEN duplicate_object THEN NULL;
END $$`

var postgresKind = Kind{Name: "postgres", Variable: PostgresVariable, locate: postgresPrograms, prepare: preparePostgres}

// preparePostgres returns the installed PostgreSQL, which syncs every commit.
func preparePostgres(ctx context.Context, programs string, dir *tempdir.Dir) (*Process, error) {
	data := filepath.Join(dir.Path(), postgresData)
	hasRole := false
	p := &Process{
		Access: subject.Credentials{User: postgresUser},
		name:   "PostgreSQL", now: postgresTime, quit: syscall.SIGINT, // fast shutdown, which disconnects clients
		abort: syscall.SIGQUIT, // immediate shutdown
		command: func(port int) (*exec.Cmd, error) {
			cmd := exec.Command(filepath.Join(programs, "postgres"), "-D", data, "-h", "127.0.0.1", "-p", strconv.Itoa(port),
				"-c", "unix_socket_directories=", "-c", "max_connections=1000", "-c", "shared_buffers=32MB")
			err := withoutRoot(cmd, dir.Path(), "postgres", "nobody")
			child.SetParentDeathSignal(cmd, syscall.SIGQUIT) // SIGKILL would leak its shared memory
			return cmd, err
		},
		ping: func(ctx context.Context, address string, _ *childProcess) (string, error) {
			if !hasRole { // only once: the owner of a database can set traps for a superuser who connects to it
				if _, err := queryPostgresAs(ctx, address, postgresSuperuser, postgresRole); err != nil {
					return "", err
				}
				hasRole = true
			}
			reply, err := queryPostgres(ctx, address, "SELECT current_setting('server_version'), current_setting('data_directory')")
			version, dataDir, _ := strings.Cut(reply, "|")
			if err == nil && dataDir != data {
				err = errPortTaken
			}
			return "PostgreSQL " + version, err
		},
	}
	return p, createPostgresData(ctx, programs, dir.Path())
}

// createPostgresData creates the data directory in dir. It has only the superuser.
func createPostgresData(ctx context.Context, programs, dir string) error {
	data, password := filepath.Join(dir, postgresData), filepath.Join(dir, "password")
	initdb := exec.Command(filepath.Join(programs, "initdb"), "-D", data, "--username="+postgresSuperuser, "--pwfile="+password,
		"--auth=scram-sha-256", "--encoding=UTF8", "--no-locale", "--no-sync", "--no-instructions")
	if err := withoutRoot(initdb, dir, "postgres", "nobody"); err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(password, []byte(postgresPassword()), 0o600), giveTo(initdb, password)); err != nil {
		return err
	}
	if err := createData(ctx, initdb, data); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(data, "pg_hba.conf"), []byte(postgresLogins), 0o600)
}

// postgresPrograms returns the directory of initdb, postgres and psql.
func postgresPrograms() (string, error) {
	if program, err := exec.LookPath("initdb"); err == nil {
		program, err = filepath.EvalSymlinks(program)
		return filepath.Dir(program), err
	}
	initdb := newestRelease(postgresPlaces)
	if initdb == "" {
		return "", &MissingError{"postgres", "no initdb of PostgreSQL in PATH or the usual locations",
			"install PostgreSQL (Debian, Ubuntu: `apt-get install postgresql`; macOS: `brew install postgresql`), or set " +
				PostgresVariable + " to a running one"}
	}
	return filepath.Dir(initdb), nil
}

// PostgresURL returns the connection string of a server that this package has started at address.
func PostgresURL(address string) string { return postgresURL(postgresUser, address) }

// PostgresSuperuserURL is like PostgresURL, for a test that needs the superuser. It contains a password.
func PostgresSuperuserURL(address string) string {
	return postgresURL(postgresSuperuser+":"+postgresPassword(), address)
}

func postgresURL(login, address string) string {
	return "postgres://" + login + "@" + address + "/postgres?sslmode=disable"
}

// queryPostgres returns the result of a query, with | between its columns.
func queryPostgres(ctx context.Context, address, sql string) (string, error) {
	return queryPostgresAs(ctx, address, postgresUser, sql)
}

// queryPostgresAs is like queryPostgres for the given role.
func queryPostgresAs(ctx context.Context, address, role, sql string) (string, error) {
	programs, err := postgresPrograms()
	if err != nil {
		return "", err
	}
	if err := checkListening(ctx, address); err != nil {
		return "", err
	}
	return runClientWith(ctx, []string{"PGPASSWORD=" + postgresPassword()}, filepath.Join(programs, "psql"),
		"--no-psqlrc", "--no-align", "--tuples-only", "--command", sql, postgresURL(role, address))
}

// postgresTime returns the result of clock_timestamp().
func postgresTime(ctx context.Context, address string) (time.Time, error) {
	text, err := queryPostgres(ctx, address, "SELECT (extract(epoch FROM clock_timestamp()) * 1e6)::bigint")
	if err != nil {
		return time.Time{}, err
	}
	microseconds, err := strconv.ParseInt(text, 10, 64)
	return time.UnixMicro(microseconds), err
}

// DemotePostgres restarts p as a read-only standby without a primary, keeping its data.
func DemotePostgres(ctx context.Context, p *Process) error {
	if err := errors.Join(p.Shutdown(), os.WriteFile(filepath.Join(p.Dir(), postgresData, "standby.signal"), nil, 0o644)); err != nil {
		return fmt.Errorf("servers: PostgreSQL as a standby: %w", err)
	}
	return p.Start(ctx)
}
