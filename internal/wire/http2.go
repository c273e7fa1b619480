package wire

import (
	"encoding/binary"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http2/hpack"
)

// The framing of HTTP/2 (RFC 9113, section 6).
const (
	http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	http2Header  = 9

	http2Data         = 0
	http2Headers      = 1
	http2Reset        = 3
	http2WindowUpdate = 8
	http2Continuation = 9

	http2EndStream  = 0x1
	http2EndHeaders = 0x4
	http2Padded     = 0x8
	http2Priority   = 0x20

	http2PrioritySize = 5
	http2NoError      = "\x00\x00\x00\x00" // an error code
	http2Cancel       = "\x00\x00\x00\x08" // another
	http2MaxPayload   = 1 << 14            // that every peer accepts
	http2TableSize    = 4096               // of HPACK, at first
)

// http2 decodes HTTP/2. A request is the frame that completes it, and its reply is the head of the
// response, which the body continues.
//
// In gRPC each DATA frame of the client is a request, and the reply is the server's next one on that
// stream. Its messages are shown only in a gloss, and only if they are etcd's.
type http2 struct {
	started, answered bool // the client and the server have sent their prefaces
	up, down          *hpack.Decoder
	streams           map[uint32]*http2Stream
}

// http2Stream is an open stream, and the detail of its calls.
type http2Stream struct {
	number uint32
	headed bool   // the server has sent the head of its response
	method string // of gRPC; if it is set, the fields below are not used

	request  *http.Request // nil once it is logged
	body     []byte
	response streamedBody
}

func (*http2) name() string { return "h2" }

func newHTTP2() decoder {
	d := &http2{streams: map[uint32]*http2Stream{}}
	d.up, d.down = hpack.NewDecoder(http2TableSize, nil), hpack.NewDecoder(http2TableSize, nil)
	// The peers enforce their own limits.
	d.up.SetAllowedMaxDynamicTableSize(maxMessage)
	d.down.SetAllowedMaxDynamicTableSize(maxMessage)
	return d
}

type http2Frame struct {
	kind, flags byte
	stream      uint32
	payload     []byte // without padding and priority
}

// readHTTP2 returns the frame at the beginning of b and its size, or incomplete or invalid. It joins
// HEADERS with their CONTINUATION frames.
func readHTTP2(b []byte) (f http2Frame, size int) {
	for more := true; more; {
		rest := reader(b[size:])
		if len(rest) < http2Header {
			return f, incomplete
		}
		n := int(binary.BigEndian.Uint32(rest) >> 8)
		if len(rest) < http2Header+n {
			return f, incomplete
		}
		next := http2Frame{rest[3], rest[4], binary.BigEndian.Uint32(rest[5:]), rest[http2Header:][:n:n]}
		switch {
		case size == 0:
			f = next.unpadded()
		case next.kind == http2Continuation:
			f.payload = append(slices.Clip(f.payload), next.payload...)
		default:
			return f, invalid
		}
		size += http2Header + n
		more = f.kind == http2Headers && next.flags&http2EndHeaders == 0
	}
	return f, size
}

func (f http2Frame) unpadded() http2Frame {
	b := reader(f.payload)
	if f.kind <= http2Headers && f.flags&http2Padded != 0 {
		padding := int(b.little(1))
		b = b.bytes(len(b) - padding)
	}
	if f.kind == http2Headers && f.flags&http2Priority != 0 {
		b.bytes(http2PrioritySize)
	}
	f.payload = b
	return f
}

func (f http2Frame) bytes() []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(f.payload))<<8|uint32(f.kind))
	b = binary.BigEndian.AppendUint32(append(b, f.flags), f.stream)
	return append(b, f.payload...)
}

func (f http2Frame) endsStream() bool {
	return f.kind == http2Reset || f.kind <= http2Headers && f.flags&http2EndStream != 0
}

// header decodes the fields of a frame, if it has any. Every block changes the state of the decoder.
func (f http2Frame) header(d *hpack.Decoder) (h http.Header, ok bool) {
	if f.kind != http2Headers {
		return nil, true
	}
	fields, err := d.DecodeFull(f.payload)
	h = http.Header{}
	for _, field := range fields {
		h.Add(field.Name, field.Value)
	}
	return h, err == nil
}

var grpcPath = regexp.MustCompile(`^/(?:\w+\.)+(\w+/\w+)$`)

