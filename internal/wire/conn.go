package wire

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/fault"
)

const (
	// maxMessage is the size of the largest message that is buffered. A larger one makes its connection
	// opaque. No database accepts one.
	maxMessage = 1 << 30
	// maxHeld is how much is buffered of a series of messages, such as the rows of a result. The rest passes in parts.
	// It is also the limit for a line, and for the head of a message.
	maxHeld = 1 << 20
	// maxPending bounds the memory for requests that are never answered.
	maxPending = 1 << 14
)

// Frame is a part of a connection's stream. Forwarding all frames in order reproduces the stream, except that
// a server's offer to compress is taken out.
type Frame struct {
	Bytes []byte
	// ID is the request that the frame is, or answers. It is 0 for other bytes, such as a server's
	// notification or a later part of a streamed reply.
	ID ID
	// Duplicate reports that the frame answers a copy of a request (see Conn.Repeat) or its substitute
	// (see Conn.Withdraw). It has no ID, and is not for the client.
	Duplicate bool
}

// Conn splits the two streams of one connection into frames, and logs each request (Log.Sent) and reply
// (Log.Replied). The caller logs their delivery. Its methods may be called concurrently.
//
// It recognizes the protocol by its first bytes, and buffers an incomplete message only after that. In
// an unknown protocol, and from the first byte that does not parse, each write is an opaque request.
type Conn struct {
	log            *Log
	client, server int
	number         int64 // as in Request.Connection

	mu       sync.Mutex
	decoder  decoder // nil until the protocol is recognized
	up, down stream
	pending  []call // unanswered requests, oldest first
	// substitute is for the request that was rejected last.
	substitute  substitute
	transaction transaction
	// unreadable is as in Request.Unreadable. It is empty while the protocol is understood.
	unreadable string
}

// A substitute is what the server must get in place of a rejected request. It makes the server's transaction fail
// as the client was told.
type substitute struct {
	bytes  []byte
	detail any // as in call
}

// stream is the state of one direction.
type stream struct {
	buffered []byte // the beginning of a message
	passed   int    // how much of it was returned already
}

// call is a request that awaits its reply.
type call struct {
	id ID // duplicate for a copy
	op string
	// detail is what else the decoder needs to recognize or read the reply.
	detail any
	// committed reports that a rejection would leave client and server in different states.
	committed bool
	// charged is how many bytes of the request's last frame count for the flow control of HTTP/2.
	charged int
}

// duplicate takes the place of the ID of a repeated request.
const duplicate ID = -1

// A decoder parses one protocol. Each method gets bytes that begin with a message. If that is incomplete, the
// method is called again with more of it, and may go on where it has stopped.
type decoder interface {
	name() string
	fromClient(c *Conn, b []byte) message
	fromServer(c *Conn, b []byte) message
}

// A rejecter is a decoder whose protocol has a transient error.
type rejecter interface {
	// reject returns the reply to c.pending[i] and its text, or nil. conflict selects the error for
	// contention. It may set c.substitute.
	reject(c *Conn, i int, conflict bool) (reply []byte, text string)
}

// A conflicter is a rejecter whose protocol has an error for contention.
type conflicter interface {
	// conflicts reports whether a request can get that error.
	conflicts(op string, detail any) bool
}

func (c *Conn) conflicts(op string, detail any) bool {
	d, ok := c.decoder.(conflicter)
	return ok && d.conflicts(op, detail)
}

// message is a frame without its bytes.
type message struct {
	size          int // or incomplete, or invalid
	id, continues ID
	// early is how much of an incomplete message must pass, because its sender awaits an answer to it.
	early int
}

// The sizes of what is not a message.
const (
	incomplete = 0
	invalid    = -1
)

// NewConn returns the Conn for a new connection between a client and a server.
func (l *Log) NewConn(client, server int) *Conn {
	return &Conn{log: l, client: client, server: server, number: l.conns.Add(1)}
}

// FromClient returns the frames that b completes, and buffers the rest. It does not retain b. A nil b
// ends the stream, and returns what is buffered.
func (c *Conn) FromClient(b []byte) []Frame {
	return c.split(&c.up, b, clientSignatures, decoder.fromClient)
}

