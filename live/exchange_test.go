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

	"github.com/lockproof/lockproof/fault"
)

// httpFixture is an echo server that counts requests, and a client that reaches it through a proxy.
type httpFixture struct {
	served atomic.Int64
	proxy  *Proxy
	calls  *StoreFaults
	client *http.Client
}

func newHTTPFixture(t *testing.T) *httpFixture {
	t.Helper()
	w := &httpFixture{calls: NewStoreFaults("c0", seeded())}
	server := httptest.NewServer(http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.served.Add(1)
		if strings.HasSuffix(r.URL.Path, "chunks") {
			answer.(http.Flusher).Flush()
		}
		_, _ = answer.Write(body)
	}))
	t.Cleanup(server.Close)
	p, err := NewProxy(server.Listener.Addr().String(), ProxyConfig{Name: "c0", Chooser: seeded(), Protocol: HTTP1, Faults: w.calls})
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
		add    func(int64)
		within time.Duration
		want   string
		served int64
	}{
		{"a lost request", w.calls.AddLoseRequest, 5 * silence, "silence", 0},
		{"a lost reply", w.calls.AddLoseReply, 10 * silence, "silence", 1},
		{"a request twice", w.calls.AddDuplicate, testTimeout, "200 OK", 2},
		{"throttled", w.calls.addThrottle, testTimeout, "503 Service Unavailable", 0},
		{"refused", w.calls.addRefuse, testTimeout, "403 Forbidden", 0},
	} {
		before := w.served.Load()
		c.add(1000)
		for _, path := range []string{"length", "chunks"} {
			if got := w.post(t, path, c.within); got != c.want {
				t.Errorf("%s with %s: %s, want %s", c.name, path, got, c.want)
			}
		}
		c.add(-1000)
		eventually(t, c.name+" is served as often as it arrives", func() bool { return w.served.Load() == before+2*c.served })
		whole("after " + c.name)
	}
	if err := w.proxy.ProtocolError(); err != nil {
		t.Error(err)
	}
}

func TestProtocolErrorIsForwardedAndReported(t *testing.T) {
	s := newLineServer(t)
	p, err := NewProxy(s.addr, ProxyConfig{Name: "c0", Chooser: seeded(), Protocol: NATS, Faults: NewStoreFaults("c0", seeded())})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	c := dial(t, p)
	c.send("CONNECT {}")
	s.expect(t, "CONNECT {}")
	c.expect("CONNECT {}") // which no NATS server would send
	if err := p.ProtocolError(); err == nil || !strings.Contains(err.Error(), "replies do not follow the protocol nats, so no per-request faults are injected") {
		t.Error(err)
	}
	c.send("hello")
	s.expect(t, "hello")
	c.expect("hello")
}

func TestProtocolInjectable(t *testing.T) {
	for _, c := range []struct {
		protocol Protocol
		kind     fault.Kind
		want     string
	}{
		{"", fault.Latency, ""}, {"", fault.LoseReply, "protocol is not given"}, {"", fault.Throttle, "protocol is not given"},
		{HTTP1, fault.LoseReply, ""}, {HTTP1, fault.Refuse, ""}, {NATS, fault.DuplicateRequest, ""}, {NATS, fault.Throttle, "has no reply"},
		{"", fault.TargetedReject, ""}, {TLS, fault.Throttle, "encrypted"}, {TLS, fault.TargetedReject, ""},
		{TLS, fault.TargetedReset, ""},
	} {
		if ok, reason := c.protocol.Injectable(c.kind); ok != (c.want == "") || !strings.Contains(reason, c.want) {
			t.Errorf("%s in %q: %v, %q", c.kind, c.protocol, ok, reason)
		}
	}
}

func TestProtocolTLSLossResetsConnection(t *testing.T) {
	calls := NewStoreFaults("c0", seeded())
	var served atomic.Int64
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) }))
	defer server.Close()
	p, err := NewProxy(server.Listener.Addr().String(), ProxyConfig{Name: "c0", Chooser: seeded(), Protocol: TLS, Faults: calls})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	post := func() error {
		answer, err := server.Client().Post("https://"+p.Addr(), "", strings.NewReader("x"))
		if err != nil {
			return err
		}
		return answer.Body.Close()
	}
	for applied, lose := range []func(perMille int64){calls.AddLoseRequest, calls.AddLoseReply} {
		if err := post(); err != nil {
			t.Fatal(err)
		}
		served.Store(0)
		lose(1000)
		if err := post(); err == nil || served.Load() != int64(applied) {
			t.Errorf("served %d times, want %d and an error: %v", served.Load(), applied, err)
		}
		lose(-1000)
	}
}
