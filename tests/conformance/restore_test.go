//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// ownServer makes the test parallel, and starts a server that it may restart.
func ownServer(t *testing.T, name string) *container.Server {
	t.Helper()
	slow.Test(t)
	t.Parallel()
	kind, _ := local.FindKind(local.Kinds(), name)
	p, err := kind.Start(t.Context())
	require.Available(t, name, err)
	storetest.StopOnCleanup(t, p.Stop)
	return container.Child(name, p)
}

// checkRestore lets server come back with older data, while a lock with default settings is held. No client can
// prevent a second holder then. But the first one must notice at its next renewal, and must not go back to old tokens.
func checkRestore(t *testing.T, server *local.Process, open func() lock.Store) {
	ctx, backup := t.Context(), t.TempDir()
	whileDown := func(copyTo, from string) {
		storetest.Must(t, server.Shutdown())
		storetest.Must(t, os.RemoveAll(copyTo))
		storetest.Must(t, os.CopyFS(copyTo, os.DirFS(from)))
		storetest.Must(t, server.Start(ctx))
	}
	cycle := func(c *lock.Client, name string) (token uint64, err error) {
		err = c.Do(ctx, name, func(_ context.Context, lease *lock.Lease) error {
			token = lease.Token()
			return nil
		})
		return token, err
	}
	a, b := storetest.Client(t, open(), "a", lock.Config{}), storetest.Client(t, open(), "b", lock.Config{})
	_, err := cycle(a, "idle")
	storetest.Must(t, err)
	whileDown(backup, server.DataDir())
	var last uint64
	for range 4 {
		last, err = cycle(a, "idle")
		storetest.Must(t, err)
	}
	first, err := a.Acquire(ctx, "held")
	storetest.Must(t, err)
	whileDown(server.DataDir(), backup)

	second, err := b.Acquire(ctx, "held")
	storetest.Must(t, err)
	if err := first.Renew(ctx); !errors.Is(err, lock.ErrLost) || first.Valid() {
		t.Errorf("the first holder's renewal returned %v; valid: %t", err, first.Valid())
	}
	storetest.Must(t, second.Release(ctx))
	if token, _ := cycle(a, "idle"); token != 0 && token <= last {
		t.Errorf("a client that had token %d got %d", last, token)
	}
}

func TestDynamoDBComesBackWithOlderData(t *testing.T) {
	server := ownServer(t, "dynamodb")
	client, closeIdle := server.DynamoDB("")
	t.Cleanup(closeIdle)
	storetest.Must(t, dynamodb.CreateTable(t.Context(), client, dynamodb.TableConfig{Table: "locks"}))
	checkRestore(t, server.Local(), func() lock.Store { return openDynamoDB(t, client, dynamodb.Config{Table: "locks"}) })
}

func TestKubernetesComesBackWithOlderData(t *testing.T) {
	server := ownServer(t, "kubernetes")
	checkRestore(t, server.Local(), func() lock.Store { return openLeases(t, server.RESTConfig(""), "default") })
}
