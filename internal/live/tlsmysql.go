package live

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"

	"github.com/lockproof/lockproof/internal/wire"
)

// openMySQL is like open, for a temporary server of the protocol MySQL. From MariaDB 11.4 on, such a server offers TLS,
// which a client starts after the greeting. The proxy then decrypts the connection.
//
// The server's certificate is one that it has just made up, so there is nothing to verify it by. For that reason
// clients do not verify the proxy's either, if its address is a local one.
func (c *conn) openMySQL() (client, server stream, ok bool) {
	first, err := c.greet()
	if err != nil {
		return c.refuse()
	}
	if !wire.StartsTLS(first) {
		return resumed{c.client, io.MultiReader(bytes.NewReader(first), c.client)}, c.server, true
	}
	id, err := identityOf("")
	if err == nil {
		_, err = c.server.Write(first)
	}
	if err != nil || !c.roundTrip() {
		return c.refuse()
	}
	return c.handshake(&Termination{
		front:    &tls.Config{Certificates: id.certificates, SessionTicketsDisabled: true},
		upstream: &tls.Config{InsecureSkipVerify: true},
	})
}

// greet passes the server's greeting to the client, and returns the client's first packet.
func (c *conn) greet() ([]byte, error) {
	greeting, err := wire.ReadMySQLPacket(c.server)
	if err != nil {
		return nil, err
	}
	for _, f := range c.frames(Replies, greeting, false) {
		if _, err := c.client.Write(f.Bytes); err != nil {
			return nil, err
		}
	}
	return wire.ReadMySQLPacket(c.client)
}

// resumed is a stream whose first bytes have been read already. Its reader returns those again.
type resumed struct {
	*net.TCPConn
	reader io.Reader
}

// Read implements stream.
func (s resumed) Read(b []byte) (int, error) { return s.reader.Read(b) }
