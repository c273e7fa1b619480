package live

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/locktest/subject"
)

// terminated is an HTTPS server behind an endpoint that terminates TLS.
type terminated struct {
	t        *testing.T
	served   atomic.Int64 // requests that arrived whole
	log      *wire.Log
	proxy    *Proxy
	endpoint *Endpoint
	access   subject.Credentials // of a client of the endpoint
}

// newTerminated lets configure change the settings of the server, and those with which it is reached.
func newTerminated(t *testing.T, configure func(server, client *tls.Config)) *terminated {
	t.Helper()
	w := &terminated{t: t, log: wire.NewLog(func() time.Duration { return 1 }, nil)}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err == nil {
			w.served.Add(1)
			_, _ = io.WriteString(out, "true")
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	direct := &tls.Config{RootCAs: x509.NewCertPool()}
	roots := direct.RootCAs
	configure(server.TLS, direct)
	server.StartTLS()
	t.Cleanup(server.Close)
	roots.AddCert(server.Certificate())

	pem := &subject.PEM{ServerName: "example.com"}
	termination, access, err := Terminate(subject.Credentials{TLS: direct, PEM: pem})
	if err != nil {
		t.Fatal(err)
	}
	w.access = access
	w.proxy, err = NewProxy(server.Listener.Addr().String(), ProxyConfig{Chooser: seeded(), Log: w.log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.proxy.Close() })
	w.endpoint, err = w.proxy.NewTLSEndpoint(termination)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// client returns a function that sends a request, and returns the protocol and status, or "failed".
func (w *terminated) client(config *tls.Config, h2 bool) func(method, body string) string {
	transport := &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: h2}
	w.t.Cleanup(transport.CloseIdleConnections)
	return func(method, body string) string {
		r, _ := http.NewRequest(method, "https://"+w.endpoint.Addr()+"/lock", strings.NewReader(body))
		r.Header.Set("X-"+method, "changes the table of HPACK")
		response, err := (&http.Client{Transport: transport, Timeout: testTimeout}).Do(r)
		if err != nil {
			return "failed"
		}
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body)
		return response.Proto + " " + response.Status
	}
}

func TestTLSRequestsAreDecodedAndHit(t *testing.T) {
	for version, h2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		for _, c := range []struct {
			kind               fault.Effect
			at                 fault.Moment
			method, body, want string
			served             int64
		}{
			{fault.ErrorReply, fault.Sent, "PUT", "me", version + " 503 Service Unavailable", 0},
			{fault.ErrorReply, fault.Sent, "DELETE", "", version + " 503 Service Unavailable", 0},
			{fault.ResetRequest, fault.Sent, "PUT", "me", "failed", 0},
			{fault.ResetReply, fault.Applied, "PUT", "me", "failed", 1},
		} {
			t.Run(version+" "+string(c.kind)+" "+c.method, func(t *testing.T) {
				w := newTerminated(t, func(_, _ *tls.Config) {})
				send := w.client(w.access.TLS, h2)
				send("GET", "")
				inject(t, Targets{Clients: []Client{{Proxies: []*Proxy{w.proxy}}}}, c.kind, first(c.at))
				if got := send(c.method, c.body); got != c.want {
					t.Errorf("the request that is hit: %s, want %s", got, c.want)
				}
				if got := send(c.method, c.body); got != version+" 200 OK" {
					t.Errorf("the next request: %s", got)
				}
				if got := w.served.Load() - 2; got != c.served {
					t.Errorf("the request that is hit was served %d times, want %d", got, c.served)
				}
				if r := w.log.Get(w.log.Last()); r.Op != c.method+" /lock" || r.Reply != "200 OK: true" {
					t.Errorf("logged %+v", r)
				}
			})
		}
	}
}

func TestTLSCertificateOutlastsClockFaults(t *testing.T) {
	w := newTerminated(t, func(_, _ *tls.Config) {})
	for _, offset := range []time.Duration{-48 * time.Hour, 48 * time.Hour} {
		config := &tls.Config{ServerName: w.access.PEM.ServerName, RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM([]byte(w.access.PEM.Roots))
		config.Time = func() time.Time { return time.Now().Add(offset) }
		if w.client(config, false)("GET", "") == "failed" {
			t.Errorf("a client whose clock is off by %s fails", offset)
		}
	}
}

func TestTLSServerIsVerified(t *testing.T) {
	w := newTerminated(t, func(_, client *tls.Config) { client.RootCAs = x509.NewCertPool() })
	if got := w.client(w.access.TLS, false)("GET", ""); got != "failed" || w.proxy.ProtocolError() == nil {
		t.Errorf("the request: %s; the proxy's error: %v", got, w.proxy.ProtocolError())
	}
}

func TestTLSClientCertificateIsNotLent(t *testing.T) {
	user, err := newIdentity("user")
	if err != nil {
		t.Fatal(err)
	}
	w := newTerminated(t, func(server, client *tls.Config) {
		server.ClientAuth, server.ClientCAs = tls.RequireAndVerifyClientCert, user.roots
		client.Certificates = user.certificates
	})
	if got := w.client(&tls.Config{RootCAs: w.access.TLS.RootCAs}, false)("GET", ""); got != "failed" {
		t.Errorf("without a certificate: %s", got)
	}
	pair, err := tls.X509KeyPair([]byte(w.access.PEM.Certificate), []byte(w.access.PEM.Key))
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{RootCAs: w.access.TLS.RootCAs, Certificates: []tls.Certificate{pair}}
	if w.client(config, false)("GET", "") == "failed" {
		t.Error("a client with the certificate fails")
	}
}
