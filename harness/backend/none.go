package backend

import (
	"context"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// None returns the backend without a server, for locks among the processes of one host. The clients
// share a temporary directory (subjects.Server.Directory). Only process and clock faults apply.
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
	return noneInstance{dir}, nil
}

type noneInstance struct{ dir *tempdir.Dir }

func (n noneInstance) Describe() string   { return "no server, a temporary directory" }
func (n noneInstance) Address(int) string { return "" }
func (n noneInstance) Directory() string  { return n.dir.Path() }
func (n noneInstance) Faults() Faults     { return Faults{} }
func (n noneInstance) Close() error       { return n.dir.Remove() }

func (n noneInstance) Connect(context.Context, int, string) (*Connection, error) {
	return &Connection{Close: func() {}}, nil
}
