package wire

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// maxDescribed is how much of a streamed body is kept to describe it.
const maxDescribed = 64 << 10

// http1 decodes HTTP/1.1 (RFC 9112). A request is one frame, and so is a response of known length.
// Any other response may never end, so its head is the reply and its body continues it.
//
// A server may refuse a conditional write that expects "100 Continue" without reading its body, as S3
// does. So the head of such a request is the request.
type http1 struct {
	body   *streamedBody
	unsent int64 // how much of the body of a logged request is still to come
	// refused reports that the server has answered that request already, so that the client may leave its body out.
	refused bool
	chunks  chunkedBody // of the current request
}

// streamedBody is the body of the current response.
type streamedBody struct {
	id      ID
	call    httpCall
	status  int
	header  http.Header
	chunked bool
	data    []byte
}

func (b *streamedBody) add(data []byte) {
	if len(b.data)+len(data) <= maxDescribed {
		b.data = append(b.data, data...)
	}
}

func (b *streamedBody) describe() string { return line(b.call.api.reply(b.status, b.header, b.data)) }

// httpCall is the detail of a call.
type httpCall struct {
	method string
	api    api
}

func (*http1) name() string { return "http/1.1" }

func newHTTP() decoder { return &http1{} }

// headSize returns the size of the lines up to the first empty one, or incomplete or invalid.
func headSize(b []byte) int {
	at := 0
	for l := range bytes.Lines(b) {
		at += len(l)
		if string(l) == "\r\n" || string(l) == "\n" {
			return at
		}
	}
	if at > maxHeld {
		return invalid
	}
	return incomplete
}

// readChunk returns the data of the chunk at the beginning of b and its size, or incomplete or invalid.
// The last chunk has no data, and includes the trailer.
func readChunk(b []byte) (data []byte, size int) {
	head, rest, complete := bytes.Cut(b, []byte("\n"))
	if !complete {
		return nil, incomplete
	}
	digits, _, _ := strings.Cut(string(head), ";")
	n, err := strconv.ParseUint(strings.TrimSpace(digits), 16, 64)
	switch {
	case err != nil || n > maxMessage:
		return nil, invalid
	case n == 0 && headSize(rest) > 0:
		return nil, len(head) + 1 + headSize(rest)
	case n == 0 || len(rest) < int(n)+len("\r\n"):
		return nil, incomplete
	}
	return rest[:n], len(head) + 1 + int(n) + len("\r\n")
}

// readBody returns the body of a given length that follows a head of a given size, and the size of both.
func readBody(b []byte, head int, length int64) (body []byte, size int) {
	switch {
	case length > maxMessage:
		return nil, invalid
	case length > int64(len(b)-head):
		return nil, incomplete
	}
	return b[head : head+int(length)], head + int(length)
}

// chunkedBody is what has arrived of a body in chunks, so that a long one is not parsed again at each read.
type chunkedBody struct {
	data []byte
	size int
}

// read is like readBody.
func (c *chunkedBody) read(b []byte, head int) (body []byte, size int) {
	for {
		data, n := readChunk(b[head+c.size:])
		if n <= 0 {
			return nil, n
		}
		c.data, c.size = append(c.data, data...), c.size+n
		if data == nil {
			body, size, *c = c.data, head+c.size, chunkedBody{}
			return body, size
		}
	}
}

