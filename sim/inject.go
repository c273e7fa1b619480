package sim

import (
	"errors"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// Inject starts or arms f now. It lasts until end is called.
func (w *World) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	return nil, errors.ErrUnsupported
}

// LogRequests makes the world record the requests of its clients in log.
func (w *World) LogRequests(log *wire.Log) {}
