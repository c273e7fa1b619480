package guest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// The types that a lock needs. Package subjects documents them.
type (
	// Env is what the lock gets from the harness.
	Env = subjects.Env
	// Locker is the lock's client.
	Locker = subjects.Locker
	// Lease is a granted lock.
	Lease = subjects.Lease
	// Options are the options of one acquire.
	Options = subjects.Options
)

// Main runs a lock that uses its own client library and promises only mutual exclusion. It
// never returns. Use [Run] to promise more.
func Main(open func(Env) (Locker, error)) {
	Run(subjects.Subject{Name: "program", New: open, RealServer: true})
}

// Run serves a lock until standard input closes, and then exits. The lock must not write to
// standard output, which carries the protocol.
//
// s.New is called once the harness has initialized the client, and is retried if it fails,
// because the server may be unreachable. The lock connects through Env.Server; Env.Store is
// nil. Clock faults affect a subject without RealServer through the clock of Env.Runtime. For
// one with RealServer, offsets and jumps affect time.Now if `locksim build` compiled it.
func Run(s subjects.Subject) {
	err := serve(s, os.Stdin, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// HTTPClient returns a client that sends every request to the server of env, whatever the host
// in its URL.
func HTTPClient(env Env) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: env.Server.Dial, TLSClientConfig: env.Server.TLS}}
}

// tlsConfig converts the protocol's TLS settings, which may be nil.
func tlsConfig(t *protocol.TLS) (*tls.Config, error) {
	if t == nil {
		return nil, nil
	}
	c := &tls.Config{ServerName: t.ServerName, MinVersion: tls.VersionTLS12}
	if t.Roots != "" {
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(t.Roots)) {
			return nil, errors.New("tls: no certificate in roots")
		}
	}
	if t.Certificate != "" {
		pair, err := tls.X509KeyPair([]byte(t.Certificate), []byte(t.Key))
		if err != nil {
			return nil, fmt.Errorf("tls: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
