package testbed_test

import (
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend/linked"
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
