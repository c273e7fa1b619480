package wire

import (
	"encoding/binary"
	"slices"
	"strings"
)

// The framing of HTTP/2 (RFC 9113, section 6).
const (
	http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	http2Header  = 9

	http2Data         = 0
	http2Headers      = 1
	http2Reset        = 3
	http2Continuation = 9

	http2EndStream  = 0x1
	http2EndHeaders = 0x4
	http2Padded     = 0x8
	http2Priority   = 0x20

	http2PrioritySize = 5
)

// http2 decodes HTTP/2 without TLS, which is mostly gRPC. Each DATA frame of the client is a request,
// as is a HEADERS frame that ends its stream. The reply is the server's next such frame on that stream.
// Other frames are not requests. Messages are not shown, since their schema is unknown.
type http2 struct {
	started bool
	fields  hpack
	block   []byte            // an incomplete block of header fields
	ops     map[uint32]string // by open stream
}

func (*http2) name() string { return "h2c" }

func newHTTP2() decoder { return &http2{ops: map[uint32]string{}} }

type http2Frame struct {
	kind, flags byte
	stream      uint32
	payload     []byte
}

// readHTTP2 returns the frame at the beginning of b and its size, or incomplete.
func readHTTP2(b []byte) (http2Frame, int) {
	if len(b) < http2Header {
		return http2Frame{}, incomplete
	}
	size := http2Header + int(binary.BigEndian.Uint32(b)>>8)
	if len(b) < size {
		return http2Frame{}, incomplete
	}
	return http2Frame{b[3], b[4], binary.BigEndian.Uint32(b[5:]), b[http2Header:size]}, size
}

func (f http2Frame) endsStream() bool {
	return f.kind == http2Reset || f.kind <= http2Headers && f.flags&http2EndStream != 0
}

func (d *http2) fromClient(c *Conn, b []byte) message {
	if !d.started {
		n := match(http2Preface, b)
		d.started = n > 0
		return message{size: n}
	}
	f, n := readHTTP2(b)
	if n == incomplete {
		return message{}
	}
	if (f.kind == http2Headers || f.kind == http2Continuation) && !d.readFields(f) {
		return message{size: invalid}
	}
	m := message{size: n}
	if op := d.ops[f.stream]; op != "" && (f.kind == http2Data && len(f.payload) > 0 || f.kind == http2Headers && f.endsStream()) {
		isSetup := strings.HasSuffix(op, "/Authenticate") || strings.HasPrefix(op, "Health/")
		m.id = c.ask(Request{Op: op, Text: op + " (" + size(len(f.payload)) + ")", Background: isSetup}, f.stream)
	}
	if f.endsStream() {
		delete(d.ops, f.stream)
	}
	return m
}

var grpcPath = pattern(`^/(?:\w+\.)+(\w+/\w+)$`)

// readFields names a stream after its gRPC service and method. Another path may contain a key.
func (d *http2) readFields(f http2Frame) bool {
	from, to := 0, len(f.payload)
	if f.kind == http2Headers && f.flags&http2Padded != 0 && to > 0 {
		from, to = 1, to-int(f.payload[0])
	}
	if f.kind == http2Headers && f.flags&http2Priority != 0 {
		from += http2PrioritySize
	}
	if from > to || len(d.block) > maxMessage {
		return false
	}
	d.block = append(d.block, f.payload[from:to]...)
	if f.flags&http2EndHeaders == 0 {
		return true
	}
	path, ok := d.fields.path(d.block)
	d.block, d.ops[f.stream] = nil, "HTTP/2"
	if method := grpcPath().FindStringSubmatch(path); method != nil {
		d.ops[f.stream] = method[1]
	}
	return ok
}

func (*http2) fromServer(c *Conn, b []byte) message {
	f, n := readHTTP2(b)
	m := message{size: n}
	onStream := func(p call) bool { return p.detail == f.stream }
	i := slices.IndexFunc(c.pending, onStream)
	switch {
	case n == incomplete || i < 0:
	case f.kind == http2Data:
		m.id = c.answer(i, size(len(f.payload)))
	case f.endsStream():
		m.id = c.answer(i, "no message")
	}
	if f.endsStream() {
		c.pending = slices.DeleteFunc(c.pending, onStream)
	}
	return m
}