// FromServer is like FromClient, for the other direction.
func (c *Conn) FromServer(b []byte) []Frame {
	return c.split(&c.down, b, serverSignatures, decoder.fromServer)
}

func (c *Conn) split(s *stream, b []byte, signatures []signature, decode func(decoder, *Conn, []byte) message) []Frame {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b == nil {
		if s == &c.down {
			c.hangUp()
		}
		return s.take(nil, message{size: len(s.buffered)})
	}
	if len(b) == 0 {
		return nil
	}
	s.buffered = append(s.buffered, b...)
	if c.decoder == nil {
		c.decoder = recognize(signatures, s.buffered)
		if c.decoder == nil {
			// The peer may be waiting for these bytes, if the protocol is none of ours.
			return s.pass(nil, len(s.buffered))
		}
		switch c.decoder.(type) {
		case opaque:
			c.unreadable = "is in an unknown protocol"
		case *tls:
			c.unreadable = encrypted
		}
	}
	var frames []Frame
	for len(s.buffered) > 0 {
		m := decode(c.decoder, c, s.buffered)
		if m.size == incomplete && len(s.buffered) <= maxMessage {
			return s.pass(frames, m.early)
		}
		if m.size == incomplete || m.size == invalid {
			c.fallBack(s.buffered)
			continue
		}
		if s.passed > 0 && s == &c.up {
			c.commit(m.id)
		}
		frames = s.take(frames, m)
	}
	return frames
}

// fallBack gives up on the protocol at the bytes b. They may begin a TLS handshake, as in NATS.
func (c *Conn) fallBack(b []byte) {
	if _, was := c.decoder.(*tls); !was && match(tlsHello, b) > 0 {
		c.giveUp(newTLS(), encrypted)
	} else {
		c.giveUp(opaque{}, "has a message of more than 1 GiB, or one that is unknown in the protocol "+c.decoder.name())
	}
}

// The values of Request.Unreadable that several protocols share.
const (
	encrypted  = "is encrypted with TLS"
	compressed = "is compressed"
)

// giveUp leaves the rest of the connection to a decoder that cannot read it. why is as in Request.Unreadable.
func (c *Conn) giveUp(d decoder, why string) {
	c.decoder, c.unreadable = d, cmp.Or(c.unreadable, why)
	for _, p := range c.pending {
		c.log.update(p.id, func(r *Request) { r.Unreadable = c.unreadable })
	}
}

// pass appends a frame for the first n bytes of an incomplete message, and keeps them in the buffer.
func (s *stream) pass(frames []Frame, n int) []Frame {
	if n > s.passed {
		frames = append(frames, Frame{Bytes: bytes.Clone(s.buffered[s.passed:n])})
		s.passed = n
	}
	return frames
}

// take removes a message from the buffer and appends its frame.
func (s *stream) take(frames []Frame, m message) []Frame {
	if m.size > s.passed {
		frames = append(frames, Frame{
			Bytes: s.buffered[s.passed:m.size:m.size],
			ID:    max(0, m.id), Duplicate: m.id == duplicate || m.continues == duplicate,
		})
	}
	s.buffered, s.passed = s.buffered[m.size:], max(0, s.passed-m.size)
	if len(s.buffered) == 0 {
		s.buffered = nil
	}
	return frames
}

// Reject returns a transient error reply to request id, to be sent to the client instead of
// forwarding the request, and logs it. ok is false if the protocol has none, if the request is part of
// a transaction, or if replies to earlier requests are outstanding and must come first.
func (c *Conn) Reject(id ID) (reply []byte, ok bool) { return c.reject(id, false) }

// Conflict is like Reject, with the protocol's retriable error for contention. ok is false for a request
// that cannot have it. It also works in a transaction of SQL or MongoDB, if the server gets the result of Withdraw.
func (c *Conn) Conflict(id ID) (reply []byte, ok bool) { return c.reject(id, true) }

