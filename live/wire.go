package live

import (
	"bufio"
	"bytes"
	"net/http"
	"strconv"
	"strings"
)

// maxHead is the maximum size of an incomplete head that is buffered.
const maxHead = 1 << 20

// untilEnd is the length of a body that ends with its stream.
const untilEnd = -1

// message is the information in the head of a message.
type message struct {
	// isRequest is set for a request that expects a reply, and so can be lost or duplicated.
	isRequest bool
	// id links a reply to its request; "" if only their order does.
	id string
	// method is set for an HTTP request, status for a response.
	method string
	status int
}

// section is a head and the bytes that follow it. A message has one or more sections.
type section struct {
	message message // set in the first section
	follows int64   // bytes after the head, or untilEnd
	last    bool
}

// grammar parses one direction of a protocol, section by section.
type grammar interface {
	// head returns the length of the head at the beginning of b, or 0 if it is incomplete.
	head(b []byte) int
	// read parses a complete head. It returns false if it is invalid.
	read(head []byte) (section, bool)
}

// piece is a part of one message. The first piece contains the whole head.
type piece struct {
	bytes   []byte
	message message
	first   bool
	last    bool
	// opaque is set once the stream no longer follows the protocol.
	opaque bool
}

// splitter splits a stream into messages. It does not change the stream: the bytes of all
// pieces and those it still buffers are exactly its input, in order.
type splitter struct {
	grammar   grammar
	buffered  []byte // an incomplete head
	inMessage bool   // a message has begun and not ended
	section   section
	message   message
	left      int64 // bytes of the section that are still to come
	opaque    bool
}

// split adds b to the stream and returns the pieces that are now available.
func (s *splitter) split(b []byte) []piece {
	var pieces []piece
	for len(b) > 0 {
		switch {
		case s.opaque:
			return append(pieces, piece{bytes: b, opaque: true})
		case s.left != 0:
			n := len(b)
			if s.left != untilEnd {
				n = int(min(int64(n), s.left))
				s.left -= int64(n)
			}
			pieces = append(pieces, s.piece(b[:n], false))
			b = b[n:]
			continue
		}
		b = append(s.buffered, b...)
		s.buffered = nil
		n := s.grammar.head(b)
		if n == 0 && len(b) <= maxHead {
			s.buffered = bytes.Clone(b)
			return pieces
		}
		next, ok := section{}, false
		if n > 0 {
			next, ok = s.grammar.read(b[:n])
		}
		if !ok {
			s.opaque = true
			continue
		}
		first := !s.inMessage
		if first {
			s.message = next.message
		}
		s.inMessage, s.section, s.left = true, next, next.follows
		pieces = append(pieces, s.piece(b[:n], first))
		b = b[n:]
	}
	return pieces
}

// piece returns b as a piece, and ends the message if nothing is left of it.
func (s *splitter) piece(b []byte, first bool) piece {
	p := piece{bytes: b, message: s.message, first: first, last: s.left == 0 && s.section.last}
	if p.last {
		s.inMessage = false
	}
	return p
}

// rest returns what is still buffered at the end of the stream.
func (s *splitter) rest() []byte {
	kept := s.buffered
	s.buffered = nil
	return kept
}

// http1 reads requests or responses of HTTP/1.1 (RFC 9112).
type http1 struct {
	// method returns the method of the request that the next response belongs to, which determines
	// whether it has a body. It is nil when reading requests.
	method func() string

	chunks  bool // within a chunked body
	trailer bool // after its last chunk
}

// head implements grammar: the lines up to the empty one, or one line within a chunked
// body.
func (h *http1) head(b []byte) int {
	if h.chunks {
		return bytes.IndexByte(b, '\n') + 1
	}
	for at := 0; ; {
		n := bytes.IndexByte(b[at:], '\n') + 1
		if n == 0 {
			return 0
		}
		if line := bytes.TrimRight(b[at:at+n], "\r\n"); len(line) == 0 && at > 0 {
			return at + n
		}
		at += n
	}
}

// read implements grammar.
func (h *http1) read(head []byte) (section, bool) {
	switch {
	case h.trailer:
		over := len(bytes.TrimRight(head, "\r\n")) == 0
		h.chunks, h.trailer = !over, !over
		return section{last: over}, true
	case h.chunks:
		return h.chunk(head)
	case h.method == nil:
		return h.request(head)
	}
	return h.response(head)
}

func (h *http1) chunk(line []byte) (section, bool) {
	size, _, _ := strings.Cut(strings.TrimRight(string(line), "\r\n"), ";")
	n, err := strconv.ParseUint(strings.TrimSpace(size), 16, 62)
	if err != nil {
		return section{}, false
	}
	if n == 0 {
		h.trailer = true
		return section{}, true
	}
	return section{follows: int64(n) + int64(len("\r\n"))}, true
}

func (h *http1) request(head []byte) (section, bool) {
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(head)))
	if err != nil || r.ProtoMajor != 1 {
		return section{}, false
	}
	s := section{message: message{isRequest: true, method: r.Method}}
	return h.body(s, r.ContentLength, r.TransferEncoding)
}

func (h *http1) response(head []byte) (section, bool) {
	method := h.method()
	r, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(head)), &http.Request{Method: method})
	if err != nil {
		return section{}, false
	}
	_ = r.Body.Close() // the reader holds only the head
	if r.ProtoMajor != 1 || r.StatusCode == http.StatusSwitchingProtocols {
		return section{}, false
	}
	s := section{message: message{status: r.StatusCode}}
	if method == http.MethodHead || r.StatusCode < 200 || r.StatusCode == http.StatusNoContent || r.StatusCode == http.StatusNotModified {
		s.last = true
		return s, true
	}
	return h.body(s, r.ContentLength, r.TransferEncoding)
}

// body completes a section with the length given in its head.
func (h *http1) body(s section, length int64, encoding []string) (section, bool) {
	h.chunks = len(encoding) > 0
	s.follows, s.last = max(length, untilEnd), !h.chunks
	if h.chunks {
		s.follows = 0
	}
	return s, true
}

// natsWire parses the NATS protocol in both directions: lines, some of which are followed
// by the bytes of a message (docs.nats.io, "Client Protocol").
//
//	PUB  subject [reply] size            MSG  subject sid [reply] size
//	HPUB subject [reply] headers size    HMSG subject sid [reply] headers size
type natsWire struct{}

// head implements grammar.
func (natsWire) head(b []byte) int { return bytes.IndexByte(b, '\n') + 1 }

// read implements grammar.
func (natsWire) read(line []byte) (section, bool) {
	words := strings.Fields(string(line))
	if len(words) == 0 {
		return section{}, false
	}
	s := section{last: true}
	fixed := 0 // number of words without the optional reply subject
	switch strings.ToUpper(words[0]) {
	case "PUB":
		fixed = 3
	case "HPUB", "MSG":
		fixed = 4
	case "HMSG":
		fixed = 5
	case "INFO", "CONNECT", "SUB", "UNSUB", "PING", "PONG", "+OK", "-ERR":
		return s, true
	default:
		return s, false
	}
	if len(words) != fixed && len(words) != fixed+1 {
		return s, false
	}
	size, err := strconv.ParseUint(words[len(words)-1], 10, 31)
	if err != nil {
		return s, false
	}
	s.follows = int64(size) + int64(len("\r\n"))
	published := strings.HasSuffix(strings.ToUpper(words[0]), "PUB")
	switch {
	case !published:
		s.message.id = words[1]
	case len(words) > fixed:
		s.message = message{isRequest: true, id: words[2]}
	}
	return s, true
}
