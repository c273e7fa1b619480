package local

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/locktest/subject"
)

// mariaDBUser is the account of all clients, and also its password: some programs refuse an empty one.
const mariaDBUser = "root"

// mariaDBInit leaves only that account, at each start. It has no privilege with which it could choose a file, as FILE
// and SUPER are. Nor can it gain one: for the database mysql, which has the privileges, the grant by name replaces that by pattern.
const mariaDBInit = `DELETE FROM mysql.global_priv WHERE User <> 'mariadb.sys';
DELETE FROM mysql.db;
DELETE FROM mysql.proxies_priv;
FLUSH PRIVILEGES;
CREATE USER root@'127.0.0.1' IDENTIFIED BY 'root';
GRANT PROCESS, SHOW DATABASES ON *.* TO root@'127.0.0.1';
GRANT ALL ON ` + "`%`" + `.* TO root@'127.0.0.1';
GRANT SELECT ON mysql.* TO root@'127.0.0.1';
`

var mariaDBKind = Kind{Name: "mariadb", locate: mariaDBProgram, prepare: prepareMariaDB}

// prepareMariaDB returns the installed MariaDB, which syncs every commit. A namespace is a database.
func prepareMariaDB(ctx context.Context, program string, dir *tempdir.Dir) (*Process, error) {
	initFile := filepath.Join(dir.Path(), "init.sql")
	// The server may run as another user, whatever the umask is.
	if err := errors.Join(os.WriteFile(initFile, []byte(mariaDBInit), 0o644), os.Chmod(initFile, 0o644)); err != nil {
		return nil, err
	}
	data := filepath.Join(dir.Path(), "data")
	common := []string{"--no-defaults", "--datadir=" + data, "--tmpdir=" + dir.Path(),
		"--skip-name-resolve", "--innodb-log-file-size=8M"}
	command := func(program string, args ...string) (*exec.Cmd, error) {
		cmd := exec.Command(program, slices.Concat(common, args)...)
		return cmd, withoutRoot(cmd, dir.Path(), "mysql", "nobody")
	}
	p := &Process{
		Access: subject.Credentials{User: mariaDBUser, Password: mariaDBUser},
		name:   "MariaDB", quit: syscall.SIGTERM, abort: os.Kill,
		command: func(port int) (*exec.Cmd, error) {
			return command(program, "--bind-address="+loopbackHost, "--port="+strconv.Itoa(port), "--socket=socket",
				"--max-connections=1000", "--init-file="+initFile)
		},
		ping: func(ctx context.Context, address string, _ *childProcess) (string, error) {
			reply, err := queryMariaDB(ctx, address, "SELECT @@version, @@datadir")
			if err == nil && !strings.Contains(reply, filepath.Base(dir.Path())) {
				err = errPortTaken
			}
			version, _, _ := strings.Cut(reply, "-")
			return "MariaDB " + version, err
		},
		create: func(ctx context.Context, address, name string) error {
			_, err := queryMariaDB(ctx, address, "CREATE DATABASE `"+name+"`")
			return err
		},
	}
	install, err := command("mariadb-install-db", "--auth-root-authentication-method=normal", "--skip-test-db")
	if err != nil {
		return nil, err
	}
	return p, createData(ctx, install, data)
}

// mariaDBProgram returns the path of the server, or a *MissingError. Its tools must be installed too.
func mariaDBProgram() (string, error) {
	program := firstProgram("mariadbd", "/usr/sbin/mariadbd")
	if program == "" || firstProgram("mariadb") == "" || firstProgram("mariadb-install-db") == "" {
		return "", &MissingError{"mariadb", "mariadbd, mariadb and mariadb-install-db are not all in PATH",
			"install MariaDB (Debian, Ubuntu: `apt-get install mariadb-server`; macOS: `brew install mariadb`)"}
	}
	return program, nil
}

// queryMariaDB returns the result of a statement, with tabs between its columns.
func queryMariaDB(ctx context.Context, address, sql string) (string, error) {
	if err := checkListening(ctx, address); err != nil {
		return "", err
	}
	host, port, _ := net.SplitHostPort(address)
	return runClient(ctx, "mariadb", "--no-defaults", "--host="+host, "--port="+port, "--user="+mariaDBUser, "--password="+mariaDBUser,
		"--batch", "--skip-column-names", "--execute="+sql)
}
