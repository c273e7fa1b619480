// Package storetest has what the tests of several stores need.
package storetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
)

// Patience is how long what must happen may take.
const Patience = time.Minute

// Main runs a package's tests, then stop, and looks for goroutines that were left
// behind. It does not return.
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

// Contract tries every case of the Store contract. Other is a second handle on the
// same data, or nil.
func Contract(t *testing.T, store, other lock.Store) {
	options := backendtest.Options{Other: other, Patience: time.Minute} // hundreds of syncs, on a disk that the compiler keeps busy
	for _, c := range backendtest.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			if why := c.Skip(store, options); why != "" {
				t.Skip(why)
			}
			if err := c.Run(t.Context(), store, options); err != nil {
				t.Error(err)
			}
		})
	}
}

// Eventually asks again until ok holds.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	deadline, again := time.NewTimer(Patience), time.NewTicker(10*time.Millisecond)
	defer deadline.Stop()
	defer again.Stop()
	for !ok() {
		select {
		case <-again.C:
		case <-deadline.C:
			t.Fatalf("not within %v: %s", Patience, what)
		}
	}
}

// Create makes a record.
func Create(t testing.TB, store lock.Store, key string) lock.Revision {
	t.Helper()
	revision, err := store.CompareAndSwap(t.Context(), key, "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	return revision
}

// Waiting starts a Wait and returns where its error will be.
func Waiting(ctx context.Context, store lock.Watcher, key string, after lock.Revision) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := store.Wait(ctx, key, after)
		done <- err
	}()
	return done
}

// Ends returns how a call ended, which it must.
func Ends(t testing.TB, done <-chan error) error {
	t.Helper()
	deadline := time.NewTimer(Patience)
	defer deadline.Stop()
	select {
	case err := <-done:
		return err
	case <-deadline.C:
		t.Fatalf("a call still hangs after %v", Patience)
		return nil
	}
}

// CloseEndsWaits closes a store that waits for the key "k", and tries what works
// after that and what does not.
func CloseEndsWaits(t *testing.T, store interface {
	lock.Store
	lock.Watcher
	Close()
}, done <-chan error) {
	t.Helper()
	store.Close()
	store.Close()
	if err := Ends(t, done); !errors.Is(err, lock.ErrRefused) {
		t.Error("a wait that Close ended:", err)
	}
	if _, err := store.Wait(t.Context(), "k", ""); !errors.Is(err, lock.ErrRefused) {
		t.Error("a wait after Close:", err)
	}
	if err := store.Delete(t.Context(), "k", Create(t, store, "k")); err != nil {
		t.Error("a delete after Close:", err)
	}
}

// Proxy passes on what comes to it to address, until the test cuts or delays it.
func Proxy(t testing.TB, address string) *live.Proxy {
	t.Helper()
	p, err := live.NewProxy(address, live.ProxyConfig{Chooser: live.NewSyncChooser(noJitter{})})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// noJitter draws nothing: no test asks the proxy for jitter.
type noJitter struct{}

func (noJitter) Choose(string, uint64) uint64 { return 0 }

// Client is a client of the lock, closed after the test.
func Client(t testing.TB, store lock.Store, owner string, config lock.Config) *lock.Client {
	t.Helper()
	config.Owner = owner
	c, err := lock.New(store, lock.SystemRuntime{}, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(context.WithoutCancel(t.Context())) })
	return c
}

// Contend has clients, each on a store of its own, count under one lock.
func Contend(t *testing.T, config lock.Config, open func(i int) lock.Store) {
	t.Helper()
	const clients, rounds = 4, 5
	turns := make(chan error, clients)
	value := 0 // guarded by the lock alone; go test -race watches
	for i := range clients {
		c := Client(t, open(i), fmt.Sprint("c", i), config)
		go func() {
			for range rounds {
				err := c.Do(t.Context(), "contended", func(context.Context, *lock.Lease) error { value++; return nil })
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
	info, err := Client(t, open(clients), "observer", config).Inspect(t.Context(), "contended")
	if err != nil || info.Token != clients*rounds || value != clients*rounds {
		t.Errorf("token %d and value %d after %d grants, %v", info.Token, value, clients*rounds, err)
	}
}
