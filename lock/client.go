package lock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
)

// Client acquires locks in one store. It is safe for concurrent use; one per process and
// store is enough. Locks are not reentrant: two calls of Acquire with the same name exclude
// each other, even on the same Client.
type Client struct {
	store   Store
	watcher Watcher // nil if the store cannot watch
	caps    Capabilities
	rt      Runtime
	cfg     Config
	log     *slog.Logger
	*clientState
}

// clientState is shared by a Client and the copies that withOptions makes of it.
type clientState struct {
	rules   rules
	locals  localTable
	latency latency
	copies  atomic.Int32 // of requests, in flight
	// warnedOfQueue is set once the client has logged that it cannot use a queue.
	warnedOfQueue atomic.Bool
	// Close waits for the calls and tasks in busy, then for the cleanups that they have left, and
	// briefly for the callbacks.
	busy, cleaning, callbacks waitGroup

	mu         sync.Mutex // never held over a Store or Runtime call
	lastSerial uint64
	leases     map[*Lease]struct{}
	calls      map[uint64]context.CancelCauseFunc // Acquires in progress, by serial number
	cleanups   map[uint64]context.CancelCauseFunc // tasks started by cleanUp
	closed     bool
	gaveUp     bool             // Close has stopped waiting for cleanups
	leftBehind map[uint64]error // why entries could not be removed since Close was called
}

// New returns a Client for the locks in store. It sends no request. The error names an
// invalid setting.
func New(store Store, cfg Config) (*Client, error) {
	if store == nil {
		return nil, errors.New("lock: New needs a Store")
	}
	cfg = cfg.WithDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	if cfg.Owner == "" {
		cfg.Owner = strconv.FormatUint(cfg.Runtime.Uint64(), 16)
	}
	c := &Client{
		store: store, caps: CapabilitiesOf(store), rt: cfg.Runtime, cfg: cfg, log: cfg.Logger.With("owner", cfg.Owner),
		clientState: &clientState{
			rules:  rulesFor(&cfg),
			locals: localTable{used: map[string]*local{}, free: map[string]*local{}, held: map[string]*local{}},
			leases: map[*Lease]struct{}{}, leftBehind: map[uint64]error{},
			calls: map[uint64]context.CancelCauseFunc{}, cleanups: map[uint64]context.CancelCauseFunc{},
		},
	}
	if c.caps.Watch {
		c.watcher, _ = store.(Watcher)
	}
	return c, nil
}

// checkName returns an error if name cannot be that of a lock.
func checkName(name string) error {
	if name == "" || IsAdvisory(name) {
		return fmt.Errorf("lock name is empty, or begins with %q, %q or %q: %w", queuePrefix, inboxPrefix, gatePrefix, ErrRefused)
	}
	return nil
}
