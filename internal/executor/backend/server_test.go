package backend_test

import (
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
)

func listen(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

func TestFindTCP(t *testing.T) {
	a, b := listen(t), listen(t)
	for name, want := range map[string][]string{
		"tcp://" + a: {a}, "tcp://" + b + "," + a: {b, a}, "tcp://" + a + ",tcp://" + b: {a, b},
	} {
		k, err := backend.Find(nil, name)
		if err != nil || k.Name != name {
			t.Fatalf("%s: found %q, %v", name, k.Name, err)
		}
		opened, err := k.Open(t.Context(), backend.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := backend.Addresses(opened, 0); !slices.Equal(got, want) || opened.Address(0) != want[0] {
			t.Errorf("%s: addresses %v, address %s", name, got, opened.Address(0))
		}
		if can := opened.Faults(); can.Stop != nil || can.Failover != nil {
			t.Errorf("%s: somebody else's server can be stopped", name)
		}
	}
}

func TestFindTCPRejectsBadAddresses(t *testing.T) {
	for name, want := range map[string]string{
		"tcp://":               `"" is not host:port`,
		"tcp://host":           `"host" is not host:port`,
		"tcp://:1":             `":1" is not host:port`,
		"tcp://a:1,":           `"" is not host:port`,
		"tcp://a:1,udp://b:2":  `"udp://b:2" is not host:port`,
		"tcp://a:0":            "from 1 to 65535",
		"tcp://a:65536":        "from 1 to 65535",
		"tcp://a:1/db":         "from 1 to 65535",
		"tcp://a:1,tcp://a:1":  "a:1 is given twice",
		"tcp://ann:secret@a:1": "cannot have credentials",
	} {
		if _, err := backend.Find(nil, name); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want an error with %q", name, err, want)
		}
	}
}

func TestServerNamesUnreachableAddress(t *testing.T) {
	const closed = "127.0.0.1:1"
	_, err := backend.Server("pair", listen(t), closed).Open(t.Context(), backend.Options{})
	if err == nil || !strings.Contains(err.Error(), "no server is reachable at "+closed) {
		t.Errorf("got %v", err)
	}
}
