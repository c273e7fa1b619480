package backend

import (
	"context"
	"fmt"
	"net"
)

// LibraryFaults are the faults that can be injected into an unmodified client library on a server
// that is known only by its address: those of a proxy that does not parse the protocol, and crashes.
const LibraryFaults = "latency,jitter,partition,partition-requests,partition-replies,hold,crash,store-down"

// Server returns a backend for a running server of which only the address, host:port, is known. A run
// puts a proxy in front of it for each client. It has no Store, so it is for locks that use their own
// client library (subjects.Subject.RealServer). Their data stays on the server, under names unique to
// the run.
func Server(name, address string) Kind {
	return Kind{
		Name: name, Summary: "a server at " + address, Faults: LibraryFaults,
		Open: func(context.Context, Options) (Instance, error) {
			if host, port, err := net.SplitHostPort(address); err != nil || host == "" || port == "" {
				return nil, fmt.Errorf("the address of %s is %q; it must be host:port", name, address)
			}
			return serverInstance{name, address}, nil
		},
	}
}

type serverInstance struct{ name, address string }

func (s serverInstance) Describe() string   { return s.name + " at " + s.address }
func (s serverInstance) Address(int) string { return s.address }
func (s serverInstance) Faults() Faults     { return Faults{} }
func (s serverInstance) Close() error       { return nil }

func (s serverInstance) Connect(context.Context, int, string) (*Connection, error) {
	return &Connection{Close: func() {}}, nil
}
