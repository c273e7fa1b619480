package live

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/sim"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func seeded() *SyncChooser { return NewSyncChooser(sim.NewRandom(1)) }

func newProxy(t *testing.T, upstream string) *Proxy {
	t.Helper()
	p, err := NewProxy(upstream, ProxyConfig{Name: "c0", Chooser: seeded()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// activeFaults returns the proxy's active network faults.
func activeFaults(p *Proxy) (lanes [directions]lane, holds int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lanes, p.holds
}

// testTimeout bounds the wait for an expected event; silence is how long a test waits for one that
// must not happen.
const (
	testTimeout = 20 * time.Second
	silence     = 50 * time.Millisecond
)

// lineServer echoes lines and reports what it received.
type lineServer struct {
	addr     string
	received chan string // each line, and "end: ..." for each end of a connection
}

func newLineServer(t *testing.T) *lineServer {
	t.Helper()
	return newAnsweringServer(t, func(line string) (received, reply string) { return strings.TrimSuffix(line, "\n"), line })
}

// newAnsweringServer is like newLineServer, but respond says what to report, if anything, and what to reply.
func newAnsweringServer(t *testing.T, respond func(line string) (received, reply string)) *lineServer {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &lineServer{addr: listener.Addr().String(), received: make(chan string, 10_000)}
	r := NewRuntime(NewClock(func() time.Duration { return 0 }, ClockConfig{}))
	r.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			r.Go(func() { s.answer(conn, respond) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
		defer cancel()
		if err := r.Wait(ctx); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *lineServer) answer(conn net.Conn, respond func(string) (received, reply string)) {
	defer conn.Close()
	lines := bufio.NewReader(conn)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			s.received <- "end: " + endOf(err)
			return
		}
		received, reply := respond(line)
		if received != "" {
			s.received <- received
		}
		if _, err := io.WriteString(conn, reply); err != nil {
			s.received <- "end: " + endOf(err)
			return
		}
	}
}

// endOf describes how a connection ended.
func endOf(err error) string {
	switch {
	case errors.Is(err, io.EOF):
		return "finished"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "reset"
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "silence"
	}
	return err.Error()
}

func (s *lineServer) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-s.received:
		if got != want {
			t.Fatalf("the server received %q, want %q", got, want)
		}
	case <-time.After(testTimeout):
		t.Fatalf("the server did not receive %q", want)
	}
}

func (s *lineServer) expectNothing(t *testing.T) {
	t.Helper()
	select {
	case got := <-s.received:
		t.Fatalf("the server received %q", got)
	case <-time.After(silence):
	}
}

// lineClient is a client of a lineServer.
type lineClient struct {
	t     *testing.T
	conn  *net.TCPConn
	lines *bufio.Reader
}

func dial(t *testing.T, p *Proxy) *lineClient {
	t.Helper()
	conn, err := net.DialTimeout("tcp", p.Addr(), testTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &lineClient{t, conn.(*net.TCPConn), bufio.NewReader(conn)}
}

func (c *lineClient) send(line string) {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, line+"\n"); err != nil {
		c.t.Fatal(err)
	}
}

// next returns the next line, or how the connection ended.
func (c *lineClient) next(within time.Duration) string {
	_ = c.conn.SetReadDeadline(time.Now().Add(within))
	line, err := c.lines.ReadString('\n')
	if err != nil {
		return line + "end: " + endOf(err)
	}
	return strings.TrimSuffix(line, "\n")
}

func (c *lineClient) expect(want string) {
	c.t.Helper()
	if got := c.next(testTimeout); got != want {
		c.t.Fatalf("the client received %q, want %q", got, want)
	}
}

func (c *lineClient) expectNothing() {
	c.t.Helper()
	if got := c.next(silence); got != "end: silence" {
		c.t.Fatalf("the client received %q", got)
	}
}

// setUp starts a server and a proxy, and returns a working connection.
func setUp(t *testing.T) (*lineServer, *Proxy, *lineClient) {
	t.Helper()
	s := newLineServer(t)
	p := newProxy(t, s.addr)
	c := dial(t, p)
	c.send("hello")
	s.expect(t, "hello")
	c.expect("hello")
	return s, p, c
}

// eventually polls until holds returns true.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for begun := time.Now(); !holds(); time.Sleep(time.Millisecond) {
		if time.Since(begun) > testTimeout {
			t.Fatalf("not within %s: %s", testTimeout, what)
		}
	}
}

// start injects the fault with a text form, and returns its end.
func start(t *testing.T, targets Targets, line string) (end func()) {
	t.Helper()
	stop, err := targets.Inject(plan(t, line)[0], nil)
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	}
}

func newLog() *wire.Log { return wire.NewLog(func() time.Duration { return 1 }, nil) }

func behind(p *Proxy) Targets { return Targets{Clients: []Client{{Proxies: []*Proxy{p}}}} }

// calling returns a client whose calls are logged.
func calling(f *StoreFaults) Targets {
	if f.log == nil {
		f.LogTo(newLog(), 0)
	}
	return Targets{Clients: []Client{{Store: f}}}
}
