package backendtest_test

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// bug is a store that breaks one guarantee, and the case that must catch it.
type bug struct {
	name     string
	caughtBy string
	open     func() lock.Store
}

// bugs returns the broken stores other than extraBugs and scanBugs. Closing stop
// ends the goroutines that they leak.
func bugs(stop <-chan struct{}) []bug {
	return []bug{
		{"update ignores the revision", "stale-revision-conflicts", func() lock.Store { return blindWrites{memory.New()} }},
		{"creates over an existing key", "create-existing-conflicts", func() lock.Store { return blindCreates{memory.New()} }},
		{"update creates a missing key", "missing-key-conflicts", func() lock.Store { return upserts{memory.New()} }},
		{"conflict carries nothing", "conflict-carries-current", func() lock.Store { return emptyConflicts{memory.New()} }},
		{"restarts revisions after a delete", "revisions-never-repeat", func() lock.Store { return newPerKeyCounter() }},
		{"identical write changes nothing", "identical-write-changes-revision", func() lock.Store { return skipsNoOpWrites{memory.New()} }},
		{"revisions without order", "revision-order", func() lock.Store { return unorderedRevisions{memory.New()} }},
		{"delete ignores the revision", "delete-stale-conflicts", func() lock.Store { return blindDeletes{memory.New()} }},
		{"delete of a missing key succeeds", "delete-missing", func() lock.Store { return lenientDeletes{memory.New()} }},
		{"delete without a revision deletes", "delete-needs-revision", func() lock.Store { return emptyRevisionDeletes{memory.New()} }},
		{"deleted key stays readable", "delete-then-get", func() lock.Store { return &readsDeleted{Store: memory.New()} }},
		{"accepts the empty key", "empty-key-refused", func() lock.Store { return prefixed{memory.New()} }},
		{"folds case", "keys-independent", func() lock.Store { return caseInsensitive{memory.New()} }},
		{"limits keys after escaping them", "long-keys", func() lock.Store { return escapedLimit{memory.New()} }},
		{"truncates values at a zero byte", "values-unchanged", func() lock.Store { return cStrings{memory.New()} }},
		{"keeps the caller's buffer", "buffers-not-shared", func() lock.Store { return newPerKeyCounter() }},
		{"checks, then writes", "no-lost-update", func() lock.Store { return &checkThenWrite{Store: memory.New()} }},
		{"reads one write behind", "reads-see-acknowledged-writes", func() lock.Store { return &staleReads{Store: memory.New()} }},
		{"definite error for an applied write", "cancel-during-write", func() lock.Store { return falselyDefinite{memory.New()} }},
		{"returns the context cause unchanged", "cancel-cause-is-not-wrapped", func() lock.Store { return wrapsCause{memory.New()} }},
		{"ignores a canceled context", "canceled-context", func() lock.Store { return ignoresContext{memory.New()} }},
		{"Wait never wakes", "wait-sees-change", func() lock.Store { return neverWakes{memory.New()} }},
		{"Wait wakes one of many", "wait-wakes-all", func() lock.Store { return newWakesOne() }},
		{"Wait sees no deletion", "wait-sees-deletion", func() lock.Store { return missesDeletes{memory.New()} }},
		{"Wait is woken by other keys", "wait-ignores-other-keys", func() lock.Store { return newWakesOnOtherKeys() }},
		{"Wait ignores cancellation", "wait-cancel", func() lock.Store { return waitIgnoresCancel{memory.New()} }},
		{"Wait hides the cause", "wait-canceled-context", func() lock.Store { return hidesCause{memory.New()} }},
		{"Wait leaks a goroutine", "wait-no-goroutine-leak", func() lock.Store { return leaky{memory.New(), stop} }},
		{"lists keys that were deleted", "list-returns-keys", func() lock.Store { return &listsDeleted{Store: memory.New()} }},
		{"lists one page", "list-many-keys", func() lock.Store { return onePage{memory.New()} }},
		{"declares Watch without Wait", "watch-implies-watcher", func() lock.Store { return falseWatcher{plain{memory.New()}} }},
	}
}

// blindWrites applies an update whatever revision it names.
type blindWrites struct{ *memory.Store }

