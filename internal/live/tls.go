package live

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/locktest/subject"
)

// Termination makes an endpoint decrypt its connections, so that their requests can be logged and aimed
// at. The endpoint has a TLS connection of its own to the server for each.
type Termination struct {
	front, upstream *tls.Config
	// HTTP1 keeps clients from using HTTP/2, so that a request which is held or lost delays no other.
	HTTP1 bool
}

// Terminate returns the Termination for a server with the given credentials, and the credentials with
// which a client then connects to the endpoint. If access.PEM is nil, it returns nil and access: such a
// server has no TLS, or may start it within its own protocol.
func Terminate(access subject.Credentials) (*Termination, subject.Credentials, error) {
	if access.PEM == nil {
		return nil, access, nil
	}
	name := access.PEM.ServerName
	id, err := identityOf(name)
	if err != nil {
		return nil, access, fmt.Errorf("live: a certificate for %q: %w", name, err)
	}
	t := &Termination{upstream: new(tls.Config)}
	if access.TLS != nil {
		t.upstream = access.TLS.Clone()
	}
	if name != "" {
		t.upstream.ServerName = name
	}
	t.front = &tls.Config{Certificates: id.certificates, SessionTicketsDisabled: true}
	access.TLS = &tls.Config{ServerName: t.upstream.ServerName, RootCAs: id.roots}
	access.PEM = &subject.PEM{ServerName: name, Roots: id.pem.Roots}
	if len(t.upstream.Certificates) > 0 || t.upstream.GetClientCertificate != nil {
		// Otherwise the endpoint would lend the user's certificate to every process on this host.
		t.front.ClientAuth, t.front.ClientCAs = tls.RequireAndVerifyClientCert, id.roots
		access.TLS.Certificates = id.certificates
		access.PEM.Certificate, access.PEM.Key = id.pem.Certificate, id.pem.Key
	}
	return t, access, nil
}

// handshake returns the decrypted ends of the connection, or resets it. The server chooses among the
// client's application protocols, as it would without a proxy.
func (c *conn) handshake(t *Termination) (client, server stream, ok bool) {
	var upstream *tls.Conn
	front := tls.Server(c.client, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		config := t.upstream.Clone()
		config.NextProtos = slices.DeleteFunc(slices.Clone(hello.SupportedProtos), func(p string) bool { return t.HTTP1 && p == "h2" })
		upstream = tls.Client(c.server, config)
		if err := upstream.Handshake(); err != nil {
			if _, unverified := errors.AsType[*tls.CertificateVerificationError](err); unverified { // before the client learns of it
				c.proxy.recordProtocolError(fmt.Errorf("live: the server at %s: %w", c.proxy.upstream, err))
			}
			return nil, err
		}
		config = t.front.Clone()
		if chosen := upstream.ConnectionState().NegotiatedProtocol; chosen != "" {
			config.NextProtos = []string{chosen}
		}
		return config, nil
	}})
	err := front.Handshake() // a reset ends it, by closing both connections
	if err == nil {
		return tlsStream{front, c.client}, tlsStream{upstream, c.server}, true
	}
	return c.refuse()
}

// refuse resets a connection that could not be opened, and returns what open then does.
func (c *conn) refuse() (client, server stream, ok bool) {
	c.proxy.mu.Lock()
	defer c.proxy.mu.Unlock()
	c.reset()
	return nil, nil, false
}

// tlsStream is a stream that ends its TCP connection's too.
type tlsStream struct {
	*tls.Conn
	tcp *net.TCPConn
}

// CloseWrite implements stream.
func (s tlsStream) CloseWrite() error { return errors.Join(s.Conn.CloseWrite(), s.tcp.CloseWrite()) }

// identity is a certificate for both ends of a connection to an endpoint, and its throwaway authority.
type identity struct {
	certificates []tls.Certificate
	roots        *x509.CertPool
	pem          subject.PEM
}

// identities has a func() (*identity, error) for each server name. Making one takes longer than
// everything else that an endpoint needs.
var identities sync.Map

func identityOf(name string) (*identity, error) {
	once, _ := identities.LoadOrStore(name, sync.OnceValues(func() (*identity, error) { return newIdentity(name) }))
	return once.(func() (*identity, error))()
}

// validity is how long a certificate is valid before and after it was made. It exceeds any clock fault.
const validity = 180 * 24 * time.Hour

// newIdentity returns an identity that is valid for a server's name and for an endpoint's address.
func newIdentity(name string) (*identity, error) {
	// Some clients refuse a server whose own certificate is the authority.
	authority, err := issue(&x509.Certificate{
		Subject: pkix.Name{CommonName: "lockproof proxy authority"}, KeyUsage: x509.KeyUsageCertSign,
		IsCA: true, BasicConstraintsValid: true,
	}, nil)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "lockproof proxy"}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"localhost"},
	}
	if ip := net.ParseIP(name); ip != nil {
		template.IPAddresses = append(template.IPAddresses, ip)
	} else if name != "" {
		template.DNSNames = append(template.DNSNames, name)
	}
	leaf, err := issue(template, authority)
	if err != nil {
		return nil, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(leaf.PrivateKey)
	if err != nil {
		return nil, err
	}
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	id := &identity{certificates: []tls.Certificate{*leaf}, roots: x509.NewCertPool(), pem: subject.PEM{
		Roots:       encode("CERTIFICATE", authority.Leaf.Raw),
		Certificate: encode("CERTIFICATE", leaf.Leaf.Raw),
		Key:         encode("PRIVATE KEY", key),
	}}
	id.roots.AddCert(authority.Leaf)
	return id, nil
}

// issue returns a certificate with a new key. If issuer is nil, it is self-signed.
func issue(template *x509.Certificate, issuer *tls.Certificate) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-validity), time.Now().Add(validity)
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}