func newHTTP2Stream(number uint32, h http.Header) *http2Stream {
	if method := grpcPath.FindStringSubmatch(h.Get(":path")); method != nil {
		return &http2Stream{number: number, method: method[1]}
	}
	target, err := url.ParseRequestURI(h.Get(":path"))
	if err != nil {
		target = new(url.URL) // the server will say what is wrong with it
	}
	r := &http.Request{Method: h.Get(":method"), URL: target, Header: h}
	r.ContentLength, _ = strconv.ParseInt(h.Get("Content-Length"), 10, 64)
	return &http2Stream{number: number, request: r}
}

func (d *http2) fromClient(c *Conn, b []byte) message {
	if !d.started {
		n := match(http2Preface, b)
		d.started = n > 0
		return message{size: n}
	}
	f, n := readHTTP2(b)
	if n <= 0 {
		return message{size: n}
	}
	h, ok := f.header(d.up)
	if !ok {
		return message{size: invalid}
	}
	if h.Get(":method") != "" {
		d.streams[f.stream] = newHTTP2Stream(f.stream, h)
	}
	m := message{size: n}
	switch s := d.streams[f.stream]; {
	case s == nil:
	case f.kind == http2Reset && s.oldest(c) < 0: // otherwise the reply may be on its way
		delete(d.streams, f.stream)
	case s.method != "" && f.kind == http2Data && len(f.payload) > 0:
		isSetup := strings.HasSuffix(s.method, "/Authenticate") || strings.HasPrefix(s.method, "Health/")
		text := s.method + " (" + size(len(f.payload)) + ")"
		r := Request{Op: s.method, Text: text, Background: isSetup, Lease: etcdLease(s.method, f.payload), refusal: grpcRefusal}
		r.Takes, r.Releases = etcdHolds(s.method, f.payload)
		r.Gloss, r.Class = etcdGloss(s.method, f.payload), etcdClass(s.method, f.payload)
		m.id = c.ask(r, s)
	case s.request != nil && f.kind <= http2Headers:
		m.id = s.continueRequest(c, f)
	}
	if i := c.index(m.id); i >= 0 && f.kind == http2Data {
		c.pending[i].charged = n - http2Header
	}
	return m
}

// continueRequest logs the request if f completes it. A server need not wait for the end of the stream
// once it has as many bytes as were announced.
func (s *http2Stream) continueRequest(c *Conn, f http2Frame) ID {
	r := s.request
	if f.kind == http2Data && len(s.body) < maxMessage {
		s.body = append(s.body, f.payload...)
	}
	if !f.endsStream() && (r.ContentLength <= 0 || int64(len(s.body)) < r.ContentLength) {
		return 0
	}
	api := apiOf(r)
	s.response = streamedBody{call: httpCall{r.Method, api}}
	id := c.ask(api.request(r, s.body), s)
	s.request, s.body, s.response.id = nil, nil, id
	if f.kind == http2Headers && len(f.payload)+len(http2Malformed) > http2MaxPayload {
		c.commit(id)
	}
	return id
}

// oldest returns the index of the stream's first unanswered request, or -1.
func (s *http2Stream) oldest(c *Conn) int {
	return slices.IndexFunc(c.pending, func(p call) bool { return p.detail == s })
}

func (d *http2) fromServer(c *Conn, b []byte) message {
	f, n := readHTTP2(b)
	if n <= 0 {
		return message{size: n}
	}
	d.answered = true
	h, ok := f.header(d.down)
	if !ok {
		return message{size: invalid}
	}
	m, s := message{size: n}, d.streams[f.stream]
	if s == nil {
		return m
	}
	status, _ := strconv.Atoi(h.Get(":status"))
	s.headed = s.headed || status >= http.StatusOK
	switch i := s.oldest(c); {
	case s.response.status != 0 && f.kind == http2Data:
		s.response.add(f.payload)
		m.continues = s.response.id
	case i < 0:
	case s.method == "" && status >= http.StatusOK:
		s.response.status, s.response.header = status, h
		m.id = c.answer(i, s.response.describe())
	case f.kind == http2Data:
		m.id = c.answer(i, grpcReply(s.method, f.payload))
		c.glossReply(m.id, etcdReplyGloss(s.method, f.payload))
	case f.endsStream():
		m.id = c.answer(i, "no message")
		c.glossReply(m.id, labeled("error ", tidy(h.Get("grpc-message"), maxPart)))
	}
	if f.endsStream() {
		d.close(c, s)
	}
	return m
}