// Retry is like Conflict, but prefers an error after which every client sends the request again: a call of a Redis
// script by its hash gets NOSCRIPT, as from a server that has not yet seen the script.
func (c *Conn) Retry(id ID) (reply []byte, ok bool) {
	if c.forgetScript(id) {
		return []byte("-NOSCRIPT No matching script. Please use EVAL.\r\n"), true
	}
	return c.Conflict(id)
}

// Deny is like Reject, with a permanent error. Only HTTP/1.1 has one.
func (c *Conn) Deny(id ID) (reply []byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, http := c.decoder.(*http1); !http || c.index(id) != 0 || c.pending[0].committed {
		return nil, false
	}
	c.answer(0, "403 Forbidden")
	return []byte("HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n"), true
}

// forgetScript logs NOSCRIPT as the reply to request id, and reports whether that can have it.
func (c *Conn) forgetScript(id ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, redis := c.decoder.(*resp); !redis || c.index(id) != 0 {
		return false
	}
	if first := c.pending[0]; first.committed || !strings.HasPrefix(first.op, "EVALSHA") {
		return false
	}
	c.answer(0, "error NOSCRIPT")
	return true
}

func (c *Conn) reject(id ID, conflict bool) (reply []byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, ok := c.decoder.(rejecter)
	i := c.index(id)
	if !ok || i < 0 || c.pending[i].committed || conflict && !c.conflicts(c.pending[i].op, c.pending[i].detail) {
		return nil, false
	}
	reply, text := r.reject(c, i, conflict)
	if reply == nil {
		return nil, false
	}
	c.answer(i, text)
	if c.substitute.bytes != nil {
		c.pending = slices.Insert(c.pending, i, call{id: duplicate, detail: c.substitute.detail})
	}
	return reply, true
}

// Withdraw returns what the server must get in place of the frame of a rejected request. That is
// nothing, except in HTTP/2 and after a conflict in a transaction.
func (c *Conn) Withdraw(frame []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.decoder.(*http2Conn); ok {
		return withdrawHTTP2(frame)
	}
	instead := c.substitute.bytes
	c.substitute = substitute{}
	return instead
}

// Separable reports whether request id awaits a reply, and is all in one frame and outside of any
// transaction, so that it can be dropped or repeated.
func (c *Conn) Separable(id ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := c.index(id)
	return i >= 0 && !c.pending[i].committed
}

// Drop notes that the server will not get request id, but may get later ones.
func (c *Conn) Drop(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := c.index(id); i >= 0 {
		c.pending = slices.Delete(c.pending, i, i+1)
	}
}

// Repeat notes that the server will get request id twice in a row.
func (c *Conn) Repeat(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := c.index(id); i >= 0 {
		second := c.pending[i]
		second.id = duplicate
		c.pending = slices.Insert(c.pending, i+1, second)
	}
}

// Protocol returns the protocol that the connection follows: "resp", "postgres", "mysql", "mongodb",
// "zookeeper", "http/1.1", "h2", "nats", "tls" or "opaque". It is "" until that is known.
func (c *Conn) Protocol() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.decoder == nil {
		return ""
	}
	return c.decoder.name()
}

func (c *Conn) index(id ID) int {
	return slices.IndexFunc(c.pending, func(p call) bool { return p.id == id })
}

// commit rules out the rejection of a request.
func (c *Conn) commit(id ID) {
	if i := c.index(id); i >= 0 {
		c.pending[i].committed = true
	}
}

// tell logs a request that has no reply.
func (c *Conn) tell(r Request) ID {
	if r.Gloss == "" && len(r.Text) > maxLine {
		r.Gloss = r.Text
	}
	r.Gloss = lineOf(r.Gloss, maxGloss)
	r.Client, r.Server, r.Op, r.Text = c.client, c.server, line(r.Op), line(r.Text)
	for _, h := range []*Hold{&r.Takes, &r.Releases} {
		if h.Owner == thisConnection {
			h.Owner = "connection " + strconv.FormatInt(c.number, 10)
		}
	}
	r.Connection = c.number
	switch {
	case r.Background:
		r.Class = noClass
	case c.transaction.writing && slices.Contains(endVerbs, r.Op):
		r.Class = fault.Writes
	}
	return c.log.Sent(r)
}

