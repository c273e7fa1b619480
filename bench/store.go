package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Op is a kind of store operation.
type Op int

// Store operations. OpSwap is CompareAndSwap; OpPut and OpRemove are unconditional.
const (
	OpGet Op = iota
	OpSwap
	OpDelete
	OpPut
	OpRemove
	OpWait
	numOps
)

// Writes reports whether the operation can modify the store.
func (o Op) Writes() bool { return o != OpGet && o != OpWait }

// Call is one store operation, as seen by the client.
type Call struct {
	Op       Op
	Key      string
	Invoked  time.Time
	Returned time.Time
	Err      error
}

// Counts are numbers of store operations.
type Counts struct {
	// Requests counts all operations but Wait, which needs no request on most stores.
	// Swaps counts the CompareAndSwaps among them, and Conflicts those that failed with
	// lock.ErrConflict.
	Requests, Swaps, Conflicts, Waits int64
}

// Sub returns c - before.
func (c Counts) Sub(before Counts) Counts {
	return Counts{c.Requests - before.Requests, c.Swaps - before.Swaps, c.Conflicts - before.Conflicts, c.Waits - before.Waits}
}

// Add returns c + other.
func (c Counts) Add(other Counts) Counts {
	return Counts{c.Requests + other.Requests, c.Swaps + other.Swaps, c.Conflicts + other.Conflicts, c.Waits + other.Waits}
}

// countingStore counts and traces the store operations of one client.
type countingStore struct {
	subjects.RawStore
	trace func(Call) // may be nil

	calls     [numOps]atomic.Int64
	conflicts atomic.Int64
}

var (
	_ subjects.RawStore         = (*countingStore)(nil)
	_ subjects.ConditionalStore = (*countingStore)(nil)
	_ lock.Watcher              = (*countingStore)(nil)
)

func (s *countingStore) counts() Counts {
	c := Counts{Swaps: s.calls[OpSwap].Load(), Conflicts: s.conflicts.Load(), Waits: s.calls[OpWait].Load()}
	for op := range OpWait {
		c.Requests += s.calls[op].Load()
	}
	return c
}

// Capabilities implements lock.Capable.
func (s *countingStore) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(s.RawStore) }

// Get implements lock.Store.
func (s *countingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	start := s.begin(OpGet)
	record, err := s.RawStore.Get(ctx, key)
	s.end(OpGet, key, start, err)
	return record, err
}

// CompareAndSwap implements lock.Store.
func (s *countingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	start := s.begin(OpSwap)
	revision, err := s.RawStore.CompareAndSwap(ctx, key, old, value)
	if err != nil && errors.Is(err, lock.ErrConflict) {
		s.conflicts.Add(1)
	}
	s.end(OpSwap, key, start, err)
	return revision, err
}

// Delete implements lock.Store.
func (s *countingStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	start := s.begin(OpDelete)
	err := s.RawStore.Delete(ctx, key, old)
	s.end(OpDelete, key, start, err)
	return err
}

// Put implements subjects.RawStore.
func (s *countingStore) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	start := s.begin(OpPut)
	revision, err := s.RawStore.Put(ctx, key, value)
	s.end(OpPut, key, start, err)
	return revision, err
}

// PutIf implements subjects.ConditionalStore if the underlying store does. It counts as a
// compare-and-swap.
func (s *countingStore) PutIf(ctx context.Context, key string, value []byte, holds func([]byte) bool) (lock.Revision, error) {
	start := s.begin(OpSwap)
	revision, err := subjects.PutIf(ctx, s.RawStore, key, value, holds)
	if err != nil && errors.Is(err, lock.ErrConflict) {
		s.conflicts.Add(1)
	}
	s.end(OpSwap, key, start, err)
	return revision, err
}

// Change implements subjects.ConditionalStore if the underlying store does. It counts as a
// compare-and-swap.
func (s *countingStore) Change(ctx context.Context, key string, change func(time.Duration, []byte) ([]byte, bool)) (lock.Record, error) {
	start := s.begin(OpSwap)
	record, err := subjects.Change(ctx, s.RawStore, key, change)
	s.end(OpSwap, key, start, err)
	return record, err
}

// Remove implements subjects.RawStore.
func (s *countingStore) Remove(ctx context.Context, key string) error {
	start := s.begin(OpRemove)
	err := s.RawStore.Remove(ctx, key)
	s.end(OpRemove, key, start, err)
	return err
}

// Wait implements lock.Watcher if the underlying store does.
func (s *countingStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	w, ok := s.RawStore.(lock.Watcher)
	if !ok {
		return lock.Record{}, fmt.Errorf("this store cannot watch: %w", lock.ErrRefused)
	}
	start := s.begin(OpWait)
	record, err := w.Wait(ctx, key, after)
	s.end(OpWait, key, start, err)
	return record, err
}

// begin counts an operation. It reads the clock only when tracing.
func (s *countingStore) begin(op Op) time.Time {
	s.calls[op].Add(1)
	if s.trace == nil {
		return time.Time{}
	}
	return time.Now()
}

func (s *countingStore) end(op Op, key string, start time.Time, err error) {
	if s.trace != nil {
		s.trace(Call{op, key, start, time.Now(), err})
	}
}

// rawStore adapts store to subjects.RawStore. It fails if the subject needs an operation
// that store lacks.
func rawStore(subject subjects.Subject, store lock.Store) (subjects.RawStore, error) {
	if _, ok := store.(subjects.ConditionalStore); subject.ValueConditions && !ok {
		return nil, fmt.Errorf("this store does not support writes conditional on the value, which %s needs", subject.Name)
	}
	if raw, ok := store.(subjects.RawStore); ok {
		return raw, nil
	}
	if subject.Raw {
		return nil, fmt.Errorf("this store does not support unconditional writes, which %s needs", subject.Name)
	}
	conditional := casOnlyStore{store}
	if w, ok := store.(lock.Watcher); ok {
		return casOnlyWatcher{conditional, w}, nil
	}
	return conditional, nil
}

var errCASOnly = fmt.Errorf("this store does not support unconditional writes: %w", lock.ErrRefused)

// casOnlyStore rejects unconditional writes.
type casOnlyStore struct{ lock.Store }

func (c casOnlyStore) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(c.Store) }

func (c casOnlyStore) Put(context.Context, string, []byte) (lock.Revision, error) {
	return "", errCASOnly
}

func (c casOnlyStore) Remove(context.Context, string) error { return errCASOnly }

// casOnlyWatcher is a casOnlyStore that supports Wait.
type casOnlyWatcher struct {
	casOnlyStore
	lock.Watcher
}

// randomChooser is a fault.Chooser.
type randomChooser struct{ random *rand.Rand }

// newChoices returns the random source of a proxy or faulty store. Benchmarks are not
// replayed, so all streams share one generator.
func newChoices(seed uint64) *live.SyncChooser {
	return live.NewSyncChooser(randomChooser{rand.New(rand.NewPCG(seed, 1))})
}

// Choose implements fault.Chooser.
func (c randomChooser) Choose(_ string, n uint64) uint64 { return c.random.Uint64N(n) }
