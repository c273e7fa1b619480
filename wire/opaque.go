package wire

import (
	"encoding/binary"
	"strconv"
	"strings"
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
	return message{size: n, id: c.ask(Request{Op: size(n), Text: "write " + size(n), Opaque: true}, nil)}
}

const sizeUnit, aboutPrefix = " bytes", "about "

func size(n int) string { return strconv.Itoa(n) + sizeUnit }

// sizeOf is the inverse of size. It returns 0 for any other operation.
func sizeOf(op string) int {
	n, _ := strconv.Atoi(strings.TrimSuffix(op, sizeUnit))
	return n
}

// slack is how much an opaque write of n bytes may differ in another run. Many contain a counter
// that gains digits, such as the resourceVersion of Kubernetes.
func slack(n int) int { return n / 100 }

// About returns an operation, such as "about 1008 bytes", that [Request.Is] matches with opaque
// writes within 1% of r's size. It returns r.Op if r is readable or shorter than 100 bytes.
func (r Request) About() string {
	if !r.Opaque || slack(sizeOf(r.Op)) == 0 {
		return r.Op
	}
	return aboutPrefix + r.Op
}

// Is reports whether r has the operation op, which is the Op or the [Request.About] of a request
// in another run.
func (r Request) Is(op string) bool {
	rest, about := strings.CutPrefix(op, aboutPrefix)
	if !about || !r.Opaque {
		return r.Op == op
	}
	got, want := sizeOf(r.Op), sizeOf(rest)
	return want > 0 && max(got-want, want-got) <= slack(want)
}

// Near reports whether r is opaque, and a write with the operation op could match r.About in
// another run.
func (r Request) Near(op string) bool {
	a, b := sizeOf(r.Op), sizeOf(op)
	return r.Opaque && b > 0 && max(a-b, b-a) <= slack(a)+slack(b)
}

// The record layer of TLS (RFC 8446, section 5).
const (
	tlsHello = "\x16\x03???\x01" // a handshake record with a ClientHello

	tlsHeader           = 5
	tlsChangeCipherSpec = 20
	tlsHandshake        = 22
	tlsApplicationData  = 23

	// TLS 1.3 disguises these messages as application data, but their sizes give them away.
	tlsAlertSize          = 19
	tlsFinishedSHA256Size = 53
	tlsFinishedSHA384Size = 69
	tlsJavaPadding        = 16 // in every record
	tlsLastFlight         = 3  // records: Certificate, CertificateVerify, Finished
)

// tls decodes TLS. Each record of application data is an opaque request.
type tls struct {
	opaque
	encrypting bool // the client has sent ChangeCipherSpec
	padding    int
	disguised  int // how many more records of application data may be part of the handshake
}

func (*tls) name() string { return "tls" }

func newTLS() decoder { return &tls{disguised: tlsLastFlight} }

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
	case kind == tlsHandshake && d.encrypting: // Finished, in TLS 1.2
		d.disguised = 0
	case kind != tlsApplicationData || n == tlsAlertSize+d.padding:
	case d.disguised == 0:
		return write(c, tlsHeader+n)
	case n == tlsFinishedSHA256Size || n == tlsFinishedSHA384Size:
		d.disguised = 0
	case n == tlsFinishedSHA384Size+tlsJavaPadding:
		d.disguised, d.padding = 0, tlsJavaPadding
	default:
		d.disguised--
	}
	r := background("TLS")
	r.Opaque = true
	return message{size: tlsHeader + n, id: c.tell(r)}
}
