package httpserver

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httputil"
	"strconv"
)

// response is an http.ResponseWriter. It buffers until the handler returns or calls Flush, so that
// a response is one message unless it is streamed.
type response struct {
	to      *stream
	request *http.Request
	header  http.Header
	status  int
	body    bytes.Buffer
	flushed bool // the header was sent, and the body comes in chunks
	err     error
}

var _ http.Flusher = (*response)(nil)

func (w *response) Header() http.Header { return w.header }

func (w *response) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
}

func (w *response) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.err != nil {
		return 0, w.err
	}
	return w.body.Write(b)
}

// Flush implements http.Flusher.
func (w *response) Flush() {
	var message bytes.Buffer
	if !w.flushed {
		w.header.Set("Transfer-Encoding", "chunked")
		w.begin(&message)
		w.flushed = true
	}
	if w.body.Len() > 0 {
		_, _ = httputil.NewChunkedWriter(&message).Write(w.body.Bytes())
		w.body.Reset()
	}
	w.send(&message)
}

// begin writes the status and the header.
func (w *response) begin(to *bytes.Buffer) {
	w.WriteHeader(http.StatusOK)
	w.header.Set("Date", w.to.date())
	if w.request.Close {
		w.header.Set("Connection", "close")
	}
	fmt.Fprintf(to, "HTTP/1.1 %d %s\r\n", w.status, http.StatusText(w.status))
	_ = w.header.Write(to)
	to.WriteString("\r\n")
}

func (w *response) send(message *bytes.Buffer) {
	if w.err == nil {
		_, w.err = w.to.Write(message.Bytes())
	}
}

// end sends the rest of the response.
func (w *response) end() error {
	if w.flushed {
		w.Flush()
		w.send(bytes.NewBufferString("0\r\n\r\n"))
		return w.err
	}
	var message bytes.Buffer
	w.header.Set("Content-Length", strconv.Itoa(w.body.Len()))
	w.begin(&message)
	if w.request.Method != http.MethodHead {
		message.Write(w.body.Bytes())
	}
	w.send(&message)
	return w.err
}
