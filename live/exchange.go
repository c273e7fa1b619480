package live

import (
	"bytes"
	"fmt"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// Protocol is a wire protocol that a Proxy can parse to inject per-request faults. The empty
// Protocol stands for any other.
type Protocol string

// The protocols.
const (
	HTTP1 Protocol = "http/1.1"
	NATS  Protocol = "nats"
	// TLS is any encrypted protocol. Losing a message at random resets the connection, even if the
	// proxy terminates TLS: HTTP/2 cannot go on after a gap either.
	TLS Protocol = "tls"
)

// Injectable reports whether a proxy can inject faults of kind k into the protocol. If not, reason
// explains why.
func (p Protocol) Injectable(k fault.Kind) (ok bool, reason string) {
	switch k {
	case fault.LoseRequest, fault.LoseReply, fault.DuplicateRequest:
	case fault.Throttle, fault.Refuse:
		if p == NATS {
			return false, "the NATS protocol has no reply that throttles or refuses a request; HTTP does"
		}
	default:
		return true, ""
	}
	if p == TLS && k != fault.LoseRequest && k != fault.LoseReply {
		return false, "a proxy cannot duplicate, throttle or refuse requests at random in an encrypted protocol"
	}
	if p == "" {
		return false, "the server's protocol is not given; a proxy can parse requests in " + string(HTTP1) + " and " + string(NATS)
	}
	return true, ""
}

// exchange injects the random per-request faults into the frames of one connection. A nil exchange
// injects none. Each direction is used by one goroutine.
type exchange struct {
	protocol Protocol
	faults   *StoreFaults
	log      *wire.Log
	decoder  *wire.Conn
	lost     wire.ID // the request whose reply was lost last
}

func newExchange(config ProxyConfig, decoder *wire.Conn) *exchange {
	if config.Protocol == "" {
		return nil
	}
	return &exchange{protocol: config.Protocol, faults: config.Faults, log: config.Log, decoder: decoder}
}

// losesEncrypted draws whether encrypted bytes are lost, after which the rest of the stream cannot
// be decrypted.
func (x *exchange) losesEncrypted(dir Direction, b []byte) bool {
	if x == nil || x.protocol != TLS || len(b) == 0 {
		return false
	}
	f := x.faults
	if dir == Requests {
		return f.happens("lose-request", f.loseRequest.Load(), &f.lostRequests)
	}
	return f.happens("lose-reply", f.loseReply.Load(), &f.lostReplies)
}

// check returns an error if the connection has stopped following the protocol.
func (x *exchange) check(dir Direction) error {
	if x == nil || x.protocol == TLS {
		return nil
	}
	if found := x.decoder.Protocol(); found != "" && found != string(x.protocol) {
		return fmt.Errorf("live: %s do not follow the protocol %s, so no per-request faults are injected: they are %s", dir, x.protocol, found)
	}
	return nil
}

// disturbs reports whether a request and its reply are subject to faults. The messages that keep the
// connection alive are not, because the protocol depends on them.
func (x *exchange) disturbs(id wire.ID) bool {
	return x != nil && id != 0 && x.protocol != TLS && x.decoder.Protocol() == string(x.protocol) && !x.log.Get(id).Background
}

// request draws the faults of a frame from the client. It returns the bytes to forward, and the reply
// to send on behalf of the server if the request is throttled or refused.
func (x *exchange) request(frame wire.Frame) (passed, answer []byte) {
	if !x.disturbs(frame.ID) || !x.decoder.Separable(frame.ID) {
		return frame.Bytes, nil
	}
	f := x.faults
	f.operations.Add(1)
	var status string
	switch {
	case x.protocol == HTTP1 && f.happens("throttle", f.throttle.Load(), &f.throttled):
		status = "503 Service Unavailable"
	case x.protocol == HTTP1 && f.happens("refuse", f.refuse.Load(), &f.refused):
		status = "403 Forbidden"
	case f.happens("lose-request", f.loseRequest.Load(), &f.lostRequests):
		x.decoder.Drop(frame.ID)
		return nil, nil
	case f.happens("duplicate-request", f.duplicate.Load(), &f.duplicates):
		x.decoder.Repeat(frame.ID)
		return bytes.Repeat(frame.Bytes, 2), nil
	default:
		return frame.Bytes, nil
	}
	x.decoder.Drop(frame.ID)
	x.log.Replied(frame.ID, status)
	return nil, []byte("HTTP/1.1 " + status + "\r\nContent-Length: 0\r\n\r\n")
}

// dropsReply draws whether a frame from the server is lost.
func (x *exchange) dropsReply(frame wire.Frame) bool {
	switch {
	case frame.Duplicate:
		return x == nil || x.protocol != NATS // the client would take it for the reply to its next request
	case x == nil:
		return false
	case frame.Continues != 0:
		return frame.Continues == x.lost
	case x.disturbs(frame.ID) && x.faults.happens("lose-reply", x.faults.loseReply.Load(), &x.faults.lostReplies):
		x.lost = frame.ID
		return true
	}
	return false
}