// hpack finds :path in blocks of header fields (RFC 7541). It decodes no other field, so that the
// module needs no dependency for it, and credentials are never read.
type hpack struct {
	// table is the dynamic table, newest first, with "" for other fields than :path. An index counts
	// from the newest entry, so it does no harm to keep some that the sender has evicted.
	table []string
}

const (
	hpackPath, hpackIndexHTML = 4, 5 // the entries of the static table that are named :path
	hpackDynamic              = 62   // the first index of the dynamic table
	hpackEntries              = 2048 // the most that fit in a table of 64 KiB
)

func (h *hpack) lookup(index int) string {
	switch at := index - hpackDynamic; {
	case index == hpackPath || index == hpackIndexHTML:
		return "/"
	case at >= 0 && at < len(h.table):
		return h.table[at]
	}
	return ""
}

func (h *hpack) path(b []byte) (path string, ok bool) {
	r := hpackReader{b: b}
	for len(r.b) > 0 {
		var field string
		switch first := r.b[0]; {
		case first&0x80 != 0: // indexed
			field = h.lookup(r.int(7))
		case first&0x40 != 0: // a literal that is added to the table
			field = h.literal(&r, 6)
			h.table = slices.Insert(h.table[:min(len(h.table), hpackEntries)], 0, field)
		case first&0x20 != 0: // the size of the table
			r.int(5)
		default:
			field = h.literal(&r, 4)
		}
		if field != "" {
			path = field
		}
	}
	return path, !r.failed
}

// literal reads a field, and returns its value if it is :path.
func (h *hpack) literal(r *hpackReader, prefix int) string {
	index := r.int(prefix)
	if h.lookup(index) != "" || index == 0 && r.string(true) == ":path" {
		return "/" + strings.TrimPrefix(r.string(true), "/")
	}
	return r.string(false)
}

type hpackReader struct {
	b      []byte
	failed bool
}

// int reads an integer that begins in the low bits of a byte.
func (r *hpackReader) int(bits int) int {
	if len(r.b) > 0 {
		limit := 1<<bits - 1
		if v := int(r.b[0]) & limit; v < limit {
			r.b = r.b[1:]
			return v
		}
		if v, n := binary.Uvarint(r.b[1:]); n > 0 && v < maxMessage {
			r.b = r.b[1+n:]
			return limit + int(v)
		}
	}
	r.b, r.failed = nil, true
	return 0
}

// string reads a string. Unless it is wanted, it is only skipped.
func (r *hpackReader) string(wanted bool) string {
	coded := len(r.b) > 0 && r.b[0]&0x80 != 0
	n := r.int(7)
	if n > len(r.b) {
		r.b, r.failed = nil, true
		return ""
	}
	s := r.b[:n]
	r.b = r.b[n:]
	switch {
	case !wanted:
		return ""
	case coded:
		return huffman(s)
	}
	return string(s)
}

// huffmanSymbols lists the symbols of HPACK's canonical Huffman code by the length of their codes.
// Those with longer codes do not occur in the name of a method.
var huffmanSymbols = [...]string{5: "012aceiost", 6: " %-./3456789=A_bdfghlmnpru", 7: ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz", 8: "&*,;XZ"}

// huffman decodes b up to the first symbol that is not listed.
func huffman(b []byte) string {
	var s []byte
	code, length := 0, 0 // code counts from the first of that length
	for i := 0; i < 8*len(b) && length < len(huffmanSymbols)-1; i++ {
		code, length = code<<1|int(b[i/8]>>(7-i%8)&1), length+1
		if symbols := huffmanSymbols[length]; code < len(symbols) {
			s, code, length = append(s, symbols[code]), 0, 0
		} else {
			code -= len(symbols)
		}
	}
	return string(s)
}
