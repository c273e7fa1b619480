package call

// This file counts the requests that each call of a lock sends to its store. The checker can then
// tell what a call cost. It also learns whether the call left a write in doubt, which means that
// the client cannot know whether the store applied the write.
//
// Requests are counted only for subjects that use the lock.Store in their subject.Env. Run.Start
// wraps that store in a countingStore.

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A requestCounter counts the store requests of one call, and notes how they ended. The
// countingStore finds the counter in the context of each request. A request whose context has no
// counter is not counted.
//
// A lock may derive the context of its background renewals from the context of the acquire, as the
// reference lock does. The acquire's counter then also counts the requests of those renewals. For
// example, if that counter grows from 2 to 3 during a renewal, the renewal has sent one request.
type requestCounter struct {
	// The embedded integer is the number of requests so far.
	atomic.Int32
	// health tells whether the server was slow during the call. A lock repeats requests that time out,
	// so the count may then be too high.
	health *serverHealth
	// The true time at which the call began.
	from time.Duration
	// refused is set if the store has rejected a request with lock.ErrRefused, which a retry does
	// not cure.
	refused atomic.Bool
	// inDoubt is set while the lock cannot know whether its write of the lock's record was applied.
	// That is the case if the write got no response, and no later request has shown the state of
	// the record.
	inDoubt atomic.Bool
	// shared reports that the call is an acquire in shared mode.
	shared bool
	// onWrite, if set, is called just before each CompareAndSwap of the lock's record.
	onWrite func()
	// lastAnswered is set whenever a CompareAndSwap of the lock's record succeeds or conflicts, and is
	// nil until then. It has the key and the revision that this write expected.
	// countingStore.CompareAndSwap uses it to recognize another copy of the same write.
	lastAnswered atomic.Pointer[version]
}

// A version identifies one revision of one key.
type version struct {
	key      string
	revision lock.Revision
}

// requestCounterKey is the context key for a *requestCounter.
type requestCounterKey struct{}

// countRequests returns a new counter for a call that begins now, and a context that carries the
// counter. The caller must pass that context to the lock.
func (a *serverHealth) countRequests(ctx context.Context) (context.Context, *requestCounter) {
	n := &requestCounter{health: a, from: a.now()}
	return n.attach(ctx), n
}

// sent returns the number of requests that the call has sent. If a slow server may have caused
// extra requests, sent returns 0, which the checker takes to mean that the number is unknown.
func (n *requestCounter) sent() int32 { return n.countSince(n.from, 0) }

// countSince returns the number of requests of an operation that shares n with an earlier call, as
// a renewal does with its acquire. began is the true time at which the operation began, and initial
// is the value that n had at that time. The result is 0 if a slow server may have caused extra
// requests.
func (n *requestCounter) countSince(began time.Duration, initial int32) int32 {
	if !n.health.healthySince(began) {
		return 0
	}
	return n.Load() - initial
}

// A serverHealth tracks whether a real server has recently left a request without a response.
// Request counts from such a time say nothing about the lock. On a slow server, requests time out
// even without a fault, and the lock repeats them.
//
// One timeout can affect all clients for a ttl. For example, a write of c0 times out, and c0 gives
// up its acquire. The server applies the write late, so the lock is now taken, and nobody releases
// it. All other clients must wait until that lease expires.
//
// The simulator needs no such tracking, because only faults delay its responses.
type serverHealth struct {
	// now returns the true time.
	now func() time.Duration
	// The ttl of the run. It is 0 in the simulator, which turns the tracking off.
	lease time.Duration
	// The true time, in nanoseconds, at which the server begins to count as healthy. That is one
	// ttl after the latest request that ended without a response.
	from atomic.Int64
}

// healthySince reports whether the server has counted as healthy ever since the given true time.
func (a *serverHealth) healthySince(from time.Duration) bool { return int64(from) >= a.from.Load() }

// observe notes the result of a request. If the request ended without a response, the server counts
// as unhealthy for one ttl from now.
func (a *serverHealth) observe(err error) {
	if a.lease == 0 || isAnswer(err) || errors.Is(err, lock.ErrRefused) {
		return
	}
	until := int64(a.now() + a.lease)
	// Set a.from to the new time, unless another goroutine has set a later time.
	for known := a.from.Load(); known < until && !a.from.CompareAndSwap(known, until); known = a.from.Load() {
	}
}

