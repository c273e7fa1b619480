package lock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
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

// Info is a snapshot of a lock's record. Its holders and waiters may have died since.
type Info struct {
	Name string
	// Token is the fencing token of the last grant, or 0 if there was none.
	Token uint64
	// Mode is that of the holders, or empty if there are none.
	Mode    Mode
	Holders []HolderInfo
	// Queue lists the waiters in the order of their turns. A client has one entry, however
	// many of its goroutines wait.
	Queue []WaiterInfo
	// Data and Attributes were stored by a holder and outlive its lease.
	Data       []byte
	Attributes map[string]string
	Revision   Revision
}

// Held reports whether the record names a holder.
func (i Info) Held() bool { return len(i.Holders) > 0 }

// HolderInfo describes one holder.
type HolderInfo struct {
	ID    string
	Owner string
	TTL   time.Duration
	Seq   uint64 // heartbeat sequence number; increases with each renewal
}

// WaiterInfo describes one waiter.
type WaiterInfo struct {
	Owner string
	Mode  Mode
}

// Inspect reads the record of a lock without trying to acquire it. For a lock that was
// never granted it returns an Info with token 0. The error is the store's or a *FormatError.
func (c *Client) Inspect(ctx context.Context, name string) (Info, error) {
	if err := checkName(name); err != nil {
		return Info{}, err
	}
	k := c.locals.open(name)
	defer c.locals.close(k)
	v, err := c.read(ctx, k)
	if err != nil {
		return Info{}, fmt.Errorf("inspect lock %q: %w", name, err)
	}
	info := Info{Name: name, Token: v.token, Revision: v.rev, Data: slices.Clone(v.data), Attributes: map[string]string{}}
	maps.Copy(info.Attributes, v.attributes)
	for _, h := range v.holders() {
		info.Mode, info.Holders = h.mode, append(info.Holders, HolderInfo{h.id, h.owner, h.ttl, h.seq})
	}
	for _, w := range v.queue() {
		info.Queue = append(info.Queue, WaiterInfo{w.owner, w.mode})
	}
	return info, nil
}

// List returns the sorted names of the locks that begin with prefix, including free ones.
// It fails with ErrRefused if the store is not a Lister. Only ctx bounds the request.
func (c *Client) List(ctx context.Context, prefix string) ([]string, error) {
	lister, ok := c.store.(Lister)
	if !ok {
		return nil, fmt.Errorf("list locks: %w: %T cannot list its keys", ErrRefused, c.store)
	}
	names, err := lister.List(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("list locks %q: %w", prefix, err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, pausePrefix) })
	slices.Sort(names)
	return names, nil
}

// ForceRelease removes the holders in info, a result of Inspect, without waiting for their
// leases to end. It is for an operator who knows that they are gone. A live holder considers
// its lease valid until its next renewal; only fencing tokens protect a resource from it.
// Its Release may return nil without having stored its data.
//
// It retries conflicts until ctx is done. The error matches ErrConflict if the lock has only
// other holders by now.
func (c *Client) ForceRelease(ctx context.Context, info Info) error {
	if err := checkName(info.Name); err != nil {
		return err
	}
	k := &claim{c: c, local: c.locals.open(info.Name)}
	defer c.locals.close(k.local)
	evict := func(v *view, now time.Duration) (state, bool) {
		s := v.state
		for _, h := range info.Holders {
			if s.holds(h.ID) {
				s = s.remove(s.index(h.ID))
			}
		}
		return c.rules.advance(s, now), s.held < v.held
	}
	for {
		r := k.update(ctx, evict)
		if err := r.err(); err != nil {
			if r.outcome != notApplied {
				err = indefinite(err)
			}
			return fmt.Errorf("force release of lock %q: %w", info.Name, err)
		}
		switch _, present := evict(r.view, c.rt.Now()); {
		case r.outcome == applied, r.view.held == 0, r.outcome == inDoubt && !present:
			return nil
		case !present:
			return fmt.Errorf("force release of lock %q: it is now held by %q with token %d: %w",
				info.Name, r.view.entries[0].owner, r.view.token, ErrConflict)
		}
	}
}

func checkName(name string) error {
	if name == "" || strings.HasPrefix(name, pausePrefix) {
		return fmt.Errorf("lock name is empty, or begins with %q: %w", pausePrefix, ErrRefused)
	}
	return nil
}
