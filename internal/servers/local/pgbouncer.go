package local

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// pgBouncerConfig takes the port of PostgreSQL and the port to listen on.
const pgBouncerConfig = `[databases]
postgres = host=127.0.0.1 port=%d user=lockproof
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = any
pool_mode = transaction
`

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
				config := filepath.Join(dir.Path(), "pgbouncer.ini")
				if err := os.WriteFile(config, fmt.Appendf(nil, pgBouncerConfig, p.port.Load(), port), 0o644); err != nil {
					return nil, err
				}
				cmd := exec.Command(program, config)
				return cmd, withoutRoot(cmd, dir.Path(), "postgres", "nobody")
			},
			ping: p.ping,
		}, nil
	}
	return k.Start(ctx)
}
