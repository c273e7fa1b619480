package backend

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
)

// LibraryFaults are the faults that can be injected into an unmodified client library on a server
// that is known only by its address: those of a proxy that does not parse the protocol, and crashes.
const LibraryFaults = "latency,jitter,partition,partition-requests,partition-replies,hold,crash,store-down"

// TCPPrefix begins the name of a backend that consists of addresses, as in
// tcp://HOST:PORT[,HOST:PORT...]. [Find] accepts any such name.
const TCPPrefix = "tcp://"

// dialTimeout is how long Open waits for a server to accept a connection.
const dialTimeout = 10 * time.Second

// Server returns a backend for one or more running servers of which only the addresses, host:port, are
// known. A run puts a proxy in front of each for each client, and never stops them. It has no Store, so
// it is for locks that use their own client library (subjects.Subject.RealServer). Their data stays on
// the servers, under names unique to the run. Open fails if a server does not accept connections.
func Server(name, address string, more ...string) Kind {
	addresses := append([]string{address}, more...)
	summary := "a server at " + address
	if len(more) > 0 {
		summary = "servers at " + strings.Join(addresses, ", ")
	}
	return Kind{
		Name: name, Summary: summary, Faults: LibraryFaults, NoStore: true,
		Open: func(ctx context.Context, _ Options) (Instance, error) {
			if err := checkAddresses(addresses); err != nil {
				return nil, err
			}
			for _, address := range addresses {
				conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", address)
				if err != nil {
					return nil, fmt.Errorf("no server is reachable at %s; start it first: %w", address, err)
				}
				_ = conn.Close()
			}
			return &Servers{Description: summary, HostPorts: addresses}, nil
		},
	}
}

// parseTCP returns the backend for a name with TCPPrefix. Every address may repeat the prefix.
func parseTCP(name string) (Kind, error) {
	const usage = "the form is " + TCPPrefix + "HOST:PORT[,HOST:PORT...]"
	if strings.Contains(name, "@") { // not quoted, since it may have a password
		return Kind{}, fmt.Errorf("a backend's address cannot have credentials, which the subject must supply itself; %s", usage)
	}
	var addresses []string
	for address := range strings.SplitSeq(name, ",") {
		addresses = append(addresses, strings.TrimPrefix(address, TCPPrefix))
	}
	if err := checkAddresses(addresses); err != nil {
		return Kind{}, fmt.Errorf("backend %s: %w; %s", name, err, usage)
	}
	return Server(name, addresses[0], addresses[1:]...), nil
}

func checkAddresses(addresses []string) error {
	for i, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		if err != nil || host == "" || strings.ContainsAny(host, "/ ") {
			return fmt.Errorf("the address %q is not host:port", address)
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return fmt.Errorf("the port of %q is not a number from 1 to 65535", address)
		}
		if slices.Contains(addresses[:i], address) {
			return fmt.Errorf("the address %s is given twice", address)
		}
	}
	return nil
}

// Servers is an Instance whose clients all use the same addresses.
type Servers struct {
	Description string
	// HostPorts has the address of each server that a client talks to. It is empty without a network.
	HostPorts []string
	// Directory, if set, takes the place of a server. The clients of each world share a new directory in it.
	Directory string
	// Dial implements Connect. If it is nil, a Connection has only Access.
	Dial   func(ctx context.Context, via string) (*Connection, error)
	Access subjects.Credentials
	// Inject is the result of Faults.
	Inject Faults
	// Stop implements Close. It may be nil.
	Stop func() error
}

// Describe implements Instance.
func (s *Servers) Describe() string { return s.Description }

// Address implements Instance.
func (s *Servers) Address(int) string {
	if len(s.HostPorts) == 0 {
		return ""
	}
	return s.HostPorts[0]
}

// Connect implements Instance.
func (s *Servers) Connect(ctx context.Context, _ int, via string) (*Connection, error) {
	if s.Dial == nil {
		return &Connection{Access: s.Access, Close: func() {}}, nil
	}
	return s.Dial(ctx, via)
}

// Faults implements Instance.
func (s *Servers) Faults() Faults { return s.Inject }

// Close implements Instance.
func (s *Servers) Close() error {
	if s.Stop == nil {
		return nil
	}
	return s.Stop()
}

// Addresses returns the host:port of every server that a client talks to. That is only Address, unless
// the instance is [Servers].
func Addresses(i Instance, client int) []string {
	if several, ok := i.(*Servers); ok {
		return several.HostPorts
	}
	if address := i.Address(client); address != "" {
		return []string{address}
	}
	return nil
}

// Directory returns the directory that the clients share in place of a server, or "".
func Directory(i Instance) string {
	if local, ok := i.(*Servers); ok {
		return local.Directory
	}
	return ""
}

// Find returns the kind with the given name: one of kinds, or a [Server] if the name has [TCPPrefix].
func Find(kinds []Kind, name string) (Kind, error) {
	var names []string
	for _, k := range kinds {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	if strings.HasPrefix(name, TCPPrefix) {
		return parseTCP(name)
	}
	if len(names) == 0 {
		return Kind{}, fmt.Errorf("backend %q: no real stores were given", name)
	}
	return Kind{}, fmt.Errorf("unknown backend %q; available: %s", name, strings.Join(names, ", "))
}
