package locktest

import (
	"testing"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/lock"
)

// Store tests a lock.Store against the contract of all backends: there is a subtest for
// each case of package backendtest. open returns the store and is called once for each
// case; it should close the store with t.Cleanup.
func Store(t *testing.T, open func(t *testing.T) (lock.Store, backendtest.Options)) {
	t.Helper()
	for _, c := range backendtest.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			store, options := open(t)
			if why := c.Skip(store); why != "" {
				t.Skip(why)
			}
			if err := c.Run(t.Context(), store, options); err != nil {
				t.Error(err)
			}
		})
	}
}
