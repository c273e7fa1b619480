package local

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/redact"
)

// requestTimeout bounds one request to a server, which may not be up yet.
const requestTimeout = 10 * time.Second

var errPortTaken = errors.New("the port is used by another server")

// runClient runs a server's command-line client, and returns its output without space around it.
func runClient(ctx context.Context, program string, args ...string) (string, error) {
	return runClientWith(ctx, nil, program, args...)
}

// runClientWith is like runClient, and gives the client variables, as NAME=VALUE.
func runClientWith(ctx context.Context, variables []string, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.WaitDelay = environ(variables...), childGrace
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s: %w: %s", program, err, bytes.TrimSpace(exit.Stderr))
	}
	return strings.TrimSpace(string(out)), err
}

// checkListening returns an error if nothing listens at address. It costs much less than to learn that from a
// command-line client, which matters while a starting server is polled.
func checkListening(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// httpRequest is a request to a server. By default it is a POST if it has a body, and otherwise a GET.
type httpRequest struct {
	method, url, body string
	header            http.Header
	tls               *tls.Config
	via               *http.Transport // if set, it replaces tls, and may keep the connection
}

// send returns the body of the response. A status other than 2xx is an error. By default it uses a connection
// of its own, and no proxy.
func (r httpRequest) send(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	method := http.MethodGet
	if r.body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, cmp.Or(r.method, method), r.url, strings.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	if r.header != nil {
		request.Header = r.header
	}
	response, err := cmp.Or(r.via, &http.Transport{DisableKeepAlives: true, TLSClientConfig: r.tls}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %.200s", method, r.url, response.Status, redact.String(string(body)))
	}
	return body, err
}

// decode sends r, and decodes the JSON of the response into v.
func (r httpRequest) decode(ctx context.Context, v any) error {
	body, err := r.send(ctx)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, v)
}
