package live

import (
	"fmt"
	"sync"

	"github.com/lockproof/lockproof/fault"
)

// Protocol is a wire protocol that a Proxy can parse to inject per-request faults. The empty
// Protocol stands for any other.
type Protocol string

// The protocols.
const (
	HTTP1 Protocol = "http/1.1"
	NATS  Protocol = "nats"
	// TLS is any encrypted protocol. Each read counts as one message, and losing it resets the
	// connection.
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
		return false, "a proxy cannot duplicate or reject an encrypted request"
	}
	if p == "" {
		return false, "the server's protocol is not given; a proxy can parse requests in " + string(HTTP1) + " and " + string(NATS)
	}
	return true, ""
}

// exchange tracks the requests and replies of one connection and injects per-request faults. Each
// direction is used by one goroutine.
type exchange struct {
	protocol Protocol
	faults   *StoreFaults
	split    [directions]splitter
	// State of the current message, used only by the goroutine of its direction.
	dropped [directions]bool
	copy    []byte // of a request that will be sent twice
	copying bool

	mu      sync.Mutex
	pending []pendingRequest    // HTTP: unanswered requests; replies come in the same order
	inboxes map[string]struct{} // NATS: subjects on which replies are expected
}

// pendingRequest is a forwarded request. The reply to a duplicate is dropped.
type pendingRequest struct {
	method    string
	duplicate bool
}

func newExchange(protocol Protocol, faults *StoreFaults) *exchange {
	if protocol == "" {
		return nil
	}
	x := &exchange{protocol: protocol, faults: faults, inboxes: map[string]struct{}{}}
	for d := range directions {
		x.split[d].grammar = natsWire{}
	}
	if protocol == HTTP1 {
		x.split[Requests].grammar = &http1{}
		x.split[Replies].grammar = &http1{method: x.method}
	}
	return x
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

// pass returns the bytes to forward, and a reply to send on behalf of the server, if any.
// A nil exchange forwards everything.
func (x *exchange) pass(dir Direction, b []byte) (passed, answer []byte, err error) {
	if x == nil || x.protocol == TLS {
		return b, nil, nil
	}
	for _, p := range x.split[dir].split(b) {
		switch {
		case p.opaque:
			err = fmt.Errorf("live: %s do not follow the protocol %s, so no per-request faults are injected: %.40q", dir, x.protocol, p.bytes)
			passed = append(passed, p.bytes...)
			continue
		case dir == Requests:
			if p.first {
				answer = append(answer, x.begin(p.message)...)
			}
		case p.first:
			x.dropped[dir] = x.dropsReply(p.message)
		}
		if x.dropped[dir] {
			continue
		}
		passed = append(passed, p.bytes...)
		if dir == Requests && x.copying {
			passed = x.duplicate(passed, p)
		}
	}
	return passed, answer, err
}

// end returns the bytes still buffered when a direction's stream ends.
func (x *exchange) end(dir Direction) []byte {
	if x == nil {
		return nil
	}
	return x.split[dir].rest()
}

// begin draws the faults of a request. If the request is throttled or refused, it returns
// the reply.
func (x *exchange) begin(m message) []byte {
	f := x.faults
	x.dropped[Requests], x.copying, x.copy = false, false, nil
	if !m.isRequest {
		return nil
	}
	f.operations.Add(1)
	if x.protocol == HTTP1 {
		for _, rejection := range []struct {
			happens bool
			status  string
		}{
			{f.happens("throttle", f.throttle.Load(), &f.throttled), "503 Service Unavailable"},
			{f.happens("refuse", f.refuse.Load(), &f.refused), "403 Forbidden"},
		} {
			if rejection.happens {
				x.dropped[Requests] = true
				return []byte("HTTP/1.1 " + rejection.status + "\r\nContent-Length: 0\r\n\r\n")
			}
		}
	}
	if f.happens("lose-request", f.loseRequest.Load(), &f.lostRequests) {
		x.dropped[Requests] = true
		return nil
	}
	x.copying = f.happens("duplicate-request", f.duplicate.Load(), &f.duplicates)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.protocol == HTTP1 {
		x.pending = append(x.pending, pendingRequest{method: m.method})
	} else {
		x.inboxes[m.id] = struct{}{}
	}
	return nil
}

// duplicate appends the copy of a request once it is complete.
func (x *exchange) duplicate(passed []byte, p piece) []byte {
	x.copy = append(x.copy, p.bytes...)
	if !p.last {
		return passed
	}
	if x.protocol == HTTP1 {
		x.mu.Lock()
		x.pending = append(x.pending, pendingRequest{method: p.message.method, duplicate: true})
		x.mu.Unlock()
	}
	passed = append(passed, x.copy...)
	x.copying, x.copy = false, nil
	return passed
}

// method returns the method of the request that the next response belongs to.
func (x *exchange) method() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.pending) == 0 {
		return ""
	}
	return x.pending[0].method
}

// dropsReply draws whether a reply is lost. Unsolicited messages from the server are never lost,
// because the protocol depends on them.
func (x *exchange) dropsReply(m message) (lost bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.protocol == NATS {
		if _, asked := x.inboxes[m.id]; !asked {
			return false
		}
		delete(x.inboxes, m.id)
	} else {
		if len(x.pending) == 0 {
			return false
		}
		next := x.pending[0]
		if m.status >= 200 { // 1xx are interim responses
			x.pending = x.pending[1:]
		}
		if next.duplicate || m.status < 200 {
			return next.duplicate
		}
	}
	return x.faults.happens("lose-reply", x.faults.loseReply.Load(), &x.faults.lostReplies)
}
