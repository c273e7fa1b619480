package wire

import (
	"encoding/binary"
	"strconv"
)

// opaque decodes an unknown protocol. Each write of the client is a request, and the server's next
// write is the reply to the latest. Their bytes are never shown, since they may be credentials.
type opaque struct{}

func (opaque) name() string { return "opaque" }

func (opaque) fromClient(c *Conn, b []byte) message { return write(c, len(b)) }

func (opaque) fromServer(c *Conn, b []byte) message {
	m := message{size: len(b)}
	if len(c.pending) > 0 {
		m.id = c.answer(len(c.pending)-1, size(len(b)))
		c.pending = nil
	}
	return m
}

// write logs an opaque request of n bytes.
func write(c *Conn, n int) message {
	c.pending = nil
	return message{size: n, id: c.ask(Request{Op: "write", Text: "write " + size(n), Opaque: true, Unreadable: c.unreadable}, nil)}
}

func size(n int) string { return strconv.Itoa(n) + " bytes" }

// The record layer of TLS (RFC 8446, section 5).
const (
	tlsHello = "\x16\x03???\x01" // a handshake record with a ClientHello

	tlsHeader           = 5
	tlsChangeCipherSpec = 20
	tlsHandshake        = 22
	tlsApplicationData  = 23
)

// tls decodes TLS that the proxy does not terminate. Each record of application data is an opaque request.
//
// TLS 1.3 disguises other messages as application data. The first such record is always part of the
// handshake. Those that follow a client's certificate, and alerts, are taken for requests.
type tls struct {
	opaque
	encrypting bool // the client has sent ChangeCipherSpec
	finished   bool // the client has sent an encrypted record
}

func (*tls) name() string { return "tls" }

func newTLS() decoder { return &tls{} }

func (d *tls) fromClient(c *Conn, b []byte) message {
	kind := b[0]
	if kind < tlsChangeCipherSpec || kind > tlsApplicationData {
		return message{size: invalid}
	}
	if len(b) < tlsHeader {
		return message{}
	}
	n := int(binary.BigEndian.Uint16(b[3:]))
	if len(b) < tlsHeader+n {
		return message{}
	}
	switch {
	case kind == tlsChangeCipherSpec:
		d.encrypting = true
	case kind == tlsApplicationData && d.finished:
		return write(c, tlsHeader+n)
	case kind == tlsApplicationData, kind == tlsHandshake && d.encrypting:
		d.finished = true
	}
	r := background("TLS")
	r.Opaque = true
	return message{size: tlsHeader + n, id: c.tell(r)}
}
