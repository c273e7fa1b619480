package live

import (
	"fmt"
	"sync"

	"github.com/lockproof/lockproof/fault"
)

// Protocol is a protocol of which a Proxy can lose single messages. The empty one stands for all
// others.
type Protocol string

// The protocols.
const (
	HTTP1 Protocol = "http/1.1"
	NATS  Protocol = "nats"
	// TLS is any protocol that is encrypted. What arrives at once counts as a message, and the connection is lost with it.
	TLS Protocol = "tls"
)

// Injectable reports whether a fault of single calls can be injected into the protocol,
// and if not, why.
func (p Protocol) Injectable(k fault.Kind) (ok bool, reason string) {
	switch k {
	case fault.LoseRequest, fault.LoseReply, fault.DuplicateRequest:
	case fault.Throttle, fault.Refuse:
		if p == NATS {
			return false, "the protocol of NATS has no reply that throttles or refuses a request; HTTP does"
		}
	default:
		return true, ""
	}
	if p == TLS && k != fault.LoseRequest && k != fault.LoseReply {
		return false, "a proxy can neither repeat nor answer a request that is encrypted"
	}
	if p == "" {
		return false, "the server's protocol is not given; a proxy can find single requests in " + string(HTTP1) + " and " + string(NATS)
	}
	return true, ""
}

// exchange tracks the requests and replies of one connection, and injects the faults of
// single calls. Each direction is used by one goroutine.
type exchange struct {
	protocol Protocol
	faults   *StoreFaults
	split    [directions]splitter
	// Of the current message, used only by the goroutine of its direction.
	dropped [directions]bool
	copy    []byte // of a request that will be sent twice
	copying bool

	mu      sync.Mutex
	pending []awaited           // HTTP: unanswered requests; replies come in the same order
	asked   map[string]struct{} // NATS: subjects on which replies are expected
}

// awaited is a request that was forwarded. The reply to a copy is dropped.
type awaited struct {
	method string
	copy   bool
}

func newExchange(protocol Protocol, faults *StoreFaults) *exchange {
	if protocol == "" {
		return nil
	}
	x := &exchange{protocol: protocol, faults: faults, asked: map[string]struct{}{}}
	for d := range directions {
		x.split[d].grammar = natsWire{}
	}
	if protocol == HTTP1 {
		x.split[Requests].grammar = &http1{}
		x.split[Replies].grammar = &http1{asked: x.method}
	}
	return x
}

// tears draws whether encrypted bytes are lost, after which nothing else could be decrypted.
func (x *exchange) tears(dir Direction, b []byte) bool {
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
			err = fmt.Errorf("live: %s do not follow the protocol %s, so no faults of single calls are injected: %.40q", dir, x.protocol, p.bytes)
			passed = append(passed, p.bytes...)
			continue
		case dir == Requests:
			if p.first {
				answer = append(answer, x.begin(p.message)...)
			}
		case p.first:
			x.dropped[dir] = x.answered(p.message)
		}
		if x.dropped[dir] {
			continue
		}
		passed = append(passed, p.bytes...)
		if dir == Requests && x.copying {
			passed = x.repeat(passed, p)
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
	if !m.ask {
		return nil
	}
	f.operations.Add(1)
	if x.protocol == HTTP1 {
		for _, no := range []struct {
			happens bool
			status  string
		}{
			{f.happens("throttle", f.throttle.Load(), &f.throttled), "503 Service Unavailable"},
			{f.happens("refuse", f.refuse.Load(), &f.refused), "403 Forbidden"},
		} {
			if no.happens {
				x.dropped[Requests] = true
				return []byte("HTTP/1.1 " + no.status + "\r\nContent-Length: 0\r\n\r\n")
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
		x.pending = append(x.pending, awaited{method: m.method})
	} else {
		x.asked[m.id] = struct{}{}
	}
	return nil
}

// repeat appends the copy of a request once it is complete.
func (x *exchange) repeat(passed []byte, p piece) []byte {
	x.copy = append(x.copy, p.bytes...)
	if !p.last {
		return passed
	}
	if x.protocol == HTTP1 {
		x.mu.Lock()
		x.pending = append(x.pending, awaited{method: p.message.method, copy: true})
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

// answered draws whether a reply is lost. Messages that the server sends unasked are
// never lost, because the protocol depends on them.
func (x *exchange) answered(m message) (lost bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.protocol == NATS {
		if _, asked := x.asked[m.id]; !asked {
			return false
		}
		delete(x.asked, m.id)
	} else {
		if len(x.pending) == 0 {
			return false
		}
		next := x.pending[0]
		if m.status >= 200 { // 1xx are interim responses
			x.pending = x.pending[1:]
		}
		if next.copy || m.status < 200 {
			return next.copy
		}
	}
	return x.faults.happens("lose-reply", x.faults.loseReply.Load(), &x.faults.lostReplies)
}
