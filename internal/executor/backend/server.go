package backend

// This file has the function Server, which makes a backend from the addresses of servers that the
// user has started. It also has the function Find, and the type Servers, with which most backends
// implement Instance.

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/locktest/subject"
)

// LibraryFaults is the default for Kind.Faults. It lists crashes of clients, and faults that a
// proxy can cause without parsing the server's protocol. Even "store-down" leaves the server
// running, and only cuts every client off from it. So the list suits any server, even one of which
// only the address is known.
const LibraryFaults = "latency,jitter,partition,partition-requests,partition-replies,hold,crash,store-down"

// TCPPrefix begins the name of a backend that is given as a list of addresses, in the form
// tcp://HOST:PORT[,HOST:PORT...]. [Find] accepts any name of that form.
const TCPPrefix = "tcp://"

// dialTimeout is how long the Open function of a [Server] backend waits for each server to accept a
// connection.
const dialTimeout = 10 * time.Second

// Server returns a backend for one or more servers that are already running. Only their addresses
// (host:port) are known. The backend's Open function fails if a server does not accept connections.
//
// The backend has no Store, so it is for locks that use their own client library (see
// subject.Spec.RealServer). A run gives each client a proxy in front of each server, and never
// stops the servers. The data that the locks write is not removed afterwards. That data does not
// disturb later runs, because each run uses new lock names.
func Server(name, address string, more ...string) Kind {
	addresses := append([]string{address}, more...)
	summary := "a server at " + address
	if len(more) > 0 {
		summary = "servers at " + strings.Join(addresses, ", ")
	}
	return Kind{
		Name:     name,
		Summary:  summary,
		given:    addresses,
		Faults:   LibraryFaults,
		NoStore:  true,
		Restarts: func() bool { return false },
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

// parseTCP returns the backend for a name that begins with TCPPrefix. Each address in the list may
// repeat the prefix, as in "tcp://a:1,tcp://b:2".
func parseTCP(name string) (Kind, error) {
	const usage = "the form is " + TCPPrefix + "HOST:PORT[,HOST:PORT...]"
	// This error does not quote the name, because the name may contain a password.
	if strings.Contains(name, "@") {
		return Kind{}, fmt.Errorf(
			"a backend's address cannot have credentials, which the subject must supply itself; %s", usage)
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

// checkAddresses returns an error unless every address has the form host:port and occurs only once.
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

// Servers implements Instance for a backend whose clients all use the same addresses. Each method
// returns or calls one of the fields.
type Servers struct {
	// Description is the result of Describe.
	Description string
	// HostPorts has the address of each server that a client talks to. It is empty if the backend
	// has no network.
	HostPorts []string
	// Directory is where a backend without a server keeps the files of its locks. It is empty for
	// other backends. If the subject opens the files by itself, package world gives the clients a
	// subdirectory. Concurrent runs then do not block each other.
	Directory string
	// Dial implements Connect. If Dial is nil, Connect returns a Connection that has no Store.
	Dial func(ctx context.Context, via string) (*Connection, error)
	// Access has the credentials that Connect returns if Dial is nil.
	Access subject.Credentials
	// Inject is the result of Faults.
	Inject Faults
	// Stop implements Close. It is nil if there is nothing to stop or remove.
	Stop func() error
	// Clear, if set, removes the namespace and leaves the server running, for a [Pool]. It returns nil only if
	// no later client could tell that the server has been used. It may be called again.
	Clear func(ctx context.Context) error
	// Reopen is like Kind.Open on this server, after Clear has succeeded. Its result replaces these Servers.
	// After an error, they must still be closed.
	Reopen func(ctx context.Context, o Options) (*Servers, error)
}

// Describe implements Instance.
func (s *Servers) Describe() string { return s.Description }

// Address implements Instance. It returns the address of the first server; [Addresses] returns all
// of them.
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

// Addresses returns the host:port of every server that the given client talks to. Only a [Servers]
// can have more than one address. The result is empty if the backend has no network.
func Addresses(i Instance, client int) []string {
	if several, ok := i.(*Servers); ok {
		return several.HostPorts
	}
	if address := i.Address(client); address != "" {
		return []string{address}
	}
	return nil
}

// Directory returns the directory of a backend that keeps its locks in files (Servers.Directory).
// For any other backend it returns "".
func Directory(i Instance) string {
	if local, ok := i.(*Servers); ok {
		return local.Directory
	}
	return ""
}

// Find returns the element of kinds that has the given name. If there is none and the name begins
// with [TCPPrefix], Find returns a [Server] backend for the addresses in the name.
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
