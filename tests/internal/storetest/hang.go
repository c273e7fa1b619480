package storetest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
)

const (
	// shortestTimeout is less than any timeout of a store or its SDK that ends a request. A
	// call that takes longer to react has waited for one of those, or for the server.
	shortestTimeout = 4 * time.Second
	// sendTime lets calls get as far as they can before they are canceled. If they need longer,
	// a check is only less sensitive.
	sendTime = 300 * time.Millisecond
	// hangingCopies is how often each method is called. Together the calls exhaust a pool of 16.
	hangingCopies = 5
)

// CancelEndsCalls checks that each method of store returns when its context is canceled,
// although the server hangs and the context's deadline is far away. The key "k" must have
// the given revision.
func CancelEndsCalls(t *testing.T, store lock.Store, revision lock.Revision) {
	t.Helper()
	methods := map[string]func(context.Context) error{
		"Get": func(ctx context.Context) error { return errorOf(store.Get(ctx, "k")) },
		"CompareAndSwap": func(ctx context.Context) error {
			return errorOf(store.CompareAndSwap(ctx, "k", revision, []byte("v")))
		},
		"Delete": func(ctx context.Context) error { return store.Delete(ctx, "k", revision) },
	}
	if s, ok := store.(lock.Watcher); ok {
		methods["Wait"] = func(ctx context.Context) error { return errorOf(s.Wait(ctx, "k", revision)) }
	}
	if s, ok := store.(lock.Lister); ok {
		methods["List"] = func(ctx context.Context) error { return errorOf(s.List(ctx, "")) }
	}
	if s, ok := store.(lock.Scanner); ok && s.CanScan() == nil {
		methods["Scan"] = func(ctx context.Context) error { return errorOf(s.Scan(ctx, "dir/")) }
	}
	calls := make(map[string]func(context.Context) error)
	for name, call := range methods {
		for i := range hangingCopies {
			calls[fmt.Sprint(name, " ", i)] = call
		}
	}
	CancelEnds(t, calls)
}

func errorOf[T any](_ T, err error) error { return err }

// CancelEnds makes concurrent calls to a server that hangs, cancels them, and checks that
// each fails without waiting for a timeout.
func CancelEnds(t *testing.T, calls map[string]func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer time.AfterFunc(sendTime, cancel).Stop()
	results := make(map[string]chan error)
	for name, call := range calls {
		done := make(chan error, 1)
		results[name] = done
		go func() { done <- call(ctx) }()
	}
	<-ctx.Done()
	for name, done := range results {
		var err error
		Returns(t, name, func() { err = <-done })
		if err == nil || errors.Is(err, lock.ErrRefused) || errors.Is(err, lock.ErrNotFound) || errors.Is(err, lock.ErrConflict) {
			t.Errorf("%s returned %v without a reply", name, err)
		}
	}
}

// Returns ends the test if call waits for a server that hangs, or for a timeout.
func Returns(t *testing.T, name string, call func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		call()
	}()
	select {
	case <-done:
	case <-time.After(shortestTimeout):
		t.Fatalf("%s still waits for the server after %v", name, shortestTimeout)
	}
}
