package subjects

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// Server describes how one client reaches a real server: through its own proxy, which injects
// network faults. It is for client libraries that open their own connections. The zero value means
// that there is no server.
type Server struct {
	// Address is the address of the client's proxy, host:port.
	Address string
	// Addresses has one proxy for each server, if the lock uses several. The first is Address.
	Addresses []string
	// Directory is set instead of the addresses if there is no server. All clients of a run share it.
	Directory string
	// Dial connects to the address it is given if that is one of Addresses, and otherwise to Address, so
	// a library can be configured with the host name in the server's certificate.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Namespace is the bucket, table, collection or Kubernetes namespace created for this run. If
	// the server is known only by its address, nothing is created and Namespace is a unique prefix
	// for keys.
	Namespace string
	// Lifetime is canceled when the client crashes or the run ends. By then its connections are
	// closed and new ones are refused. The subject must then close the library's client, preferably
	// in a task of Env.Runtime, which the run waits for.
	Lifetime context.Context
	Credentials
}

// Credentials authenticate a client to a server. Unused fields are zero.
type Credentials struct {
	// For AWS, User and Password are the access key ID and the secret key.
	User, Password string
	// Token is a bearer token or an AWS session token.
	Token string
	// TLS is set if the connection is encrypted, and includes the server name. PEM is the same
	// configuration in a form that can be passed to another process. If it is set, a subject gets
	// the settings for its proxy, which terminates TLS.
	TLS *tls.Config
	PEM *protocol.TLS
}
