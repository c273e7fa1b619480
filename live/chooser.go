package live

import (
	"sync"

	"github.com/lockproof/lockproof/fault"
)

// SyncChooser makes a Chooser safe for concurrent use. Everything that draws from one
// Chooser must share one Choices.
type SyncChooser struct {
	mu      sync.Mutex
	chooser fault.Chooser
}

// NewSyncChooser returns Choices that draw from chooser, which must no longer be used
// directly.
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

// perMille draws whether something with a probability of p per mille happens.
func (c *SyncChooser) perMille(stream string, p int64) bool {
	return p > 0 && c.Choose(stream, 1000) < uint64(p)
}
