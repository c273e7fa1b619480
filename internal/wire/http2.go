package wire

import (
	"bytes"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/lockproof/lockproof/fault"
)

// The framing of HTTP/2 (RFC 9113, section 6).
const (
	http2Preface    = http2.ClientPreface
	http2Header     = 9
	http2MaxPayload = 1 << 14 // that every peer accepts
	http2TableSize  = 4096    // of HPACK, at first
)

// http2Conn decodes HTTP/2. A request is the frame that completes it, and its reply is the head of the
// response, which the body continues.
//
// In gRPC each message of the client is a request, and the reply is the server's next one on that
// stream. Of a long message, that is the last frame. Its messages are shown only in a gloss, and only if they are etcd's.
type http2Conn struct {
	started, answered bool // the client and the server have sent their prefaces
	up, down          *hpack.Decoder
	streams           map[uint32]*http2Stream
}

// http2Stream is an open stream, and the detail of its calls.
type http2Stream struct {
	number uint32
	headed bool // the server has sent the head of its response

	// These are for gRPC, if method is set.
	method      string
	needsLeader bool // the client wants an error while etcd has no leader
	up, down    grpcPartial

	// These are for other requests.
	request  *http.Request // nil once it is logged
	body     []byte
	response streamedBody
}

func (*http2Conn) name() string { return "h2" }

func newHTTP2() decoder {
	d := &http2Conn{streams: map[uint32]*http2Stream{}}
	d.up, d.down = hpack.NewDecoder(http2TableSize, nil), hpack.NewDecoder(http2TableSize, nil)
	// The peers enforce their own limits.
	d.up.SetAllowedMaxDynamicTableSize(maxHeld)
	d.down.SetAllowedMaxDynamicTableSize(maxHeld)
	return d
}

// http2Frame is a frame, or HEADERS together with their CONTINUATION frames.
type http2Frame struct {
	http2.FrameHeader
	payload    []byte // the data or the block of fields
	endsStream bool
}

// readHTTP2 returns the frame at the beginning of b and its size, or incomplete or invalid.
func readHTTP2(b []byte) (f http2Frame, size int) {
	unread := bytes.NewReader(b)
	framer := http2.NewFramer(nil, unread)
	for more := true; more; {
		if unread.Len() < http2Header {
			return f, incomplete
		}
		header, err := framer.ReadFrameHeader()
		switch {
		case err != nil:
			return f, invalid
		case unread.Len() < int(header.Length):
			return f, incomplete
		}
		frame, err := framer.ReadFrameForHeader(header)
		if _, ofStream := errors.AsType[http2.StreamError](err); err != nil && (!ofStream || header.Type == http2.FrameHeaders) {
			return f, invalid
		}
		switch frame := frame.(type) {
		case *http2.HeadersFrame:
			f, more = http2Frame{header, bytes.Clone(frame.HeaderBlockFragment()), frame.StreamEnded()}, !frame.HeadersEnded()
		case *http2.ContinuationFrame:
			f.payload, more = append(f.payload, frame.HeaderBlockFragment()...), !frame.HeadersEnded()
		case *http2.DataFrame:
			f, more = http2Frame{header, frame.Data(), frame.StreamEnded()}, false
		default:
			f, more = http2Frame{FrameHeader: header, endsStream: header.Type == http2.FrameRSTStream}, false
		}
	}
	return f, len(b) - unread.Len()
}

// writeHTTP2 returns the frames that write makes. They are valid and go to memory, so that no write fails.
func writeHTTP2(write func(*http2.Framer) error) []byte {
	var b bytes.Buffer
	_ = write(http2.NewFramer(&b, nil))
	return b.Bytes()
}

func writeHeaders(w *http2.Framer, stream uint32, fields string, endStream bool) error {
	return w.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte(fields), EndStream: endStream, EndHeaders: true})
}

// header decodes the fields of a frame, if it has any. Every block changes the state of the decoder.
func (f http2Frame) header(d *hpack.Decoder) (h http.Header, ok bool) {
	if f.Type != http2.FrameHeaders {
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
		return &http2Stream{number: number, method: method[1], needsLeader: h.Get("hasleader") == "true"}
	}
	target, err := url.ParseRequestURI(h.Get(":path"))
	if err != nil {
		target = new(url.URL) // the server will say what is wrong with it
	}
	r := &http.Request{Method: h.Get(":method"), URL: target, Header: h}
	r.ContentLength, _ = strconv.ParseInt(h.Get("Content-Length"), 10, 64)
	return &http2Stream{number: number, request: r}
}

func (d *http2Conn) fromClient(c *Conn, b []byte) message {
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
		d.streams[f.StreamID] = newHTTP2Stream(f.StreamID, h)
	}
	m := message{size: n}
	switch s := d.streams[f.StreamID]; {
	case s == nil:
	case f.Type == http2.FrameRSTStream && s.oldest(c) < 0: // otherwise the reply may be on its way
		delete(d.streams, f.StreamID)
	case s.method != "" && f.Type == http2.FrameData && s.up.add(f.payload):
		whole := s.up.take()
		isSetup := strings.HasSuffix(s.method, "/Authenticate") || strings.HasPrefix(s.method, "Health/")
		text := s.method + " (" + size(len(whole)) + ")"
		r := Request{Op: s.method, Text: text, Background: isSetup, Lease: etcdLease(s.method, whole), refusal: grpcRefusal}
		r.Takes, r.Releases = etcdHolds(s.method, whole)
		r.Gloss, r.Class = etcdGloss(s.method, whole), etcdClass(s.method, whole)
		m.id = c.ask(r, s)
	case s.request != nil && (f.Type == http2.FrameData || f.Type == http2.FrameHeaders):
		m.id = s.continueRequest(c, f)
	}
	if i := c.index(m.id); i >= 0 && f.Type == http2.FrameData {
		c.pending[i].charged = n - http2Header
	}
	return m
}