func (s blindWrites) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if _, err := s.Get(ctx, key); old != "" && err == nil {
		return s.Put(ctx, key, value)
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// escapedLimit allows 1024 bytes for a key, of which each percent sign takes three.
type escapedLimit struct{ *memory.Store }

func (s escapedLimit) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if len(key)+2*strings.Count(key, "%") > 1024 {
		return "", lock.ErrRefused
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

type blindCreates struct{ *memory.Store }

func (s blindCreates) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if key != "" && old == "" {
		return s.Put(ctx, key, value)
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

type upserts struct{ *memory.Store }

func (s upserts) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if _, err := s.Get(ctx, key); errors.Is(err, lock.ErrNotFound) {
		old = ""
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

type emptyConflicts struct{ *memory.Store }

func (s emptyConflicts) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	revision, err := s.Store.CompareAndSwap(ctx, key, old, value)
	if errors.Is(err, lock.ErrConflict) {
		err = lock.ErrConflict
	}
	return revision, err
}

// perKeyCounter restarts a key's revisions at 1 after a delete. It also retains the
// caller's buffers.
type perKeyCounter struct {
	mu      sync.Mutex
	records map[string]lock.Record
}

func newPerKeyCounter() *perKeyCounter { return &perKeyCounter{records: make(map[string]lock.Record)} }

func (s *perKeyCounter) Get(_ context.Context, key string) (lock.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	record, ok := s.records[key]
	if !ok {
		return lock.Record{}, lock.ErrNotFound
	}
	return record, nil
}

func (s *perKeyCounter) CompareAndSwap(_ context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records[key].Revision != old {
		return "", lock.ErrConflict
	}
	n, _ := strconv.Atoi(string(old))
	next := lock.Revision(strconv.Itoa(n + 1))
	s.records[key] = lock.Record{Value: value, Revision: next}
	return next, nil
}

func (s *perKeyCounter) Delete(_ context.Context, key string, old lock.Revision) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	record, ok := s.records[key]
	switch {
	case !ok:
		return lock.ErrNotFound
	case record.Revision != old:
		return lock.ErrConflict
	}
	delete(s.records, key)
	return nil
}

// skipsNoOpWrites keeps the revision when a write changes nothing, as Firestore
// keeps its update time.
type skipsNoOpWrites struct{ *memory.Store }

func (s skipsNoOpWrites) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	record, err := s.Get(ctx, key)
	if err == nil && record.Revision == old && string(record.Value) == string(value) {
		return old, nil
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

type unorderedRevisions struct{ *memory.Store }

func (s unorderedRevisions) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if old != "" {
		old = old[1:]
	}
	revision, err := s.Store.CompareAndSwap(ctx, key, old, value)
	if err == nil {
		revision = "r" + revision
	}
	return revision, err
}

type blindDeletes struct{ *memory.Store }

func (s blindDeletes) Delete(ctx context.Context, key string, old lock.Revision) error {
	record, err := s.Get(ctx, key)
	if err == nil && old != "" {
		old = record.Revision
	}
	return s.Store.Delete(ctx, key, old)
}

type lenientDeletes struct{ *memory.Store }

func (s lenientDeletes) Delete(ctx context.Context, key string, old lock.Revision) error {
	err := s.Store.Delete(ctx, key, old)
	if errors.Is(err, lock.ErrNotFound) {
		return nil
	}
	return err
}

type emptyRevisionDeletes struct{ *memory.Store }

func (s emptyRevisionDeletes) Delete(ctx context.Context, key string, old lock.Revision) error {
	if old == "" {
		return s.Remove(ctx, key)
	}
	return s.Store.Delete(ctx, key, old)
}

// readsDeleted serves the last version of a deleted key.
type readsDeleted struct {
	*memory.Store
	seen sync.Map
}

func (s *readsDeleted) Get(ctx context.Context, key string) (lock.Record, error) {
	record, err := s.Store.Get(ctx, key)
	if ghost, ok := s.seen.Load(key); ok && errors.Is(err, lock.ErrNotFound) {
		return ghost.(lock.Record), nil
	}
	return record, err
}

func (s *readsDeleted) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	revision, err := s.Store.CompareAndSwap(ctx, key, old, value)
	if err == nil {
		s.seen.Store(key, lock.Record{Value: value, Revision: revision})
	}
	return revision, err
}

// staleReads serves the previous version, like a lagging follower.
type staleReads struct {
	*memory.Store
	previous sync.Map
}

func (s *staleReads) Get(ctx context.Context, key string) (lock.Record, error) {
	if record, ok := s.previous.Load(key); ok {
		return record.(lock.Record), nil
	}
	return s.Store.Get(ctx, key)
}

func (s *staleReads) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if record, err := s.Store.Get(ctx, key); err == nil {
		s.previous.Store(key, record)
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// sharedReads answers a Get with the result of one that is already in flight, and whose reply is slow.
type sharedReads struct {
	*memory.Store
	flights sync.Map
}

func (s *sharedReads) Get(ctx context.Context, key string) (lock.Record, error) {
	flight, _ := s.flights.LoadOrStore(key, sync.OnceValues(func() (lock.Record, error) {
		defer s.flights.Delete(key)
		record, err := s.Store.Get(ctx, key)
		<-time.After(100 * time.Microsecond)
		return record, err
	}))
	return flight.(func() (lock.Record, error))()
}

type prefixed struct{ *memory.Store }

func (s prefixed) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.Store.Get(ctx, "p/"+key)
}

func (s prefixed) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return s.Store.CompareAndSwap(ctx, "p/"+key, old, value)
}

