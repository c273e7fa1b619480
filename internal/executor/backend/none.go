package backend

import (
	"context"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// None returns the backend without a server, for locks among the processes of one host. The clients
// share a temporary directory (subjects.Server.Directory). Where a program can be traced, its system
// calls on that directory are its requests. Otherwise only process and clock faults apply.
func None() Kind {
	return Kind{
		Name: "none", Summary: "no server: the clients share a temporary directory",
		Faults: "clock-offset,clock-rate,clock-jump,crash", NoStore: true, Open: openNone,
	}
}

func openNone(_ context.Context, o Options) (Instance, error) {
	if err := o.RejectExpiry("none"); err != nil {
		return nil, err
	}
	dir, err := tempdir.New("none")
	if err != nil {
		return nil, err
	}
	return &Servers{Description: "no server, a temporary directory", Directory: dir.Path(), Stop: dir.Remove}, nil
}
