package call

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// requestCounter counts the store requests of one call. It travels in the call's context, so an
// acquire's counter also counts the background work for its grant: the requests of a renewal are the
// increase in that counter. Requests without such a context are not counted.
type requestCounter struct {
	atomic.Int32
	health  *serverHealth
	from    time.Duration // when the call began
	refused atomic.Bool   // the store refused one of them permanently
	inDoubt atomic.Bool   // a write of the lock's record got no response, nor has any request for it since
	shared  bool          // the call is a shared acquire
	// onWrite, if set, is called just before each CompareAndSwap of the lock's record.
	onWrite func()
	// answered is the last CompareAndSwap that got a response. No other on that revision can be
	// applied afterwards, such as a copy that was still in flight.
	answered atomic.Pointer[version]
}

// version is a revision of a key.
type version struct {
	key      string
	revision lock.Revision
}

type requestCounterKey struct{}

func (a *serverHealth) countRequests(ctx context.Context) (context.Context, *requestCounter) {
	n := &requestCounter{health: a, from: a.now()}
	return n.attach(ctx), n
}

// sent returns the number of requests of the call. If a slow server may have inflated it, sent returns
// 0, which the checkers ignore.
func (n *requestCounter) sent() int32 { return n.since(n.from, 0) }

// since is like sent, for an operation that began at from, when before requests had been sent.
func (n *requestCounter) since(from time.Duration, before int32) int32 {
	if !n.health.healthySince(from) {
		return 0
	}
	return n.Load() - before
}

// serverHealth tracks since when a real server has responded to every request. On a slow server,
// requests time out without any fault, and their effects can disturb all clients for up to a lease. In
// the simulator, only faults delay responses.
type serverHealth struct {
	now   func() time.Duration
	lease time.Duration // 0 in the simulator
	from  atomic.Int64  // when the last unanswered request can no longer have an effect
}

func (a *serverHealth) healthySince(from time.Duration) bool { return int64(from) >= a.from.Load() }

// observe records the result of a request.
func (a *serverHealth) observe(err error) {
	if a.lease == 0 || isAnswer(err) || errors.Is(err, lock.ErrRefused) {
		return
	}
	until := int64(a.now() + a.lease)
	for known := a.from.Load(); known < until && !a.from.CompareAndSwap(known, until); known = a.from.Load() {
	}
}

func (n *requestCounter) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestCounterKey{}, n)
}

// countingStore counts its requests. A Wait does not count.
type countingStore struct {
	subjects.RawStore
	health *serverHealth
}

// count counts a request that is about to be sent, and returns the counter for its result. That is
// nil if ctx has none.
func (s countingStore) count(ctx context.Context) *requestCounter {
	n := counterOf(ctx)
	if n != nil {
		n.Add(1)
	}
	return n
}

// observe records the result of a counted request.
//
// An answer about a waiter's ticket or another reader's key says nothing about a write of the lock's record. But a
// reader holds the lock only through its own key, so it can settle such a write by deleting that key.
func (s countingStore) observe(n *requestCounter, key string, err error) {
	s.health.observe(err)
	n.observe(err)
	if n != nil && isAnswer(err) && (n.shared || !lock.IsAuxiliary(key)) {
		n.inDoubt.Store(false)
	}
}

func counterOf(ctx context.Context) *requestCounter {
	n, _ := ctx.Value(requestCounterKey{}).(*requestCounter)
	return n
}

// observe records the result of a request or a Wait. n may be nil.
func (n *requestCounter) observe(err error) {
	if n != nil && err != nil && errors.Is(err, lock.ErrRefused) {
		n.refused.Store(true)
	}
}

// observeWrite records whether a write is in doubt. n may be nil.
func (n *requestCounter) observeWrite(err error) {
	if n != nil && err != nil && !lock.Definite(err) {
		n.inDoubt.Store(true)
	}
}

// Capabilities implements lock.Capable.
func (s countingStore) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(s.RawStore) }

// Get implements lock.Store.
func (s countingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	n := s.count(ctx)
	rec, err := s.RawStore.Get(ctx, key)
	s.observe(n, key, err)
	return rec, err
}

// Scan implements lock.Scanner.
func (s countingStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	n := s.count(ctx)
	records, err := subjects.Scan(ctx, s.RawStore, dir)
	s.observe(n, dir, err)
	return records, err
}

// CanScan implements lock.Scanner.
func (s countingStore) CanScan() error { return lock.CanScan(s.RawStore) }

// CompareAndSwap implements lock.Store.
func (s countingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	n := s.count(ctx)
	if n != nil && n.onWrite != nil && !lock.IsAuxiliary(key) {
		n.onWrite()
	}
	rev, err := s.RawStore.CompareAndSwap(ctx, key, old, value)
	s.observe(n, key, err)
	if n == nil || lock.IsAuxiliary(key) { // such a write alone grants nothing
		return rev, err
	}
	if err == nil || errors.Is(err, lock.ErrConflict) {
		n.answered.Store(&version{key, old})
	} else if v := n.answered.Load(); v == nil || *v != (version{key, old}) {
		n.observeWrite(err)
	}
	return rev, err
}

// Delete implements lock.Store.
func (s countingStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	n := s.count(ctx)
	err := s.RawStore.Delete(ctx, key, old)
	s.observe(n, key, err)
	return err
}

// Put implements subjects.RawStore.
func (s countingStore) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	n := s.count(ctx)
	rev, err := s.RawStore.Put(ctx, key, value)
	s.observe(n, key, err)
	n.observeWrite(err)
	return rev, err
}

// PutIf implements subjects.ConditionalStore if the wrapped store does.
func (s countingStore) PutIf(ctx context.Context, key string, value []byte, holds func(current []byte) bool) (lock.Revision, error) {
	n := s.count(ctx)
	rev, err := subjects.PutIf(ctx, s.RawStore, key, value, holds)
	s.observe(n, key, err)
	n.observeWrite(err)
	return rev, err
}

// Remove implements subjects.RawStore.
func (s countingStore) Remove(ctx context.Context, key string) error {
	n := s.count(ctx)
	err := s.RawStore.Remove(ctx, key)
	s.observe(n, key, err)
	return err
}

// Wait implements lock.Watcher, as the stores of both worlds do. Capabilities says whether it works.
func (s countingStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	rec, err := s.RawStore.(lock.Watcher).Wait(ctx, key, after)
	counterOf(ctx).observe(err)
	return rec, err
}

// isAnswer reports whether a request with the result err has shown the state of its record.
func isAnswer(err error) bool {
	return err == nil || errors.Is(err, lock.ErrConflict) || errors.Is(err, lock.ErrNotFound)
}