// attach returns a context whose requests are counted by n.
func (n *requestCounter) attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestCounterKey{}, n)
}

// A countingStore wraps a client's store, and counts each request in the requestCounter of the
// request's context. A Wait is not counted, because it only waits for a change.
type countingStore struct {
	subject.RawStore
	health *serverHealth
}

// count counts a request that is about to be sent. It returns the counter of ctx, which the caller
// passes to observe with the result. If ctx has no counter, count returns nil.
func (s countingStore) count(ctx context.Context) *requestCounter {
	n := counterOf(ctx)
	if n != nil {
		n.Add(1)
	}
	return n
}

// observe notes the result of a request for key. n is the request's counter, and may be nil.
func (s countingStore) observe(n *requestCounter, key string, err error) {
	s.health.observe(err)
	n.observe(err)
	// A response about the lock's record ends any doubt about an earlier write, because it shows the
	// client the state of the record. A response about an auxiliary key does not. An auxiliary key
	// is any other key that the lock uses, such as a waiter's ticket.
	//
	// For an acquire in shared mode, a response about an auxiliary key ends the doubt too, because a
	// reader has the lock only while an auxiliary key of its own exists. For example, the reader c0
	// writes the record, and the reply is lost. c0 gives up and deletes its auxiliary key. Now c0
	// certainly does not have the lock, whether or not the write was applied.
	if n != nil && isAnswer(err) && (n.shared || !lock.IsAuxiliary(key)) {
		n.inDoubt.Store(false)
	}
}

// counterOf returns the counter that ctx carries, or nil.
func counterOf(ctx context.Context) *requestCounter {
	n, _ := ctx.Value(requestCounterKey{}).(*requestCounter)
	return n
}

// observe sets n.refused if err, the result of a request or a Wait, is a refusal by the store. n
// may be nil.
func (n *requestCounter) observe(err error) {
	if n != nil && err != nil && errors.Is(err, lock.ErrRefused) {
		n.refused.Store(true)
	}
}

// observeWrite sets n.inDoubt if err, the result of a write, leaves open whether the write was
// applied. n may be nil.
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
	// A write of an auxiliary key, such as a waiter's ticket, does not grant the lock by itself, so
	// it does not matter here whether the write was applied.
	if n == nil || lock.IsAuxiliary(key) {
		return rev, err
	}
	// A write without a response is in doubt, unless another copy of the same write has succeeded or
	// conflicted. For example, c0 sends a write that expects revision 5. The reply is slow, so c0
	// sends a second copy, which succeeds or conflicts. Either way, the record no longer has
	// revision 5. So when the first copy ends without a response, it can no longer be applied.
	if err == nil || errors.Is(err, lock.ErrConflict) {
		n.lastAnswered.Store(&version{key, old})
	} else if v := n.lastAnswered.Load(); v == nil || *v != (version{key, old}) {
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

// Put implements subject.RawStore.
func (s countingStore) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	n := s.count(ctx)
	rev, err := s.RawStore.Put(ctx, key, value)
	s.observe(n, key, err)
	n.observeWrite(err)
	return rev, err
}

// PutIf implements subject.ConditionalStore. It fails if the wrapped store does not implement that
// interface.
func (s countingStore) PutIf(
	ctx context.Context, key string, value []byte, holds func(current []byte) bool,
) (lock.Revision, error) {
	n := s.count(ctx)
	rev, err := subjects.PutIf(ctx, s.RawStore, key, value, holds)
	s.observe(n, key, err)
	n.observeWrite(err)
	return rev, err
}

// Remove implements subject.RawStore.
func (s countingStore) Remove(ctx context.Context, key string) error {
	n := s.count(ctx)
	err := s.RawStore.Remove(ctx, key)
	s.observe(n, key, err)
	return err
}

// Wait implements lock.Watcher. The type assertion cannot fail, because both the simulated and the
// live store have a Wait method. The Capabilities method says whether the backend really supports
// Wait.
func (s countingStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	rec, err := s.RawStore.(lock.Watcher).Wait(ctx, key, after)
	counterOf(ctx).observe(err)
	return rec, err
}

// isAnswer reports whether a request with the result err has told the client something about the
// state of its key: the request succeeded, the key has another revision, or the key does not exist.
func isAnswer(err error) bool {
	return err == nil || errors.Is(err, lock.ErrConflict) || errors.Is(err, lock.ErrNotFound)
}