func (s prefixed) Delete(ctx context.Context, key string, old lock.Revision) error {
	return s.Store.Delete(ctx, "p/"+key, old)
}

// wrapsCause returns the context's cause unchanged for a write that was applied.
type wrapsCause struct{ *memory.Store }

func (s wrapsCause) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if ctx.Err() != nil {
		return "", lock.ErrUnavailable
	}
	revision, err := s.Store.CompareAndSwap(context.WithoutCancel(ctx), key, old, value)
	pause := time.NewTimer(time.Millisecond)
	defer pause.Stop()
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx)
	case <-pause.C:
		return revision, err
	}
}

// falselyDefinite returns a definite error for a canceled write that was applied.
type falselyDefinite struct{ *memory.Store }

func (s falselyDefinite) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if ctx.Err() != nil {
		return "", lock.ErrUnavailable
	}
	revision, err := s.Store.CompareAndSwap(context.WithoutCancel(ctx), key, old, value)
	pause := time.NewTimer(time.Millisecond)
	defer pause.Stop()
	select {
	case <-ctx.Done():
		return "", lock.ErrUnavailable
	case <-pause.C:
		return revision, err
	}
}

type ignoresContext struct{ *memory.Store }

func (s ignoresContext) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return s.Store.CompareAndSwap(context.WithoutCancel(ctx), key, old, value)
}

// checkThenWrite reads and writes in two steps, with a pause that makes the race
// easy to hit.
type checkThenWrite struct {
	*memory.Store
	gap sync.Mutex
}

func (s *checkThenWrite) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if key == "" {
		return "", lock.ErrRefused
	}
	record, err := s.Get(ctx, key)
	if err != nil && !errors.Is(err, lock.ErrNotFound) {
		return "", err
	}
	if record.Revision != old {
		return "", &lock.ConflictError{Current: record, Known: true}
	}
	pause := time.NewTimer(100 * time.Microsecond)
	defer pause.Stop()
	<-pause.C
	s.gap.Lock()
	defer s.gap.Unlock()
	return s.Put(ctx, key, value)
}

// checkThenDelete splits one in so many deletes into a check and a removal.
type checkThenDelete struct {
	*memory.Store
	every int64
	calls atomic.Int64
}

func (s *checkThenDelete) Delete(ctx context.Context, key string, old lock.Revision) error {
	if record, _ := s.Get(ctx, key); record.Revision != old || s.calls.Add(1)%s.every != 0 {
		return s.Store.Delete(ctx, key, old)
	}
	<-time.After(100 * time.Microsecond)
	return s.Remove(ctx, key)
}

// dropsFirstWrite acknowledges the first write of each key and drops it.
type dropsFirstWrite struct {
	*memory.Store
	once sync.Map
}

func (s *dropsFirstWrite) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if _, again := s.once.LoadOrStore(key, true); !again {
		return "1", nil
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// missingAsEmpty reads a missing key as an empty record.
type missingAsEmpty struct{ *memory.Store }

func (s missingAsEmpty) Get(ctx context.Context, key string) (lock.Record, error) {
	record, err := s.Store.Get(ctx, key)
	if errors.Is(err, lock.ErrNotFound) {
		err = nil
	}
	return record, err
}

// constantRevision gives every version of a key the revision of the first.
type constantRevision struct {
	*memory.Store
	first sync.Map
}

func (s *constantRevision) Get(ctx context.Context, key string) (lock.Record, error) {
	record, err := s.Store.Get(ctx, key)
	if first, ok := s.first.Load(key); ok {
		record.Revision = first.(lock.Revision)
	}
	return record, err
}

func (s *constantRevision) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if first, ok := s.first.Load(key); ok && first == old {
		_, err := s.Put(ctx, key, value)
		return old, err
	}
	revision, err := s.Store.CompareAndSwap(ctx, key, old, value)
	if err == nil {
		s.first.LoadOrStore(key, revision)
	}
	return revision, err
}

// tombstones makes a deleted key conflict forever, like a bucket whose delete
// markers count as records.
type tombstones struct {
	*memory.Store
	dead sync.Map
}

func (s *tombstones) Delete(ctx context.Context, key string, old lock.Revision) error {
	err := s.Store.Delete(ctx, key, old)
	if err == nil {
		s.dead.Store(key, true)
	}
	return err
}

