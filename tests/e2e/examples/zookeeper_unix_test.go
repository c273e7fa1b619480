//go:build unix

package examples_test

import (
	"bufio"
	"encoding/binary"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed/local"
	"github.com/lockproof/lockproof/testbed/require"
)

func TestZooKeeperAllowsManyShortSessions(t *testing.T) {
	slow.Test(t)
	if _, err := os.Stat("/usr/share/java/zookeeper.jar"); err != nil {
		require.Available(t, "zookeeper", &local.MissingError{Server: "zookeeper", Detail: err.Error(), Remedy: "apt-get install zookeeper"})
	}
	temp := t.TempDir()
	cmd := exec.Command("../../../examples/zookeeper/server.sh")
	cmd.Env, cmd.Stderr = append(os.Environ(), "TMPDIR="+temp), t.Output()
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		err := cmd.Wait()
		if left, _ := os.ReadDir(temp); err != nil || len(left) > 0 {
			t.Errorf("the script ended with %v and left %v", err, left)
		}
	}()
	line, err := bufio.NewReader(stdout).ReadString('\n')
	address, ok := strings.CutPrefix(strings.TrimSpace(line), "tcp://")
	if err != nil || !ok {
		t.Fatalf("the script printed %q: %v", line, err)
	}
	const defaultLimit = 60 // of connections from one host
	for i := range defaultLimit + 1 {
		if got := zooKeeperSession(t, address, 60_000); got != 60_000 {
			t.Fatalf("session %d lasts %d ms", i, got)
		}
	}
	if got := zooKeeperSession(t, address, 1000); got != 1000 {
		t.Errorf("a session of 1000 ms lasts %d ms", got)
	}
}

// zooKeeperSession opens a session and returns the timeout that the server grants, in milliseconds.
func zooKeeperSession(t *testing.T, address string, timeout int32) int32 {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	request := struct {
		Length, Version int32
		LastZxid        int64
		Timeout         int32
		Session         int64
		PasswordLength  int32
	}{Length: 28, Timeout: timeout}
	var response struct{ Length, Version, Timeout int32 }
	if err = binary.Write(conn, binary.BigEndian, request); err == nil {
		err = binary.Read(conn, binary.BigEndian, &response)
	}
	if err != nil {
		t.Fatal(err)
	}
	return response.Timeout
}
