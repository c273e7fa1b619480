package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// pgBouncerConfig takes the port of PostgreSQL, the port to listen on and the file of pgBouncerUsers. With
// auth_type = any, everybody could use the console, and choose the file of the log there.
const pgBouncerConfig = `[databases]
postgres = host=127.0.0.1 port=%d user=lockproof
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = trust
auth_file = %s
pool_mode = transaction
`

// pgBouncerUsers lists the names with which a client can log in. All become postgresUser on the server.
const pgBouncerUsers = `"` + postgresUser + `" ""` + "\n" + `"` + postgresSuperuser + `" ""` + "\n"

// StartPgBouncer starts the installed PgBouncer in transaction mode in front of p, a
// PostgreSQL server. Stop it before p.
func StartPgBouncer(ctx context.Context, p *Process) (*Process, error) {
	program := firstProgram("pgbouncer", "/usr/sbin/pgbouncer") // not in a Debian user's PATH
	if program == "" {
		return nil, &MissingError{"pgbouncer", "no pgbouncer in PATH",
			"install PgBouncer (Debian, Ubuntu: `apt-get install pgbouncer`; macOS: `brew install pgbouncer`)"}
	}
	k := Kind{Name: "pgbouncer", locate: func() (string, error) { return program, nil }}
	k.prepare = func(_ context.Context, program string, dir *tempdir.Dir) (*Process, error) {
		return &Process{
			name: "PgBouncer", quit: syscall.SIGQUIT, // since 1.23, SIGTERM waits for clients
			command: func(port int) (*exec.Cmd, error) {
				config, users := filepath.Join(dir.Path(), "pgbouncer.ini"), filepath.Join(dir.Path(), "users.txt")
				cmd := exec.Command(program, config)
				return cmd, errors.Join(
					os.WriteFile(config, fmt.Appendf(nil, pgBouncerConfig, p.port.Load(), port, users), 0o600),
					os.WriteFile(users, []byte(pgBouncerUsers), 0o600),
					withoutRoot(cmd, dir.Path(), "postgres", "nobody"), giveTo(cmd, config), giveTo(cmd, users),
				)
			},
			ping: p.ping,
		}, nil
	}
	return k.Start(ctx)
}
