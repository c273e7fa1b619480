// Package httpserver runs an http.Handler on a simulated node. Simulated programs reach it over
// HTTP/1.1 through their links, subject to network faults.
//
// The handler runs in a task of the node and takes no virtual time. To be deterministic, it must
// get the time and random numbers from the world and must not start goroutines. It may block as any
// task does (sim.Node.Await).
package httpserver

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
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
	c.Close() // not deferred: if the process dies, its connections are reset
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
