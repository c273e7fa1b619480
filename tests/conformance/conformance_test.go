//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// Each server is started once, because that takes longer than the tests. Each
// subtest uses its own lock.
func TestAllBackends(t *testing.T) {
	for _, k := range sdk.Stores() {
		t.Run(k.Name, func(t *testing.T) {
			require.Enabled(t, k.Server)
			t.Parallel() // most of the time is spent waiting for disks and timers
			opened, err := k.Open(t.Context(), backend.Options{
				Namespace: fmt.Sprintf("lockproof-conformance-%016x", lock.SystemRuntime{}.Uint64()),
			})
			require.Server(t, k.Server, err)
			t.Cleanup(func() {
				if err := opened.Close(); err != nil {
					t.Error(err)
				}
			})
			for _, c := range []struct {
				name string
				test func(*testing.T, backend.Instance)
			}{
				{"contract", func(t *testing.T, opened backend.Instance) { testContract(t, k.Name, opened) }},
				{"extended contract", testExtendedContract},
				{"hand-off", testHandOff},
				{"mutual exclusion", testMutualExclusion},
				{"takeover", testTakeover},
				{"takeover by tries", testTakeoverByTries},
				{"goroutines", testGoroutines},
				{"readers", testReaders},
				{"longest names", testLongestNames},
				{"prune", testPrune},
				{"release with lease context", testReleaseWithLeaseContext},
				{"exit after close", testExitAfterClose},
				{"lost reply", testLostReply},
				{"fair", testFair},
				{"lost writes", testLostWrites},
			} {
				t.Run(c.name, func(t *testing.T) { c.test(t, opened) })
			}
		})
	}
}

// connectStore opens the store for another client, through the address via if it is not
// empty.
func connectStore(t testing.TB, opened backend.Instance, client int, via string) lock.Store {
	t.Helper()
	c, err := opened.Connect(t.Context(), client, via)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c.Store
}

func newClient(t *testing.T, opened backend.Instance, store lock.Store, owner string, ttl time.Duration) *lock.Client {
	t.Helper()
	return storetest.Client(t, store, owner, configOf(opened, ttl))
}

// longTTL is long enough that no lease expires on a busy host.
const longTTL = 20 * time.Second

// Every store but docstore must be able to scan.
func testContract(t *testing.T, name string, opened backend.Instance) {
	contract := storetest.Contract
	if strings.HasPrefix(name, "docstore-") {
		contract = storetest.ContractWithoutScan
	}
	contract(t, connectStore(t, opened, 0, ""), connectStore(t, opened, 1, ""))
}

// The cases break connections, and look for stale reads after long pauses.
func testExtendedContract(t *testing.T, opened backend.Instance) {
	slow.Test(t)
	open := func(ctx context.Context, address string) (lock.Store, func(), error) {
		if address == opened.Address(0) {
			address = ""
		}
		c, err := opened.Connect(ctx, 0, address)
		if err != nil {
			return nil, nil, err
		}
		return c.Store, c.Close, nil
	}
	store := connectStore(t, opened, 0, "")
	options := backendtest.Options{Other: connectStore(t, opened, 1, ""), Timeout: storetest.Timeout}
	for _, c := range backendtest.ExtendedCases(opened.Address(0), open) {
		t.Run(c.Name, func(t *testing.T) {
			if err := c.Run(t.Context(), store, options); err != nil {
				t.Error(err)
			}
		})
	}
}

func testHandOff(t *testing.T, opened backend.Instance) {
	first := newClient(t, opened, connectStore(t, opened, 0, ""), "first", longTTL)
	second := newClient(t, opened, connectStore(t, opened, 1, ""), "second", longTTL)
	held, err := first.Acquire(t.Context(), "handed-on")
	if err != nil {
		t.Fatal(err)
	}
	var refusal *lock.HeldError
	if _, err := second.TryAcquire(t.Context(), "handed-on"); !errors.As(err, &refusal) || refusal.Owner != "first" {
		t.Fatalf("want a refusal that names the holder, got %v", err)
	}
	granted := make(chan error, 1)
	var next *lock.Lease
	go func() {
		var err error
		next, err = second.Acquire(t.Context(), "handed-on")
		granted <- err
	}()
	if err := held.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-granted; err != nil {
		t.Fatal(err)
	}
	if next.Token() != held.Token()+1 {
		t.Errorf("token %d came after %d", next.Token(), held.Token())
	}
	if err := next.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

func testMutualExclusion(t *testing.T, opened backend.Instance) {
	storetest.Contend(t, configOf(opened, longTTL), func(i int) lock.Store { return connectStore(t, opened, i, "") })
}

func testTakeover(t *testing.T, opened backend.Instance) {
	dead, err := newClient(t, opened, connectStore(t, opened, 0, ""), "dead", 300*time.Millisecond).Acquire(t.Context(), "expired", lock.WithManualRenewal())
	if err != nil {
		t.Fatal(err)
	}
	next, err := newClient(t, opened, connectStore(t, opened, 1, ""), "next", longTTL).Acquire(t.Context(), "expired")
	if err != nil {
		t.Fatal(err)
	}
	if dead.Valid() || next.Token() != dead.Token()+1 {
		t.Errorf("taken over with token %d from %d, which is valid: %v", next.Token(), dead.Token(), dead.Valid())
	}
	if err := next.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

func testLostReply(t *testing.T, opened backend.Instance) {
	if opened.Address(0) == "" {
		t.Skip("the backend has no network connection")
	}
	proxy := storetest.Proxy(t, opened.Address(0))
	c := newClient(t, opened, connectStore(t, opened, 0, proxy.Addr()), "c", longTTL)
	first, err := c.Acquire(t.Context(), "lost-reply", lock.WithManualRenewal())
	if err != nil {
		t.Fatal(err)
	}
	if err := first.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	done := proxy.TruncateReplyAfter(0)
	second, err := c.Acquire(t.Context(), "lost-reply", lock.WithManualRenewal()) // without Fair, its first request is the write
	if err != nil {
		t.Fatal(err)
	}
	<-done
	if second.Token() != first.Token()+1 {
		t.Errorf("token %d came after %d", second.Token(), first.Token())
	}
	if err := second.Release(t.Context()); err != nil {
		t.Error(err)
	}
}
