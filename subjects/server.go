package subjects

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/lockproof/lockproof/subjects/protocol"
)

// Server is a real server as one client reaches it: through its own proxy, which injects
// the network faults. It is for client libraries that make their own connections. The zero
// value means that there is no server, as in the simulator.
type Server struct {
	// Address is the address of the client's proxy, host:port.
	Address string
	// Dial connects to Address, whatever address it is given. So a library can use the
	// server's real name, for which its certificate is issued.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Namespace is the name of the bucket, table, collection or namespace that was created
	// for this run. On a server that is known only by its address nothing is created, and
	// it is a unique name to use as a prefix of all keys.
	Namespace string
	// Lifetime ends when the client's process crashes and when the run ends. By then its
	// connections are closed and new ones are refused. The library's client must then be
	// closed, preferably in a task of Env.Runtime, because the run waits for those.
	Lifetime context.Context
	Credentials
}

// Credentials contains the credentials for a server. Those that it does not need are zero.
type Credentials struct {
	// User and Password are the user name and password; for AWS they are the access key
	// and its secret.
	User, Password string
	// Token is a bearer token, or the token of an AWS session.
	Token string
	// TLS is set if the connection is encrypted, with the name in the certificate. PEM is the same
	// for a program of its own.
	TLS *tls.Config
	PEM *protocol.TLS
}
