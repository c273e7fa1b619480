package live

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

var (
	_ subject.RawStore = (*Store)(nil)
	_ lock.Watcher     = (*Store)(nil)
	_ lock.Scanner     = (*Store)(nil)
	_ lock.Capable     = (*Store)(nil)

	errThrottled = fmt.Errorf("live: throttled: %w", lock.ErrUnavailable)
	errDenied    = fmt.Errorf("live: permission denied: %w", lock.ErrRefused)
	errNoWatch   = fmt.Errorf("live: the store cannot watch: %w", lock.ErrRefused)
)

// detachedTimeout is the timeout of a delayed request, and of a duplicate whose call has no deadline.
const detachedTimeout = 30 * time.Second

// noAnswerError is an indefinite error caused by an injected fault.
type noAnswerError struct {
	what  string
	cause error
}

func (e *noAnswerError) Error() string { return "live: " + e.what + ": " + e.cause.Error() }

// Unwrap returns the cause, unless it would make the error look definite.
func (e *noAnswerError) Unwrap() error {
	if lock.Definite(e.cause) {
		return nil
	}
	return e.cause
}

// StoreFaults are the faults at the calls of one client, shared by all its incarnations. It is safe for concurrent use.
type StoreFaults struct {
	tap
	partitions atomic.Int64 // while positive, every request and reply is lost

	operations, indefinite atomic.Uint64
}

// StoreCounts counts a client's calls so far.
type StoreCounts struct {
	Operations uint64 // calls of all methods but Wait
	Indefinite uint64 // those that ended with an indefinite error
}

// NewStoreFaults returns the faults of one client, none of them active. The name ("c0")
// is part of the names of the random streams.
func NewStoreFaults(name string, chooser *SyncChooser) *StoreFaults {
	return &StoreFaults{name: name, chooser: chooser}
}

// LogTo logs the calls of the client's stores as requests, which faults at requests need. It must be
// called before the first call, and not for a client whose proxies log.
func (f *StoreFaults) LogTo(log *wire.Log, client int) { f.log, f.client = log, client }

// Counts returns the counts so far.
func (f *StoreFaults) Counts() StoreCounts {
	return StoreCounts{f.operations.Load(), f.indefinite.Load()}
}

// Store wraps a real store for one incarnation of a client, and injects that client's faults. Wait
// fails if the inner store cannot watch, and Scan if it cannot scan.
//
// A call whose request or reply is lost blocks until its context ends or the client is
// killed.
type Store struct {
	inner   subject.RawStore
	watcher lock.Watcher // nil where the store cannot watch
	faults  *StoreFaults

	ctx  context.Context // canceled by Kill
	kill context.CancelCauseFunc

	// Delayed and duplicate requests are detached: neither the end of their call nor a crash cancels them.
	detachedCtx    context.Context // canceled with Drain's context
	cancelDetached context.CancelFunc
	detached       sync.WaitGroup
	mu             sync.Mutex
	drained        bool // no more are sent
	delayed        int  // those that are on their way
	afterDelayed   func()
}

// NewStore wraps inner for a client that has just started.
func NewStore(inner subject.RawStore, faults *StoreFaults) *Store {
	s := &Store{inner: inner, faults: faults}
	s.watcher, _ = inner.(lock.Watcher)
	s.ctx, s.kill = context.WithCancelCause(context.Background())
	s.detachedCtx, s.cancelDetached = context.WithCancel(context.Background())
	return s
}

// Kill makes every current and future call fail with an indefinite error that wraps cause
// (ErrKilled if it is nil). Calls in progress return as soon as the inner store notices
// that its context has ended; what they sent may still be applied later.
func (s *Store) Kill(cause error) { s.kill(cmp.Or(cause, ErrKilled)) }

// AfterDelayed calls f once no delayed request is on its way, which may be at once. A crashed client's
// connection to the server must stay open until then. A later call replaces an f that is still waiting.
func (s *Store) AfterDelayed(f func()) {
	s.mu.Lock()
	if s.delayed > 0 {
		s.afterDelayed, f = f, func() {}
	}
	s.mu.Unlock()
	f()
}

// Drain waits for the duplicates and delayed requests in progress, cancels them when ctx ends, and
// prevents new ones. Call it after the client has ended.
func (s *Store) Drain(ctx context.Context) {
	s.mu.Lock()
	s.drained = true
	s.mu.Unlock()
	stop := context.AfterFunc(ctx, s.cancelDetached)
	s.detached.Wait()
	stop()
	s.cancelDetached()
}

// Capabilities returns those of the inner store.
func (s *Store) Capabilities() lock.Capabilities {
	c := lock.CapabilitiesOf(s.inner)
	c.Watch = c.Watch && s.watcher != nil
	return c
}

// Get implements lock.Store.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	return do(ctx, s, call{method: "Get", key: key}, func(ctx context.Context) (lock.Record, error) {
		return s.inner.Get(ctx, key)
	})
}

// Scan implements lock.Scanner.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	return do(ctx, s, call{method: "Scan", key: dir}, func(ctx context.Context) (map[string]lock.Record, error) {
		return subjects.Scan(ctx, s.inner, dir)
	})
}

// CanScan implements lock.Scanner.
func (s *Store) CanScan() error { return lock.CanScan(s.inner) }

// CompareAndSwap implements lock.Store.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	value = bytes.Clone(value) // a duplicate may outlive the call
	return do(ctx, s, call{"CompareAndSwap", key, old, value}, func(ctx context.Context) (lock.Revision, error) {
		return s.inner.CompareAndSwap(ctx, key, old, value)
	})
}

// Delete implements lock.Store.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	_, err := do(ctx, s, call{method: "Delete", key: key, old: old}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, s.inner.Delete(ctx, key, old)
	})
	return err
}

// Put implements subject.RawStore.
func (s *Store) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	value = bytes.Clone(value) // a duplicate may outlive the call
	return do(ctx, s, call{method: "Put", key: key, value: value}, func(ctx context.Context) (lock.Revision, error) {
		return s.inner.Put(ctx, key, value)
	})
}

// Remove implements subject.RawStore.
func (s *Store) Remove(ctx context.Context, key string) error {
	_, err := do(ctx, s, call{method: "Remove", key: key}, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, s.inner.Remove(ctx, key)
	})
	return err
}

// Wait implements lock.Watcher.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if s.watcher == nil {
		return lock.Record{}, errNoWatch
	}
	return do(ctx, s, call{method: methodWait, key: key, old: after}, func(ctx context.Context) (lock.Record, error) {
		return s.watcher.Wait(ctx, key, after)
	})
}
