package live

import (
	"errors"

	"github.com/lockproof/lockproof/fault"
)

// Inject injects one fault, which lasts until end is called.
func (t Targets) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	return nil, errors.ErrUnsupported
}