func (s *tombstones) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if _, dead := s.dead.Load(key); dead {
		return "", &lock.ConflictError{Known: true}
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// missesEarlierChange reports only changes made after Wait was called.
type missesEarlierChange struct{ *memory.Store }

func (s missesEarlierChange) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	record, err := s.Get(ctx, key)
	if err == nil {
		after = record.Revision
	}
	return s.Store.Wait(ctx, key, after)
}

// caseInsensitive treats keys that differ only in case as equal.
type caseInsensitive struct{ *memory.Store }

func (s caseInsensitive) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.Store.Get(ctx, strings.ToLower(key))
}

func (s caseInsensitive) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return s.Store.CompareAndSwap(ctx, strings.ToLower(key), old, value)
}

func (s caseInsensitive) Delete(ctx context.Context, key string, old lock.Revision) error {
	return s.Store.Delete(ctx, strings.ToLower(key), old)
}

type cStrings struct{ *memory.Store }

func (s cStrings) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	value, _, _ = bytes.Cut(value, []byte{0})
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// neverWakes returns from Wait only if the revision already differs.
type neverWakes struct{ *memory.Store }

func (s neverWakes) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	record, err := s.Get(ctx, key)
	switch {
	case err == nil && record.Revision != after:
		return record, nil
	case errors.Is(err, lock.ErrNotFound) && after != "":
		return lock.Record{}, err
	}
	<-ctx.Done()
	return lock.Record{}, context.Cause(ctx)
}

// wakesOne passes one waiter at a time to the store. The others never wake.
type wakesOne struct {
	*memory.Store
	turn chan struct{}
}

func newWakesOne() wakesOne { return wakesOne{memory.New(), make(chan struct{}, 1)} }

func (s wakesOne) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		return s.Store.Wait(ctx, key, after)
	default:
		return neverWakes{s.Store}.Wait(ctx, key, after)
	}
}

type missesDeletes struct{ *memory.Store }

func (s missesDeletes) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if _, err := s.Get(ctx, key); errors.Is(err, lock.ErrNotFound) {
		return s.Store.Wait(ctx, key, after)
	}
	record, err := s.Store.Wait(ctx, key, after)
	if errors.Is(err, lock.ErrNotFound) {
		return s.Store.Wait(ctx, key, "")
	}
	return record, err
}

// wakesOnOtherKeys ends the case's two waits at the first delete of any key,
// returning the unchanged record. The delete blocks until both have woken, so
// scheduling does not matter.
type wakesOnOtherKeys struct {
	*memory.Store
	first   sync.Once
	deleted chan struct{}
}

func newWakesOnOtherKeys() *wakesOnOtherKeys {
	return &wakesOnOtherKeys{Store: memory.New(), deleted: make(chan struct{})}
}

func (s *wakesOnOtherKeys) Delete(ctx context.Context, key string, old lock.Revision) error {
	err := s.Store.Delete(ctx, key, old)
	s.first.Do(func() {
		for range 2 {
			s.deleted <- struct{}{}
		}
	})
	return err
}

func (s *wakesOnOtherKeys) Wait(ctx context.Context, key string, _ lock.Revision) (lock.Record, error) {
	record, err := s.Get(ctx, key)
	<-s.deleted
	return record, err
}

type waitIgnoresCancel struct{ *memory.Store }

func (s waitIgnoresCancel) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	return s.Store.Wait(context.WithoutCancel(ctx), key, after)
}

type hidesCause struct{ *memory.Store }

func (s hidesCause) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	record, err := s.Store.Wait(ctx, key, after)
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	return record, err
}

// leaky starts a goroutine for each Wait that only the test stops.
type leaky struct {
	*memory.Store
	stop <-chan struct{}
}

func (s leaky) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	go func() { <-s.stop }()
	return s.Store.Wait(ctx, key, after)
}

// plain is a store with no capability at all.
type plain struct{ store *memory.Store }

func (s plain) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.store.Get(ctx, key)
}

func (s plain) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return s.store.CompareAndSwap(ctx, key, old, value)
}

func (s plain) Delete(ctx context.Context, key string, old lock.Revision) error {
	return s.store.Delete(ctx, key, old)
}

type falseWatcher struct{ plain }

func (falseWatcher) Capabilities() lock.Capabilities { return lock.Capabilities{Watch: true} }

// listsDeleted lists every key that ever existed.
type listsDeleted struct {
	*memory.Store
	mu   sync.Mutex
	keys []string
}

func (s *listsDeleted) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old == "" {
		s.keys = append(s.keys, key)
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

func (s *listsDeleted) List(_ context.Context, prefix string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var keys []string
	for _, key := range s.keys {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// onePage lists only the first page of keys.
type onePage struct{ *memory.Store }

func (s onePage) List(ctx context.Context, prefix string) ([]string, error) {
	keys, err := s.Store.List(ctx, prefix)
	return keys[:min(len(keys), 100)], err
}
