//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// A proxy that holds all traffic is like a stopped process: it accepts connections, and
// never replies.
func TestCancelAndCloseWhileServerHangs(t *testing.T) {
	for _, name := range []string{"etcd", "mongodb", "postgres", "redis"} {
		t.Run(name, func(t *testing.T) {
			srv := shared(t, name)
			if srv.Local() == nil {
				t.Skip("the server is not a child process")
			}
			t.Run("before the first wait", func(t *testing.T) { testHang(t, name, srv, false) })
			t.Run("during a wait", func(t *testing.T) { testHang(t, name, srv, true) })
		})
	}
}

func testHang(t *testing.T, name string, srv *container.Server, watching bool) {
	kind, err := connect.Find(name)
	storetest.Must(t, err)
	proxy := storetest.Proxy(t, srv.Address())
	options := connect.Options{
		Server:    strings.Replace(srv.URL(), srv.Address(), proxy.Addr(), 1),
		Namespace: "hang" + rand.Text()[:10],
		TTL:       time.Hour, // the SDK's timeouts follow it
		Logger:    slog.New(slog.DiscardHandler),
	}
	store, closeStore, err := kind.Open(t.Context(), options)
	storetest.Must(t, err)
	revision := storetest.Create(t, store, "k")
	if watching {
		_, err := store.(lock.Watcher).Wait(t.Context(), "k", "")
		storetest.Must(t, err)
	}
	closeOnce := sync.OnceFunc(closeStore)
	t.Cleanup(func() {
		_ = proxy.Close()
		closeOnce()
	})

	proxy.Hold()
	storetest.CancelEndsCalls(t, store, revision)
	storetest.CancelEndsCalls(t, store, revision) // the first calls have used up the open connections
	storetest.Returns(t, "Close", closeOnce)
	storetest.CancelEnds(t, map[string]func(context.Context) error{"Open": func(ctx context.Context) error {
		_, closeStore, err := kind.Open(ctx, options)
		if err != nil {
			return err
		}
		closeStore() // opening a store on etcd needs no reply
		<-ctx.Done()
		return ctx.Err()
	}})
}

// When a connection in use is closed, pgx dials again to cancel its statement.
func TestPostgresPoolClosesWhileServerHangs(t *testing.T) {
	srv := shared(t, "postgres")
	proxy := storetest.Proxy(t, srv.Address())
	pool, closePool, err := connect.Postgres(t.Context(), srv.Endpoint(proxy.Addr(), 0))
	storetest.Must(t, err)
	conn, err := pool.Acquire(t.Context())
	storetest.Must(t, err)
	proxy.Hold()
	done := make(chan error, 1)
	go func() {
		defer conn.Release()
		_, err := conn.Conn().WaitForNotification(t.Context())
		done <- err
	}()
	storetest.Returns(t, "Close", closePool)
	if storetest.Await(t, done) == nil {
		t.Error("the connection is still open")
	}
}

func TestDocstoreCancelAndCloseWhileServerHangs(t *testing.T) {
	for _, name := range []string{"docstore-dynamodb", "docstore-firestore"} {
		t.Run(name, func(t *testing.T) {
			kind := sdk.Backend(t, name)
			require.Enabled(t, kind.Server)
			opened, err := kind.Open(t.Context(), backend.Options{Namespace: "lockproof-hang-" + rand.Text()[:10]})
			require.Server(t, kind.Server, err)
			storetest.StopOnCleanup(t, opened.Close)
			proxy := storetest.Proxy(t, opened.Address(0))
			connection, err := opened.Connect(t.Context(), 0, proxy.Addr())
			storetest.Must(t, err)
			revision := storetest.Create(t, connection.Store, "k")

			proxy.Hold()
			storetest.CancelEndsCalls(t, connection.Store, revision)
			storetest.Returns(t, "Close", connection.Close)
		})
	}
}
