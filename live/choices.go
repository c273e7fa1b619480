package live

import "sync"

// Chooser is the seeded source of all random choices in this package. It returns a
// number in [0, n). The numbers of one stream do not depend on the use of others.
type Chooser interface {
	Choose(stream string, n uint64) uint64
}

// Choices makes a Chooser safe for concurrent use. Everything that draws from one
// Chooser must share one Choices.
type Choices struct {
	mu      sync.Mutex
	chooser Chooser
}

// NewChoices returns Choices that draw from chooser, which must no longer be used
// directly.
func NewChoices(chooser Chooser) *Choices { return &Choices{chooser: chooser} }

// Choose returns a number in [0, n). If n is 0 or 1 it returns 0 without drawing.
func (c *Choices) Choose(stream string, n uint64) uint64 {
	if n <= 1 {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.chooser.Choose(stream, n)
}

// perMille draws whether something with a probability of p per mille happens.
func (c *Choices) perMille(stream string, p int64) bool {
	return p > 0 && c.Choose(stream, 1000) < uint64(p)
}
