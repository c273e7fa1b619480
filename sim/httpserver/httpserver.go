// Package httpserver runs an http.Handler on a simulated node. Simulated programs reach it over
// HTTP/1.1 through their links, subject to network faults.
//
// The handler runs in a task of the node and takes no virtual time. To be deterministic, it must
// get the time and random numbers from the world and must not start goroutines. It may block as any
// task does (sim.Node.Await).
package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

// Start serves h on a port of n, and again after each restart of the node's process. h keeps its
// state across restarts. classify, if not nil, classifies requests for faults; see sim.Node.Listen.
func Start(n *sim.Node, port int, h http.Handler, classify func(request []byte) fault.Ops) {
	n.OnStart(func() {
		var wake sim.Signal
		l, err := n.Listen(port, classify, wake.Wake)
		if err != nil {
			panic(err) // two servers were started on one port
		}
		for {
			for c := l.Accept(); c != nil; c = l.Accept() {
				n.Go(func() { serve(n, c, h) })
			}
			n.Await(&wake, -1)
		}
	})
}

// serve handles the requests of one connection. The context of a request ends when the connection
// breaks.
func serve(n *sim.Node, c *sim.Conn, h http.Handler) {
	ctx, cancel := context.WithCancelCause(context.Background())
	s := &stream{node: n, conn: c}
	c.OnChange(func() {
		if err := c.Err(); err != nil {
			cancel(err)
		}
		s.wake.Wake()
	})
	in := bufio.NewReader(s)
	for {
		r, err := http.ReadRequest(in)
		if err != nil {
			break // the client is gone, or does not speak HTTP
		}
		w := &response{to: s, request: r, header: http.Header{}}
		h.ServeHTTP(w, r.WithContext(ctx))
		if _, err := io.Copy(io.Discard, r.Body); err != nil || w.end() != nil || r.Close {
			break
		}
	}
	c.Close() // not deferred: if the process crashes, its connections are reset
}

// stream is a connection whose methods block the calling task.
type stream struct {
	node *sim.Node
	conn *sim.Conn
	wake sim.Signal
}

// date returns the node's wall clock as an HTTP date.
func (s *stream) date() string {
	return time.Unix(0, int64(s.node.Wall())).UTC().Format(http.TimeFormat)
}

func (s *stream) Read(b []byte) (int, error) {
	for {
		n, err := s.conn.Read(b)
		switch {
		case errors.Is(err, sim.ErrNotReady):
			s.node.Await(&s.wake, -1)
		case err == nil && n == 0 && len(b) > 0:
			return 0, io.EOF
		default:
			return n, err
		}
	}
}

func (s *stream) Write(b []byte) (written int, err error) {
	for written < len(b) {
		n, err := s.conn.Write(b[written:])
		written += n
		if errors.Is(err, sim.ErrNotReady) {
			s.node.Await(&s.wake, -1)
		} else if err != nil {
			return written, err
		}
	}
	return written, nil
}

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
