package live

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// httpFixture is an echo server that counts requests, and a client that reaches it through a proxy.
type httpFixture struct {
	served atomic.Int64
	proxy  *Proxy
	client *http.Client
}

func newHTTPFixture(t *testing.T) *httpFixture {
	t.Helper()
	w := &httpFixture{}
	server := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.served.Add(1)
		if strings.HasSuffix(r.URL.Path, "chunks") {
			answer.(http.Flusher).Flush()
		}
		_, _ = answer.Write(body)
	}))
	t.Cleanup(server.Close)
	p, err := NewProxy(server.Listener.Addr().String(), ProxyConfig{Name: "c0", Chooser: seeded(), Protocol: HTTP1, Log: newLog()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	w.proxy, w.client = p, &http.Client{Transport: transport}
	return w
}

// post returns the response status, or "silence" after a timeout.
func (w *httpFixture) post(t *testing.T, path string, within time.Duration) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	body := strings.Repeat(path, 20_000) // of several chunks
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+w.proxy.Addr()+"/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	answer, err := w.client.Do(r)
	if errors.Is(err, context.DeadlineExceeded) {
		return "silence"
	}
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	got, err := io.ReadAll(answer.Body)
	if err != nil {
		t.Fatal(err)
	}
	if answer.StatusCode == http.StatusOK && string(got) != body {
		t.Errorf("%d bytes came back, not the %d that were sent", len(got), len(body))
	}
	return answer.Status
}

func TestProtocolHTTPFaults(t *testing.T) {
	w := newHTTPFixture(t)
	whole := func(when string) {
		t.Helper()
		for _, path := range []string{"length", "chunks", "length"} {
			before := w.served.Load()
			if got := w.post(t, path, testTimeout); got != "200 OK" || w.served.Load() != before+1 {
				t.Errorf("%s: %s, served %d times", when, got, w.served.Load()-before)
			}
		}
	}
	whole("with no fault")
	for _, c := range []struct {
		name   string
		effect string
		within time.Duration
		want   string
		served int64
	}{
		{"a lost request", "lose-request", 5 * silence, "silence", 0},
		{"a lost reply", "lose-reply", 10 * silence, "silence", 1},
		{"a request twice", "duplicate-request", testTimeout, "200 OK", 2},
		{"throttled", "error-reply", testTimeout, "503 Service Unavailable", 0},
		{"refused", "refuse", testTimeout, "403 Forbidden", 0},
	} {
		before := w.served.Load()
		end := start(t, behind(w.proxy), c.effect+" c0 100%")
		for _, path := range []string{"length", "chunks"} {
			if got := w.post(t, path, c.within); got != c.want {
				t.Errorf("%s with %s: %s, want %s", c.name, path, got, c.want)
			}
		}
		end()
		eventually(t, c.name+" is served as often as it arrives", func() bool { return w.served.Load() == before+2*c.served })
		whole("after " + c.name)
	}
	if err := w.proxy.ProtocolError(); err != nil {
		t.Error(err)
	}
}

func TestProtocolErrorIsForwardedAndReported(t *testing.T) {
	s := newLineServer(t)
	p, err := NewProxy(s.addr, ProxyConfig{Name: "c0", Chooser: seeded(), Protocol: NATS, Log: newLog()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	c := dial(t, p)
	c.send("CONNECT {}")
	s.expect(t, "CONNECT {}")
	c.expect("CONNECT {}") // which no NATS server would send
	if err := p.ProtocolError(); err == nil || !strings.Contains(err.Error(), "replies do not follow the protocol nats") {
		t.Error(err)
	}
	c.send("hello")
	s.expect(t, "hello")
	c.expect("hello")
}
