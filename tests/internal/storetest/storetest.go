// Package storetest provides helpers and checks that the tests of several backends share. Begin
// with [Contract].
package storetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
)

// Timeout limits anything that must eventually happen.
const Timeout = time.Minute

// Main runs the tests, calls stop, checks for leaked goroutines and exits.
func Main(m *testing.M, stop func() error) {
	code := m.Run()
	err := stop()
	if code == 0 && err == nil {
		err = goleak.Find()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// Contract runs every case of backendtest as a subtest. other is a second handle on
// the same data, or nil. The store must be able to scan, so that those cases cannot be
// skipped unnoticed.
func Contract(t *testing.T, store, other lock.Store) {
	if err := lock.CanScan(store); err != nil {
		t.Error("the store cannot scan:", err)
	}
	runCases(t, store, other)
}

// ContractWithoutScan is [Contract] for a store that must say that it cannot scan.
func ContractWithoutScan(t *testing.T, store, other lock.Store) {
	if lock.CanScan(store) == nil {
		t.Error("the store claims that it can scan")
	}
	runCases(t, store, other)
}

func runCases(t *testing.T, store, other lock.Store) {
	options := backendtest.Options{Other: other, Timeout: Timeout} // hundreds of fsyncs, on a disk that may be busy
	options.Rounds = slow.Size(8, 0)                               // 0 selects the default
	for _, c := range backendtest.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			if why := c.Skip(store); why != "" {
				t.Skip(why)
			}
			if err := c.Run(t.Context(), store, options); err != nil {
				t.Error(err)
			}
		})
	}
}

// Eventually polls ok until it returns true, and fails the test after Timeout.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline, again := time.NewTimer(Timeout), time.NewTicker(10*time.Millisecond)
	defer deadline.Stop()
	defer again.Stop()
	for !ok() {
		select {
		case <-again.C:
		case <-deadline.C:
			t.Fatalf("not within %v: %s", Timeout, what)
		}
	}
}

// Create creates key with the value "v".
func Create(t testing.TB, store lock.Store, key string) lock.Revision {
	t.Helper()
	revision, err := store.CompareAndSwap(t.Context(), key, "", []byte("v"))
	Must(t, err)
	return revision
}

// StartWait calls Wait in a goroutine and returns a channel for its error.
func StartWait(ctx context.Context, store lock.Watcher, key string, after lock.Revision) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := store.Wait(ctx, key, after)
		done <- err
	}()
	return done
}

// Await returns the error from done, and fails the test after Timeout.
func Await(t testing.TB, done <-chan error) error {
	t.Helper()
	deadline := time.NewTimer(Timeout)
	defer deadline.Stop()
	select {
	case err := <-done:
		return err
	case <-deadline.C:
		t.Fatalf("a call still hangs after %v", Timeout)
		return nil
	}
}

// CloseEndsWaits closes a store with a pending wait whose result goes to done. It
// checks that waits then fail and that writes of the key "k" still work.
func CloseEndsWaits(t *testing.T, store interface {
	lock.Store
	lock.Watcher
	Close()
}, done <-chan error) {
	t.Helper()
	store.Close()
	store.Close()
	if err := Await(t, done); !errors.Is(err, lock.ErrRefused) {
		t.Error("a wait that Close ended:", err)
	}
	if _, err := store.Wait(t.Context(), "k", ""); !errors.Is(err, lock.ErrRefused) {
		t.Error("a wait after Close:", err)
	}
	if err := store.Delete(t.Context(), "k", Create(t, store, "k")); err != nil {
		t.Error("a delete after Close:", err)
	}
}

// Proxy starts a fault-injecting proxy for address and closes it after the test.
func Proxy(t testing.TB, address string) *live.Proxy {
	t.Helper()
	p, err := live.NewProxy(address, live.ProxyConfig{Chooser: live.NewSyncChooser(noJitter{})})
	Must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// noJitter is a source of choices for a proxy that needs none.
type noJitter struct{}

func (noJitter) Choose(string, uint64) uint64 { return 0 }

// Client returns a lock client that is closed after the test.
func Client(t testing.TB, store lock.Store, owner string, config lock.Config) *lock.Client {
	t.Helper()
	config.Owner = owner
	c, err := lock.New(store, config)
	Must(t, err)
	t.Cleanup(func() { _ = c.Close(context.WithoutCancel(t.Context())) })
	return c
}

// Contend has several clients, each with its own store, increment a counter under
// one lock.
func Contend(t *testing.T, config lock.Config, open func(i int) lock.Store) {
	t.Helper()
	const clients, rounds = 4, 5
	name := "contended"
	if config.Fair {
		name += "-fair"
	}
	turns := make(chan error, clients)
	value := 0 // guarded only by the lock, which the race detector checks
	for i := range clients {
		c := Client(t, open(i), fmt.Sprint("c", i), config)
		go func() {
			for range rounds {
				err := c.Do(t.Context(), name, func(context.Context, *lock.Lease) error { value++; return nil })
				if err != nil {
					turns <- err
					return
				}
			}
			turns <- nil
		}()
	}
	for range clients {
		if err := <-turns; err != nil {
			t.Error(err)
		}
	}
	info, err := Client(t, open(clients), "observer", config).Inspect(t.Context(), name)
	if err != nil || info.Token != clients*rounds || value != clients*rounds {
		t.Errorf("token %d and value %d after %d grants, %v", info.Token, value, clients*rounds, err)
	}
}

// StopOnCleanup calls stop after the test and reports its error.
func StopOnCleanup(t testing.TB, stop func() error) {
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
}

// ClosedAddress returns a local TCP address on which nothing listens.
func ClosedAddress(t testing.TB) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	listener.Close()
	return listener.Addr().String()
}
