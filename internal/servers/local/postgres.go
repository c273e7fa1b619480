package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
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

// postgresUser is the superuser, who needs no password.
const postgresUser = "lockproof"

var postgresKind = Kind{Name: "postgres", Variable: PostgresVariable, locate: postgresPrograms, prepare: preparePostgres}

// preparePostgres returns the installed PostgreSQL, which syncs every commit.
func preparePostgres(ctx context.Context, programs string, dir *tempdir.Dir) (*Process, error) {
	data := filepath.Join(dir.Path(), postgresData)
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
			reply, err := queryPostgres(ctx, address, "SELECT current_setting('server_version'), current_setting('data_directory')")
			version, dataDir, _ := strings.Cut(reply, "|")
			if err == nil && dataDir != data {
				err = errPortTaken
			}
			return "PostgreSQL " + version, err
		},
	}
	initdb := exec.Command(filepath.Join(programs, "initdb"), "-D", data, "--username="+postgresUser, "--auth=trust",
		"--encoding=UTF8", "--no-locale", "--no-sync", "--no-instructions")
	if err := withoutRoot(initdb, dir.Path(), "postgres", "nobody"); err != nil {
		return nil, err
	}
	return p, createData(ctx, initdb, data)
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
func PostgresURL(address string) string {
	return "postgres://" + postgresUser + "@" + address + "/postgres?sslmode=disable"
}

// queryPostgres returns the result of a query, with | between its columns.
func queryPostgres(ctx context.Context, address, sql string) (string, error) {
	programs, err := postgresPrograms()
	if err != nil {
		return "", err
	}
	if err := checkListening(ctx, address); err != nil {
		return "", err
	}
	return runClient(ctx, filepath.Join(programs, "psql"),
		"--no-psqlrc", "--no-align", "--tuples-only", "--command", sql, PostgresURL(address))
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
