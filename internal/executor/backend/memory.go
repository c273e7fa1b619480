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

// openMemory implements Kind.Open. All clients call the same Store directly. Without a network
// there are no proxies. Instead, the live world wraps each client's Store, and the wrapper injects
// lost requests and replies.
func openMemory(_ context.Context, o Options) (Instance, error) {
	if err := o.RejectExpiry("memory"); err != nil {
		return nil, err
	}
	// Connection.Baseline lets a benchmark time a bare write. Those writes go to a separate store, so
	// that clients that watch the locks do not slow them down.
	c := Connection{Store: memory.New(), Baseline: storeBaseline(memory.New()), Close: func() {}}
	dial := func(context.Context, string) (*Connection, error) { return new(c), nil }
	return &Servers{Description: "in-process memory store", Dial: dial}, nil
}

// storeBaseline returns a value for Connection.Baseline, with which a benchmark times a bare
// conditional write. Other backends make that write through their client library. This store has no
// such library, so the write is a call of its CompareAndSwap.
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