// close forgets a stream, and describes its response again, now with the body.
func (d *http2) close(c *Conn, s *http2Stream) {
	if s.response.status != 0 {
		c.log.Replied(s.response.id, s.response.describe())
	}
	c.pending = slices.DeleteFunc(c.pending, func(p call) bool { return p.detail == s })
	delete(d.streams, s.number)
}

func (*http2) conflicts(_ string, detail any) bool {
	s, ok := detail.(*http2Stream)
	return ok && s.method == "" && hasConflict(s.response.call.api)
}

// reject ends the request's stream with an error. The earlier messages of a stream must have their replies first,
// because the server may have applied them.
func (d *http2) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	s, ok := c.pending[i].detail.(*http2Stream)
	if !ok || !d.answered || s.oldest(c) != i {
		return nil, ""
	}
	if s.method != "" {
		reply, text = s.grpcError()
	} else {
		reply, text = s.httpError(conflict)
	}
	// The server never sees the frame, so the proxy must give the client its share of the window back.
	if n := c.pending[i].charged; n > 0 {
		reply = append(reply, http2Frame{http2WindowUpdate, 0, 0, binary.BigEndian.AppendUint32(nil, uint32(n))}.bytes()...)
	}
	// The stream's later messages will get no reply.
	later := slices.DeleteFunc(c.pending[i+1:], func(p call) bool { return p.detail == s })
	c.pending = c.pending[:i+1+len(later)]
	delete(d.streams, s.number)
	return reply, text
}

// grpcError returns the frames that end a call of gRPC with the error of an overloaded etcd, and their text.
//
// The code is RESOURCE_EXHAUSTED. UNAVAILABLE would test nothing new: a broken connection gives that code too, and
// most clients then repeat a read by themselves, so that their caller never sees an error.
func (s *http2Stream) grpcError() (reply []byte, text string) {
	const code, description = "8", "etcdserver: too many requests"
	fields := literalField("grpc-status", code) + literalField("grpc-message", description)
	if !s.headed {
		fields = literalField(":status", "200") + literalField("content-type", "application/grpc") + fields
	}
	trailers := http2Frame{http2Headers, http2EndHeaders | http2EndStream, s.number, []byte(fields)}
	// The reset closes the client's half of the stream too, so that it ignores what the server has sent meanwhile.
	reset := http2Frame{http2Reset, 0, s.number, []byte(http2NoError)}
	return append(trailers.bytes(), reset.bytes()...), words("error", description)
}

// httpError returns the frames of an error response, and their text. conflict selects the error for contention.
func (s *http2Stream) httpError(conflict bool) (reply []byte, text string) {
	call := s.response.call
	status, contentType, body := call.api.rejection(conflict)
	text = call.api.reply(status, nil, []byte(body))
	if call.method == http.MethodHead {
		body = ""
	}
	fields := literalField(":status", strconv.Itoa(status)) + literalField("content-type", contentType)
	if status == http.StatusTooManyRequests {
		fields += literalField("retry-after", "1")
	}
	head := http2Frame{http2Headers, http2EndHeaders, s.number, []byte(fields)}
	data := http2Frame{http2Data, http2EndStream, s.number, []byte(body)}
	return append(head.bytes(), data.bytes()...), text
}

// literalField encodes a short field so that it changes no table (RFC 7541, section 6.2.2).
func literalField(name, value string) string {
	return string([]byte{0, byte(len(name))}) + name + string([]byte{byte(len(value))}) + value
}

// http2Malformed is a literal field with the name "X". A server must not process a request that has an
// uppercase name (RFC 9113, section 8.2.1), and resets only its stream.
const http2Malformed = "\x00\x01X\x00"

// withdrawHTTP2 returns the frame that keeps the server from processing the request that b completes.
// Fields must still reach it, or its table would differ from the client's.
func withdrawHTTP2(b []byte) []byte {
	f, _ := readHTTP2(b)
	if f.kind != http2Headers {
		return http2Frame{http2Reset, 0, f.stream, []byte(http2Cancel)}.bytes()
	}
	f.flags, f.payload = http2EndHeaders|http2EndStream, append(slices.Clip(f.payload), http2Malformed...)
	return f.bytes()
}
