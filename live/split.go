package live

import "bytes"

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
