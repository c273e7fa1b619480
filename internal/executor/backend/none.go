package backend

import (
	"context"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// None returns the backend that has no server. It is for locks among the processes of one host,
// such as file locks. The clients share a temporary directory, which they find in
// subject.Server.Directory.
//
// Faults can act on processes and clocks. If the host can trace system calls, faults can also be
// aimed at a client's system calls on that directory, which then count as the client's requests.
func None() Kind {
	return Kind{
		Name:    "none",
		Summary: "no server: the clients share a temporary directory",
		Faults:  "clock-offset,clock-rate,clock-jump,crash",
		NoStore: true,
		Open:    openNone,
	}
}

// openNone implements Kind.Open. It creates the temporary directory, which is removed when the
// Instance is closed.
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
