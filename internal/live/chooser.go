package live

import (
	"sync"

	"github.com/lockproof/lockproof/fault"
)

// SyncChooser makes a fault.Chooser safe for concurrent use. All users of one Chooser must share
// one SyncChooser.
type SyncChooser struct {
	mu      sync.Mutex
	chooser fault.Chooser
}

// NewSyncChooser wraps chooser, which must no longer be used directly.
func NewSyncChooser(chooser fault.Chooser) *SyncChooser { return &SyncChooser{chooser: chooser} }

// Choose returns a number in [0, n). If n is 0 or 1 it returns 0 without drawing.
func (c *SyncChooser) Choose(stream string, n uint64) uint64 {
	if n <= 1 {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.chooser.Choose(stream, n)
}

// perMille returns true with a probability of p per mille.
func (c *SyncChooser) perMille(stream string, p int64) bool {
	return p > 0 && c.Choose(stream, 1000) < uint64(p)
}
