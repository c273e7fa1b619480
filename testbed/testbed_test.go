package testbed_test

import (
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/backend/linked"
	"github.com/lockproof/lockproof/internal/servers/decoy"
	"github.com/lockproof/lockproof/internal/servers/local"
	_ "github.com/lockproof/lockproof/testbed"
)

func TestImportAddsServers(t *testing.T) {
	for _, name := range []string{"nats", "memory", "file"} {
		if k := linked.Find(t, name); k.Name != name || k.NoStore {
			t.Errorf("%s: found %q, with NoStore %v", name, k.Name, k.NoStore)
		}
	}
	if !linked.Find(t, "docstore-mem").NeedsSDK {
		t.Error("docstore-mem has a store without package sdk")
	}
}

func TestRunLeavesUsersServerAlone(t *testing.T) {
	decoy.Set(t, t.Setenv)
	t.Setenv(local.NATSVariable, "")
	instance, err := linked.Find(t, "nats").Open(t.Context(), backend.Options{Namespace: "locks"})
	if err != nil {
		t.Fatal(err)
	}
	if err := instance.Close(); err != nil {
		t.Error(err)
	}
}
