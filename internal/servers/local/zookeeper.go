package local

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/tempdir"
)

var zooKeeperKind = Kind{Name: "zookeeper", locate: zooKeeperClassPath, prepare: prepareZooKeeper}

// zooKeeperConfig is zoo.cfg, given a directory and a port.
const zooKeeperConfig = `dataDir=%s
clientPortAddress=127.0.0.1
clientPort=%d
# A session lasts at least two ticks and expires on a tick. The default would make a ttl of 1 s last 6 s.
tickTime=100
maxSessionTimeout=600000
# All clients connect from this host.
maxClientCnxns=0
# A slow disk would expire sessions.
forceSync=no
admin.enableServer=false
4lw.commands.whitelist=conf,srvr
`

// prepareZooKeeper returns a standalone server.
func prepareZooKeeper(_ context.Context, classPath string, dir *tempdir.Dir) (*Process, error) {
	return &Process{
		name: "ZooKeeper", quit: os.Kill,
		command: func(port int) (*exec.Cmd, error) {
			const main = "org.apache.zookeeper.server.ZooKeeperServerMain"
			file := filepath.Join(dir.Path(), "zoo.cfg")
			err := os.WriteFile(file, fmt.Appendf(nil, zooKeeperConfig, filepath.ToSlash(dir.Path()), port), 0o600)
			return javaCommand(dir, "-cp", classPath, main, file), err
		},
		ping: func(ctx context.Context, address string, _ *childProcess) (string, error) {
			config, err := fourLetterWord(ctx, address, "conf")
			if err != nil {
				return "", err
			}
			if !strings.Contains(config, filepath.Base(dir.Path())) {
				return "", fmt.Errorf("it does not serve yet, or %w", errPortTaken)
			}
			status, err := fourLetterWord(ctx, address, "srvr")
			return "ZooKeeper " + regexp.MustCompile(`\d[\d.]*`).FindString(status) + ", standalone", err
		},
	}, nil
}

// zooKeeperClassPath returns the class path of the installed server, or a *MissingError.
func zooKeeperClassPath() (string, error) {
	classPath := "/usr/share/java/zookeeper.jar"
	if home := os.Getenv("ZOOKEEPER_HOME"); home != "" {
		classPath = filepath.Join(home, "lib", "*")
	}
	if found, _ := filepath.Glob(classPath); len(found) == 0 || javaProgram() == "" {
		return "", &MissingError{"zookeeper", "it needs Java and " + classPath,
			"install ZooKeeper (Debian, Ubuntu: `apt-get install zookeeper`), or set ZOOKEEPER_HOME to an unpacked release"}
	}
	return filepath.Abs(classPath)
}

// fourLetterWord returns the reply to one of the commands in the "ZooKeeper Administrator's Guide".
func fourLetterWord(ctx context.Context, address, command string) (string, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Second)) // a server that is starting may never answer
	if _, err := io.WriteString(conn, command); err != nil {
		return "", err
	}
	reply, err := io.ReadAll(conn)
	return string(reply), err
}
