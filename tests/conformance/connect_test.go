//go:build sdk

package conformance_test

import (
	"errors"
	"log/slog"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// serversOnly lists the backends of package servers that package connect lacks, with the
// reason.
var serversOnly = map[string]string{
	"memory":                "it ends with the process",
	"docstore-mem":          "it ends with the process",
	"redis-replica":         "it is the same store as redis",
	"nats-cluster":          "it is the same store as nats",
	"kind":                  "it is the same store as kubernetes",
	"docstore-dynamodb":     "dynamodb is the better way to the same server",
	"docstore-firestore":    "lockrun does not know it yet",
	"kubernetes-annotation": "it needs an object to annotate",
}

func TestConnectBackendsMatchTestbed(t *testing.T) {
	var names []string
	for _, k := range connect.All() {
		names = append(names, k.Name)
	}
	for _, k := range sdk.Stores() {
		if slices.Contains(names, k.Name) == (serversOnly[k.Name] != "") {
			t.Errorf("%s: add it to package connect or to serversOnly", k.Name)
		}
	}
}

// serve starts a server and returns its address.
func serve(t *testing.T, name string) string {
	t.Helper()
	require.Enabled(t, name)
	var address string
	var stop func() error
	var err error
	switch name {
	case "nats":
		var s *local.NATS
		if s, err = local.StartNATS(t.Context(), local.NATSConfig{}); err == nil {
			address, stop = s.URL(), s.Stop
		}
	case "dynamodb":
		t.Setenv("AWS_ACCESS_KEY_ID", "lockproof")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "lockproof")
		t.Setenv("AWS_REGION", "us-east-1")
		fallthrough
	default:
		var s *container.Server
		if s, err = container.Start(t.Context(), name); err == nil {
			address, stop = s.URL(), s.Stop
		}
	}
	require.Server(t, name, err)
	t.Cleanup(func() { _ = stop() })
	return address
}

// The first Open creates the namespace, and the second sees what the first wrote.
func TestConnectOpenFromEnvironment(t *testing.T) {
	for _, name := range []string{"nats", "dynamodb", "etcd", "mongodb", "postgres", "redis"} {
		t.Run(name, func(t *testing.T) {
			k, err := connect.Find(name)
			if err != nil {
				t.Fatal(err)
			}
			t.Setenv(k.Variable, "")
			address := serve(t, name)
			t.Setenv(k.Variable, address)
			first := openKind(t, k, connect.Options{Namespace: "of-a-test"})
			revision, err := first.CompareAndSwap(t.Context(), "k", "", []byte("{}"))
			if err != nil {
				t.Fatal(err)
			}
			t.Setenv(k.Variable, "")
			second := openKind(t, k, connect.Options{Namespace: "of-a-test", Server: address})
			if r, err := second.Get(t.Context(), "k"); err != nil || r.Revision != revision {
				t.Errorf("%v, %v; want revision %s", r, err, revision)
			}
			other := openKind(t, k, connect.Options{Server: address})
			if r, err := other.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
				t.Errorf("another namespace has the same record: %v, %v", r, err)
			}
		})
	}
}

// A handshake takes several round trips, so it may take longer than two pings.
func TestConnectOpenWaitsForSlowHandshake(t *testing.T) {
	const pingEvery = time.Second
	slow.Test(t)
	for _, name := range []string{"nats", "postgres"} {
		t.Run(name, func(t *testing.T) {
			k, err := connect.Find(name)
			if err != nil {
				t.Fatal(err)
			}
			server, err := url.Parse(serve(t, name))
			if err != nil {
				t.Fatal(err)
			}
			chooser := live.NewSyncChooser(sim.NewRandom(1))
			proxy, err := live.NewProxy(server.Host, live.ProxyConfig{Name: "p", Chooser: chooser})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = proxy.Close() })
			proxy.Hold()
			defer time.AfterFunc(3*pingEvery, proxy.Release).Stop()
			server.Host = proxy.Addr()
			openKind(t, k, connect.Options{Server: server.String(), PingEvery: pingEvery, TTL: time.Hour})
		})
	}
}

func openKind(t *testing.T, k connect.Backend, o connect.Options) lock.Store {
	t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	store, closeStore, err := k.Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeStore)
	return store
}
