package subject

import (
	"context"
	"crypto/tls"
	"net"
)

// Server describes how one client reaches a real server. It is for client libraries that open their
// own connections. Each client has its own proxy, which injects the network faults, so the library
// must connect only to the addresses given here. The zero value means that there is no server.
type Server struct {
	// Address is the address of the client's proxy, as host:port.
	Address string
	// Addresses has the address of one proxy for each server, for a lock that uses several servers.
	// The first is Address.
	Addresses []string
	// Directory is set instead of the addresses if the backend has no server. All clients of a run
	// share the directory.
	Directory string
	// Dial connects to the address that it is given if that is one of Addresses, and otherwise to
	// Address. A library that uses Dial can therefore be configured with the host name in the
	// server's certificate.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Namespace is the bucket, table, collection or Kubernetes namespace that was created for this
	// run. If the server is known only by its address, nothing is created, and Namespace is a unique
	// prefix for keys.
	Namespace string
	// Lifetime is canceled when the client crashes or the run ends. By then the client's connections
	// are closed, and new connections are refused. The lock must then close the library's client,
	// preferably in a goroutine of Env.Runtime, because the run waits for those goroutines.
	Lifetime context.Context
	Credentials
}

// Credentials authenticate a client to a server. The fields that a server does not need are zero.
type Credentials struct {
	// User and Password are those of an account. For AWS, they are the access key ID and the secret
	// key.
	User, Password string
	// Token is a bearer token or an AWS session token.
	Token string
	// TLS is set if the connection is encrypted. It includes the name of the server.
	TLS *tls.Config
	// PEM, if not nil, is the configuration of TLS as text, for a library or a process that cannot
	// take a tls.Config. In a [Server], both then describe the client's proxy, which decrypts the
	// traffic so that faults can be aimed at single requests.
	PEM *PEM
}

// PEM is the TLS configuration of a client, with certificates and keys in PEM encoding.
type PEM struct {
	// ServerName is the name in the server's certificate, which differs from the proxy's address.
	ServerName string
	// Roots has the trusted certificate authorities. If it is empty, those of the system are trusted.
	Roots string
	// Certificate and Key identify the client. They are empty if the server asks for no certificate.
	Certificate, Key string
}
