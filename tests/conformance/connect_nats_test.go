//go:build sdk

package conformance_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// The timeouts are so long that none of them ends a call.
func TestConnectNATSCancelWhileServerHangs(t *testing.T) {
	k, err := connect.Find("nats")
	storetest.Must(t, err)
	proxy := storetest.Proxy(t, strings.TrimPrefix(serve(t, "nats"), "nats://"))
	options := connect.Options{Server: proxy.Addr(), PingEvery: time.Hour}
	store, closeStore, err := k.Open(t.Context(), options)
	storetest.Must(t, err)
	revision := storetest.Create(t, store, "k")
	proxy.Hold()
	storetest.CancelEndsCalls(t, store, revision)
	storetest.Returns(t, "Close", closeStore)
	storetest.CancelEnds(t, map[string]func(context.Context) error{"Open": func(ctx context.Context) error {
		_, _, err := k.Open(ctx, options)
		return err
	}})
}

// The client library holds its mutex while it waits for a server's greeting.
func TestConnectNATSCloseDuringReconnect(t *testing.T) {
	k, err := connect.Find("nats")
	storetest.Must(t, err)
	proxy := storetest.Proxy(t, strings.TrimPrefix(serve(t, "nats"), "nats://"))
	_, closeStore, err := k.Open(t.Context(), connect.Options{Server: proxy.Addr(), PingEvery: time.Hour})
	storetest.Must(t, err)
	proxy.Hold()
	before := proxy.Counts()
	proxy.ResetAll()
	storetest.Eventually(t, "a new connection", func() bool { return proxy.Counts().Accepted > before.Accepted })
	storetest.Returns(t, "Close", closeStore)
}
