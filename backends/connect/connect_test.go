//go:build !lite

package connect_test

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/backends/connect"
)

func TestOpenNamesMissingSetting(t *testing.T) {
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

func TestFindListsBackends(t *testing.T) {
	if _, err := connect.Find("oracle"); err == nil || !strings.Contains(err.Error(), "available: file, nats") {
		t.Error(err)
	}
}
