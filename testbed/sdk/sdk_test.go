//go:build sdk

package sdk_test

import (
	"testing"

	"github.com/lockproof/lockproof/internal/executor/backend/linked"
	_ "github.com/lockproof/lockproof/testbed"
	_ "github.com/lockproof/lockproof/testbed/sdk"
)

func TestImportAddsStores(t *testing.T) {
	for _, name := range []string{"docstore-mem", "nats", "memory"} {
		if k := linked.Find(t, name); k.Name != name || k.NoStore {
			t.Errorf("%s: found %q, with NoStore %v", name, k.Name, k.NoStore)
		}
	}
}
