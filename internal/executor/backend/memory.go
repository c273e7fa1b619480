package backend

import (
	"context"
	"sync"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// Memory returns the backend that stores locks in this process's memory.
func Memory() Kind {
	return Kind{Name: "memory", Summary: "a store in this process, in real time", Faults: InProcessFaults, Open: openMemory}
}

// openMemory implements Kind.Open. All clients share one Store, which they call directly. There is
// no network, and so no proxy to inject faults. Instead, package world puts a wrapper around each
// client's Store, and the wrapper injects faults such as lost requests and replies.
func openMemory(_ context.Context, o Options) (Instance, error) {
	if err := o.RejectExpiry("memory"); err != nil {
		return nil, err
	}
	// A benchmark times single writes through Connection.Baseline. Give those writes a store of
	// their own, so that they are not slowed by the clients that wait for changes in the store of
	// the locks.
	c := Connection{Store: memory.New(), Baseline: storeBaseline(memory.New()), Close: func() {}}
	dial := func(context.Context, string) (*Connection, error) { return new(c), nil }
	return &Servers{Description: "in-process memory store", Dial: dial}, nil
}

// storeBaseline returns a value for Connection.Baseline, with which a benchmark times a single
// conditional write. The write is a call of store.CompareAndSwap. This is for the memory and file
// backends, which have no client library through which to write more directly.
func storeBaseline(store lock.Store) func(context.Context, string) (Swap, error) {
	return func(ctx context.Context, key string) (Swap, error) {
		revision, err := store.CompareAndSwap(ctx, key, "", []byte("{}"))
		if err != nil {
			return nil, err
		}
		var mu sync.Mutex
		return func(ctx context.Context, value []byte) error {
			mu.Lock()
			defer mu.Unlock()
			next, err := store.CompareAndSwap(ctx, key, revision, value)
			if err == nil {
				revision = next
			}
			return err
		}, nil
	}
}
