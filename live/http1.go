package live

import (
	"bufio"
	"bytes"
	"net/http"
	"strconv"
	"strings"
)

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