func (d *http1) fromClient(c *Conn, b []byte) message {
	if d.refused {
		if _, isRequest := recognize(clientSignatures, b).(*http1); isRequest {
			d.unsent = 0
		}
		d.refused = false
	}
	if n := min(d.unsent, int64(len(b))); n > 0 {
		d.unsent -= n
		return message{size: int(n)}
	}
	if b[0] < 'A' || b[0] > 'Z' {
		return message{size: invalid}
	}
	head := headSize(b)
	if head <= 0 {
		return message{size: head}
	}
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(b[:head])))
	if err != nil || r.ProtoMajor != 1 || r.Method == http.MethodConnect {
		return message{size: invalid}
	}
	api := apiOf(r)
	if r.ContentLength > 0 && strings.EqualFold(r.Header.Get("Expect"), "100-continue") {
		d.unsent = r.ContentLength
		id := c.ask(api.request(r, nil), httpCall{r.Method, api})
		c.commit(id)
		return message{size: head, id: id}
	}
	var body []byte
	var size int
	if r.ContentLength < 0 {
		body, size = d.chunks.read(b, head)
	} else {
		body, size = readBody(b, head, r.ContentLength)
	}
	if size == incomplete && r.ContentLength < 0 {
		return message{early: len(b)} // the client may wait for a response before it sends the next chunk
	}
	if size <= 0 {
		return message{size: size}
	}
	return message{size: size, id: c.ask(api.request(r, body), httpCall{r.Method, api})}
}

func (d *http1) fromServer(c *Conn, b []byte) message {
	if d.body != nil {
		return d.continueBody(c, b)
	}
	head := headSize(b)
	switch {
	case match("HTTP/1.", b) == invalid:
		return message{size: invalid}
	case head <= 0:
		return message{size: head}
	}
	// A server may speak unasked, as with 408 Request Timeout.
	id, call := ID(0), httpCall{api: plainHTTP{}}
	if len(c.pending) > 0 {
		id = c.pending[0].id
		call, _ = c.pending[0].detail.(httpCall)
	}
	r, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(b[:head])), &http.Request{Method: call.method})
	if err != nil {
		return message{size: invalid}
	}
	hasBody := r.Body != http.NoBody
	_ = r.Body.Close() // the reader holds only the head
	var body []byte
	m := message{size: head}
	switch {
	case r.StatusCode == http.StatusSwitchingProtocols:
		defer c.giveUp(opaque{}, "has switched from HTTP to another protocol") // once this reply is logged
	case r.StatusCode < http.StatusOK:
		return m
	case id == 0 && c.up.passed > 0: // the body of this request may never be sent
		c.giveUp(opaque{}, "streams a request and its response at once")
		return message{size: invalid}
	case hasBody && r.ContentLength < 0:
		d.body = &streamedBody{id: id, call: call, status: r.StatusCode, header: r.Header}
		d.body.chunked = len(r.TransferEncoding) > 0
	case hasBody:
		body, m.size = readBody(b, head, r.ContentLength)
		if m.size <= 0 {
			return m
		}
	}
	if id != 0 {
		m.id = c.answer(0, call.api.reply(r.StatusCode, r.Header, body))
	}
	d.refused = d.unsent > 0 && len(c.pending) == 0
	return m
}

// continueBody passes a part of a streamed body, and describes the reply again at its end.
func (d *http1) continueBody(c *Conn, b []byte) message {
	body := d.body
	if !body.chunked {
		return message{size: len(b), continues: body.id}
	}
	data, size := readChunk(b)
	body.add(data)
	if size > 0 && data == nil {
		c.log.Replied(body.id, body.describe())
		d.body = nil
	}
	return message{size: size, continues: body.id}
}

func (*http1) conflicts(_ string, detail any) bool {
	call, ok := detail.(httpCall)
	return ok && hasConflict(call.api)
}

func (d *http1) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	call, ok := c.pending[i].detail.(httpCall)
	if !ok || i > 0 || d.body != nil {
		return nil, ""
	}
	status, contentType, body := call.api.rejection(conflict)
	reply = fmt.Appendf(nil, "HTTP/1.1 %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n", statusText(status), contentType, len(body))
	if status == http.StatusTooManyRequests {
		reply = append(reply, "Retry-After: 1\r\n"...)
	}
	reply = append(reply, "\r\n"...)
	if call.method != http.MethodHead {
		reply = append(reply, body...)
	}
	return reply, call.api.reply(status, nil, []byte(body))
}

func statusText(status int) string { return words(strconv.Itoa(status), http.StatusText(status)) }
