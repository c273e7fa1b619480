//go:build sdk

package sdk_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/lock"
)

func TestServerClock(t *testing.T) {
	for _, name := range []string{"redis", "redis-quorum", "postgres", "etcd"} {
		t.Run(name, func(t *testing.T) {
			k, err := backend.Find(sdk.All(), name)
			if err != nil {
				t.Fatal(err)
			}
			require.Enabled(t, k.Server)
			if open(t, k).Faults().Clock != nil {
				t.Error("the server has a fake clock that nobody asked for")
			}
			instance, err := k.Open(t.Context(), backend.Options{Namespace: fmt.Sprintf("lockproof-%x", lock.SystemRuntime{}.Uint64()), ClockFaults: true})
			require.Available(t, k.Server, err)
			defer func() {
				if err := instance.Close(); err != nil {
					t.Error(err)
				}
			}()
			faults := instance.Faults()
			if external := !k.Restarts(); external != (faults.Clock == nil) {
				t.Fatalf("external server: %t; has Clock: %t", external, faults.Clock != nil)
			} else if external {
				return
			}
			if err := faketime.Available(); err != nil {
				t.Skip(err)
			}
			// Clock asks Redis and PostgreSQL for their time.
			set := func(offset time.Duration) func() error { return func() error { return faults.Clock(offset) } }
			for i, step := range []func() error{set(time.Hour), faults.Stop, faults.Start, set(-time.Hour), set(1500 * time.Millisecond), set(0)} {
				if err := step(); err != nil {
					t.Fatalf("step %d: %v", i, err)
				}
			}
		})
	}
}
