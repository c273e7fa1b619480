package locktest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Backend tests an implementation of [lock.Store]. See docs/guides/write-a-backend.md for a whole example.
//
//	func TestStore(t *testing.T) {
//		locktest.Backend(t, "127.0.0.1:3306", func(ctx context.Context, address string) (lock.Store, error) {
//			return mystore.Open(ctx, address)
//		})
//	}
//
// address is the host:port of a running server, which must accept a hundred connections. The test leaves its keys there.
//
// open is called for each client of the test. It must return a store with connections of its own, all of them to the
// address that open is given. That is usually a proxy, which injects the faults. If open fails during a fault, it is
// called again. The context ends when open returns, so the store must not keep it. If the store has a method Close,
// the test calls it.
//
// There are five subtests, of which the first that fails ends the test:
//
//   - "contract" runs the cases of package backendtest, which also break connections and look for stale reads.
//     A failure quotes the sentence of the contract that was broken.
//   - "probe" runs package lock on the store, and tries each fault at each request that the store sends to its server.
//   - "none" and "all" are random runs of that lock, without faults and with them.
//   - "expiry" checks that a key has not vanished while it was idle during those three.
//
// They take a few minutes, and print their progress. With -v they also say what was not tested.
// The options apply to "probe", "none" and "all", as in [Run].
//
// For a store without a network, such as one in files, pass an empty address. Its own requests then get no faults,
// and there are no probes.
func Backend(t *testing.T, address string, open func(ctx context.Context, address string) (lock.Store, error), options ...Option) {
	t.Helper()
	if open == nil {
		t.Fatal("locktest: Backend: open is nil")
	}
	c := &config{backendName: storeName, ofStore: true, failFast: true}
	tested := reference.Connected(open)
	c.backend = new(backend.Server(storeName, address))
	if address == "" {
		tested = reference.Subject()
		c.backend = new(inProcess(open))
		c.faults = []string{"none", "all"}
	}
	Settings(subject.Settings{TTL: time.Second})(c) // as in locksim probe
	kind := c.backend
	c.apply(t, options)
	if c.backend != kind {
		t.Fatal("locktest: Backend has its own server, and takes neither On nor OnServer")
	}
	c.announce(t, "testing the contract")
	if !t.Run("contract", func(t *testing.T) { c.testContract(t, address, open) }) {
		return
	}
	var testExpiry func(context.Context, *testing.T)
	c.timed(t, func(ctx context.Context) { testExpiry = leaveKey(ctx, t, address, open) })
	c.run(t, tested)
	if !t.Failed() {
		t.Run("expiry", func(t *testing.T) { c.timed(t, func(ctx context.Context) { testExpiry(ctx, t) }) })
	}
}

// leaveKey creates a key, and returns a test that the key still exists. The cases of the contract are over too
// soon to see a key expire, and the lock keeps writing its own.
func leaveKey(ctx context.Context, t *testing.T, address string, open reference.Opener) (test func(context.Context, *testing.T)) {
	t.Helper()
	key, created := "locktest/idle/"+rand.Text(), time.Now()
	ctx, cancel := context.WithTimeout(ctx, reference.OpenTimeout)
	defer cancel()
	if _, err := openStore(ctx, t, open, address).CompareAndSwap(ctx, key, "", []byte("idle")); err != nil {
		must(ctx, t, fmt.Errorf("create a key: %w", err))
	}
	return func(ctx context.Context, t *testing.T) {
		ctx, cancel := context.WithTimeout(ctx, reference.OpenTimeout)
		defer cancel()
		_, err := openStore(ctx, t, open, address).Get(ctx, key) // the server may have closed an idle connection
		switch age := time.Since(created).Round(time.Second); {
		case errors.Is(err, lock.ErrNotFound):
			t.Error("\n" + wrapLines(fmt.Sprintf("a key that nobody deleted was gone after %v\n"+
				`The contract (lock/store.go) says: "Only Delete may remove a key, so the store must not expire or evict any."`, age)))
		case err != nil:
			must(ctx, t, fmt.Errorf("get: %w", err))
		default:
			t.Logf("an idle key was kept for %v; a later expiry was not tested", age)
		}
	}
}

// storeProbes is the most probes that [Backend] runs at a time. Each has three clients, which mostly have one or two
// connections. That fits the default limit of PostgreSQL, which is 100.
const storeProbes = 16

// storeName stands for the store of [Backend] in reports.
const storeName = "store"

// testContract runs the cases of package backendtest on two connections. It stops at the first case that fails,
// because later failures are usually its consequences.
func (c *config) testContract(t *testing.T, address string, open reference.Opener) {
	t.Helper()
	var stores [2]lock.Store
	c.timed(t, func(ctx context.Context) {
		stores = [2]lock.Store{openStore(ctx, t, open, address), openStore(ctx, t, open, address)}
	})
	extended := backendtest.ExtendedCases(address, func(ctx context.Context, address string) (lock.Store, func(), error) {
		store, err := open(ctx, address)
		return store, func() { reference.CloseStore(store) }, err
	})
	for _, test := range append(backendtest.Cases(), extended...) {
		passed := t.Run(test.Name, func(t *testing.T) {
			if why := test.Skip(stores[0]); why != "" {
				t.Skip(why)
			}
			if test.Waits >= longWait {
				printProgress(t, fmt.Sprintf("about %v", test.Waits))
			}
			c.timed(t, func(ctx context.Context) {
				if err := test.Run(ctx, stores[0], backendtest.Options{Other: stores[1]}); err != nil {
					must(ctx, t, errors.New("\n"+wrapLines(err.Error())))
				}
			})
		})
		if !passed {
			return
		}
	}
}

// longWait is the shortest wait of a case that is announced.
const longWait = 10 * time.Second

// wrapLines makes each line of text fit a terminal, after go test has indented it for a case of the contract.
func wrapLines(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = humanize.Wrap(line, 64)
	}
	return strings.Join(lines, "\n")
}

// openStore opens a store, which is closed at the end of t.
func openStore(ctx context.Context, t *testing.T, open reference.Opener, address string) lock.Store {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, reference.OpenTimeout)
	defer cancel()
	store, err := open(ctx, address)
	if err != nil {
		must(ctx, t, fmt.Errorf("open the store: %w", err))
	}
	t.Cleanup(func() { reference.CloseStore(store) })
	return store
}

// inProcess returns the backend of a store without a network.
func inProcess(open reference.Opener) backend.Kind {
	return backend.Kind{Name: storeName, Faults: backend.InProcessFaults,
		Open: func(_ context.Context, o backend.Options) (backend.Instance, error) {
			dial := func(ctx context.Context, _ string) (*backend.Connection, error) {
				store, err := open(ctx, "")
				if err != nil {
					return nil, err
				}
				return &backend.Connection{Store: store, Close: func() { reference.CloseStore(store) }}, nil
			}
			return &backend.Servers{Description: "a store without a network", Dial: dial}, nil
		},
	}
}
