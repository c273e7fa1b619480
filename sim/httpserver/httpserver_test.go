package httpserver_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/sim/httpserver"
)

const port = 80

func newWorld(t *testing.T, plan fault.Plan) *sim.World {
	t.Helper()
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1, Plan: plan})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

// client is the client's end of a connection, for a task.
type client struct {
	node *sim.Node
	conn *sim.Conn
	wake sim.Signal
	in   *bufio.Reader
}

func dial(w *sim.World) *client {
	c := &client{node: w.Node(0), conn: w.Node(0).Dial(w.Server(0), port)}
	c.conn.OnChange(c.wake.Wake)
	c.in = bufio.NewReader(c)
	return c
}

func (c *client) Read(b []byte) (int, error) {
	for {
		n, err := c.conn.Read(b)
		if errors.Is(err, sim.ErrNotReady) {
			c.node.Await(&c.wake, -1)
			continue
		}
		if n == 0 && err == nil {
			err = io.EOF
		}
		return n, err
	}
}

// do sends a request and returns the response with its body unread.
func (c *client) do(method, path, body string) (*http.Response, error) {
	text := fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: server\r\nContent-Length: %d\r\n\r\n%s", method, path, len(body), body)
	for len(text) > 0 {
		n, err := c.conn.Write(text)
		if errors.Is(err, sim.ErrNotReady) {
			c.node.Await(&c.wake, -1)
		} else if err != nil {
			return nil, err
		}
		text = text[n:]
	}
	return http.ReadResponse(c.in, &http.Request{Method: method})
}

func (c *client) answer(method, path, body string) string {
	r, err := c.do(method, path, body)
	if err != nil {
		return err.Error()
	}
	text, err := io.ReadAll(r.Body)
	return strings.TrimSpace(fmt.Sprintln(r.StatusCode, string(text), err))
}

func TestKeepAlive(t *testing.T) {
	w := newWorld(t, nil)
	httpserver.Start(w.Server(0), port, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/missing":
			http.Error(w, "nothing", http.StatusNotFound)
		case "/unread":
		default:
			text, err := io.ReadAll(r.Body)
			fmt.Fprint(w, r.Method, " ", string(text), err)
		}
	}), nil)
	var got []string
	w.Node(0).Go(func() {
		c := dial(w)
		got = append(got, c.answer("POST", "/", "one"), c.answer("GET", "/missing", ""), c.answer("POST", "/unread", "two"),
			c.answer("HEAD", "/", ""), c.answer("POST", "/", strings.Repeat("x", 300<<10))[:12])
		c.conn.Close()
	})
	if err := w.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	want := []string{"200 POST one<nil> <nil>", "404 nothing\n <nil>", "200  <nil>", "200  <nil>", "200 POST xxx"}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// A flush sends part of the response at once, and the handler notices when the client disconnects.
func TestStreamingResponse(t *testing.T) {
	w := newWorld(t, nil)
	server := w.Server(0)
	var ended time.Duration
	httpserver.Start(server, port, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		for i := 0; r.Context().Err() == nil && (i < 2 || r.URL.Path == "/endless"); i++ {
			fmt.Fprintln(rw, i)
			rw.(http.Flusher).Flush()
			server.Await(new(sim.Signal), time.Second)
		}
		ended = w.Now()
	}), nil)
	w.Node(0).Go(func() {
		c := dial(w)
		r, err := c.do("GET", "/", "")
		if err != nil {
			t.Error(err)
			return
		}
		lines := bufio.NewReader(r.Body)
		for i, want := range []string{"0\n", "1\n", ""} {
			got, err := lines.ReadString('\n')
			if got != want || (err != nil) != (want == "") {
				t.Errorf("got %q, %v", got, err)
			}
			if now := w.Now().Truncate(time.Second); now != time.Duration(i)*time.Second {
				t.Errorf("line %d came after %s", i, now)
			}
		}
		if _, err := c.do("GET", "/endless", ""); err != nil {
			t.Error(err)
		}
		c.conn.Close()
	})
	if err := w.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	if ended < 2*time.Second || ended > 10*time.Second {
		t.Errorf("the endless answer ended after %s", ended)
	}
}

// After a restart the server listens again and the handler keeps its state.
func TestServerRestart(t *testing.T) {
	w := newWorld(t, fault.Plan{{Kind: fault.StoreRestart, Target: fault.Store, Start: 5 * time.Second, Duration: time.Second}})
	requests := 0
	httpserver.Start(w.Server(0), port, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests++
		fmt.Fprint(w, requests)
	}), nil)
	var got []string
	w.Node(0).Go(func() {
		first := dial(w)
		got = append(got, first.answer("GET", "/", ""))
		first.node.Await(new(sim.Signal), 10*time.Second)
		got = append(got, first.answer("GET", "/", ""), dial(w).answer("GET", "/", ""))
	})
	if err := w.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	if want := []string{"200 1 <nil>", sim.ErrConnReset.Error(), "200 2 <nil>"}; fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