// continueRequest logs the request if f completes it. A server need not wait for the end of the stream
// once it has as many bytes as were announced.
func (s *http2Stream) continueRequest(c *Conn, f http2Frame) ID {
	r := s.request
	if f.Type == http2.FrameData && len(s.body) < maxHeld {
		s.body = append(s.body, f.payload...)
	}
	if !f.endsStream && (r.ContentLength <= 0 || int64(len(s.body)) < r.ContentLength) {
		return 0
	}
	api := apiOf(r)
	s.response = streamedBody{call: httpCall{r.Method, api}}
	id := c.ask(api.request(r, s.body), s)
	s.request, s.body, s.response.id = nil, nil, id
	if f.Type == http2.FrameHeaders && len(f.payload)+len(http2Malformed) > http2MaxPayload {
		c.commit(id)
	}
	return id
}

// oldest returns the index of the stream's first unanswered request, or -1.
func (s *http2Stream) oldest(c *Conn) int {
	return slices.IndexFunc(c.pending, func(p call) bool { return p.detail == s })
}

func (d *http2Conn) fromServer(c *Conn, b []byte) message {
	f, n := readHTTP2(b)
	if n <= 0 {
		return message{size: n}
	}
	d.answered = true
	h, ok := f.header(d.down)
	if !ok {
		return message{size: invalid}
	}
	m, s := message{size: n}, d.streams[f.StreamID]
	if s == nil {
		return m
	}
	status, _ := strconv.Atoi(h.Get(":status"))
	s.headed = s.headed || status >= http.StatusOK
	switch i := s.oldest(c); {
	case s.response.status != 0 && f.Type == http2.FrameData:
		s.response.add(f.payload)
		m.continues = s.response.id
	case s.method != "" && f.Type == http2.FrameData && s.down.add(f.payload):
		if whole := s.down.take(); i >= 0 {
			m.id = c.answer(i, grpcReply(s.method, whole))
			c.glossReply(m.id, etcdReplyGloss(s.method, whole))
		}
	case i < 0:
	case s.method == "" && status >= http.StatusOK:
		s.response.status, s.response.header = status, h
		m.id = c.answer(i, s.response.describe())
	case f.endsStream:
		m.id = c.answer(i, "no message")
		c.glossReply(m.id, labeled("error ", tidy(h.Get("grpc-message"), maxPart)))
	}
	if f.endsStream {
		d.close(c, s)
	}
	return m
}

// close forgets a stream, and describes its response again, now with the body.
func (d *http2Conn) close(c *Conn, s *http2Stream) {
	if s.response.status != 0 {
		c.log.Replied(s.response.id, s.response.describe())
	}
	c.pending = slices.DeleteFunc(c.pending, func(p call) bool { return p.detail == s })
	delete(d.streams, s.number)
}

func (*http2Conn) conflicts(_ string, detail any) bool {
	s, ok := detail.(*http2Stream)
	return ok && s.method == "" && hasConflict(s.response.call.api)
}

// reject ends the request's stream with an error. The earlier messages of a stream must have their replies first,
// because the server may have applied them.
func (d *http2Conn) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	s, ok := c.pending[i].detail.(*http2Stream)
	if !ok || !d.answered || s.oldest(c) != i {
		return nil, ""
	}
	if s.method != "" {
		reply, text = s.grpcError(c.log.Get(c.pending[i].id).Class)
	} else {
		reply, text = s.httpError(conflict)
	}
	if reply == nil {
		return nil, ""
	}
	// The server never sees the frame, so the proxy must give the client its share of the window back.
	if n := c.pending[i].charged; n > 0 {
		reply = append(reply, writeHTTP2(func(w *http2.Framer) error { return w.WriteWindowUpdate(0, uint32(n)) })...)
	}
	// The stream's later messages will get no reply.
	later := slices.DeleteFunc(c.pending[i+1:], func(p call) bool { return p.detail == s })
	c.pending = c.pending[:i+1+len(later)]
	delete(d.streams, s.number)
	return reply, text
}

// grpcError returns the frames that end a call of gRPC with an error, and their text. class is that of the request.
func (s *http2Stream) grpcError(class fault.Class) (reply []byte, text string) {
	code, description := etcdError(s.method, class, s.needsLeader)
	if code == "" {
		return nil, ""
	}
	fields := literalField("grpc-status", code) + literalField("grpc-message", description)
	if !s.headed {
		fields = literalField(":status", "200") + literalField("content-type", "application/grpc") + fields
	}
	return writeHTTP2(func(w *http2.Framer) error {
		// The reset closes the client's half of the stream too, so that it ignores what the server has sent meanwhile.
		return errors.Join(writeHeaders(w, s.number, fields, true), w.WriteRSTStream(s.number, http2.ErrCodeNo))
	}), words("error", description)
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
	return writeHTTP2(func(w *http2.Framer) error {
		return errors.Join(writeHeaders(w, s.number, fields, false), w.WriteData(s.number, true, []byte(body)))
	}), text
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
	return writeHTTP2(func(w *http2.Framer) error {
		if f.Type != http2.FrameHeaders {
			return w.WriteRSTStream(f.StreamID, http2.ErrCodeCancel)
		}
		return writeHeaders(w, f.StreamID, string(f.payload)+http2Malformed, true)
	})
}
