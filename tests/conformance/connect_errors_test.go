//go:build sdk

package conformance_test

import (
	"context"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/servers/connect"
)

func TestConnectOpenNamesMissingSetting(t *testing.T) {
	for name, want := range map[string]string{
		"nats": "set NATS_URL", "etcd": "set ETCDCTL_ENDPOINTS", "mongodb": "set MONGODB_URI", "redis": "set LOCKPROOF_REDIS_URL", "file": "--namespace",
	} {
		k, err := connect.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		if k.Variable != "" {
			t.Setenv(k.Variable, "")
		}
		if _, _, err := k.Open(t.Context(), connect.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", name, err, want)
		}
	}
}

func TestConnectFindListsBackends(t *testing.T) {
	if _, err := connect.Find("oracle"); err == nil || !strings.Contains(err.Error(), "available: file, nats") {
		t.Error(err)
	}
}

func TestConnectRedisDialsAtOnceAfterOutage(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	client, err := connect.Redis(connect.Endpoint{Server: "unix://" + socket + "?max_retries=-1", TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var outage sync.WaitGroup
	for range min(10*runtime.GOMAXPROCS(0), 500) { // the default size of the pool
		outage.Go(func() { client.Ping(t.Context()) })
	}
	outage.Wait()
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Skip(err)
	}
	defer listener.Close()
	ctx, accepted := context.WithCancel(t.Context())
	go func() {
		if conn, err := listener.Accept(); err == nil {
			accepted()
			_ = conn.Close()
		}
	}()
	if err := client.Ping(ctx).Err(); ctx.Err() == nil {
		t.Errorf("it did not dial: %v", err)
	}
}