// ask logs a request and adds it to those that await a reply.
func (c *Conn) ask(r Request, detail any) ID {
	r.Conflicts = c.conflicts(r.Op, detail)
	id := c.tell(r)
	if len(c.pending) >= maxPending {
		// Forgetting one would shift all later replies.
		c.giveUp(opaque{}, "has too many unanswered requests")
		c.pending = nil
	}
	c.pending = append(c.pending, call{id: id, op: r.Op, detail: detail})
	return id
}

// answer logs the reply to c.pending[i], and removes it.
func (c *Conn) answer(i int, text string) ID {
	id := c.pending[i].id
	c.pending = slices.Delete(c.pending, i, i+1)
	c.log.Replied(id, line(text))
	return id
}

// background returns a request that is shown by its name only.
func background(op string) Request { return Request{Op: op, Text: op, Background: true} }

// goodbye is like background, for the request that ends a connection, and with it its locks. It gets no reply.
func goodbye(op string) Request {
	r := background(op)
	r.Releases, r.result = Hold{Owner: thisConnection}, "OK"
	return r
}

// signature is how the stream of a protocol begins.
type signature struct {
	// pattern matches itself, except that '?' matches any byte, and '~' all bytes up to the pattern's
	// next one, within a line.
	pattern string
	decoder func() decoder
}

var serverSignatures = []signature{
	{"INFO {", newNATS},
	{"?\x00\x00\x00\x0a", newMySQL},                 // HandshakeV10
	{"\x00\x00?\x04\x00\x00\x00\x00\x00", newHTTP2}, // SETTINGS, which a server may send before it reads
}

var clientSignatures = []signature{
	{"??\x00\x00????\x00\x00\x00\x00\xd4\x07\x00\x00", newMongoDB}, // OP_QUERY
	{"??\x00\x00????\x00\x00\x00\x00\xdd\x07\x00\x00", newMongoDB}, // OP_MSG
	{zkConnect, newZooKeeper},
	{"*~\r\n$", newRESP},
	// Inline commands. Those that other text protocols have too, such as "get", are left out.
	{"PING\r\n", newRESP},
	{"AUTH ~\n", newRESP},
	{"SET ~\n", newRESP},
	{"SETNX ~\n", newRESP},
	{"\x00\x00??\x00\x03\x00?", newPostgres},    // StartupMessage
	{"\x00\x00\x00?\x04\xd2\x16?", newPostgres}, // SSLRequest, GSSENCRequest, CancelRequest
	{"CONNECT {", newNATS},
	{"GET ~ HTTP/1.", newHTTP},
	{"HEAD ~ HTTP/1.", newHTTP},
	{"POST ~ HTTP/1.", newHTTP},
	{"PUT ~ HTTP/1.", newHTTP},
	{"PATCH ~ HTTP/1.", newHTTP},
	{"DELETE ~ HTTP/1.", newHTTP},
	{"OPTIONS ~ HTTP/1.", newHTTP},
	{http2Preface, newHTTP2},
	{tlsHello, newTLS},
}

// maxSignature is the longest request line that common HTTP servers accept.
const maxSignature = 8 << 10

// recognize returns the decoder for a stream that begins with b, or nil if b is too short to tell.
func recognize(signatures []signature, b []byte) decoder {
	var d decoder = opaque{}
	for _, s := range signatures {
		switch n := match(s.pattern, b); {
		case n > 0:
			return s.decoder()
		case n == incomplete && len(b) < maxSignature:
			d = nil
		}
	}
	return d
}

// match returns the length of the prefix of b that matches a signature's pattern, incomplete or invalid.
func match(pattern string, b []byte) int {
	at := 0
	for i := range len(pattern) {
		if pattern[i] == '~' {
			for at < len(b) && b[at] != pattern[i+1] && b[at] != '\n' {
				at++
			}
			continue
		}
		if at == len(b) {
			return incomplete
		}
		if pattern[i] != '?' && pattern[i] != b[at] {
			return invalid
		}
		at++
	}
	return at
}
