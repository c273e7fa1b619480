package local

import (
	"encoding/binary"
	"net"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestZooKeeperAllowsManyShortSessions(t *testing.T) {
	slow.Test(t)
	address := start(t, zooKeeperKind).Address()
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
