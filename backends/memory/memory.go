// Package memory implements an in-process [lock.Store] for tests and examples. It
// is also the simplest statement of the Store contract.
//
// It passes package backendtest with every capability: each operation is atomic
// under one mutex, conflicts carry the current record, revisions are ordered, and a
// write wakes Wait directly. It is not durable.
//
// An operation fails only on a conflict, a missing key, an invalid argument or a
// done context, and every error is definite. The store starts no goroutines.
package memory

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Watcher = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Lister  = (*Store)(nil)
	_ lock.Scanner = (*Store)(nil)
)

// Store keeps records in a map. It is safe for concurrent use. Create one with
// [New].
type Store struct {
	mu      sync.Mutex
	writes  uint64 // writes and deletes of all keys so far; the latest revision
	records map[string]lock.Record
	dirs    map[string]map[string]bool // the keys in each directory that has any
	waiting map[string]*waiting
}

// waiting is shared by the waiters of one key.
type waiting struct {
	changed chan struct{} // closed by the next change of the key
	count   int           // waiters that still hold changed
}

// New returns an empty store.
func New() *Store {
	return &Store{
		records: make(map[string]lock.Record),
		dirs:    make(map[string]map[string]bool),
		waiting: make(map[string]*waiting),
	}
}

// Capabilities declares every capability.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: true, ConflictReturnsCurrent: true, RevisionOrder: true}
}

// Get returns the current version of key, or [lock.ErrNotFound].
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	if err := check(ctx, key); err != nil {
		return lock.Record{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	current, ok := s.records[key]
	if !ok {
		return lock.Record{}, keyError(key, lock.ErrNotFound)
	}
	return clone(current), nil
}

// CompareAndSwap writes a copy of value if key's current revision is old. A
// conflict is a *lock.ConflictError that carries the current record. All errors
// are definite.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if err := check(ctx, key); err != nil {
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if current := s.records[key]; current.Revision != old {
		return "", keyError(key, conflict(current))
	}
	return s.put(key, value), nil
}

// Delete removes key if its current revision is old, which must not be empty.
// It fails with lock.ErrNotFound, lock.ErrConflict or lock.ErrRefused, all
// definite.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	if err := check(ctx, key); err != nil {
		return err
	}
	if old == "" {
		return keyError(key, fmt.Errorf("%w: delete needs a revision", lock.ErrRefused))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	current, ok := s.records[key]
	switch {
	case !ok:
		return keyError(key, lock.ErrNotFound)
	case current.Revision != old:
		return keyError(key, conflict(current))
	}
	s.remove(key)
	return nil
}

// Put writes a copy of value unconditionally. Models of published locks use it; the
// reference lock does not.
func (s *Store) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	if err := check(ctx, key); err != nil {
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.put(key, value), nil
}

// Remove deletes key unconditionally. A missing key is not an error. Models of
// published locks use it; the reference lock does not.
func (s *Store) Remove(ctx context.Context, key string) error {
	if err := check(ctx, key); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, ok := s.records[key]; ok {
		s.remove(key)
	}
	return nil
}

// Wait blocks until key's revision differs from after and returns the current
// record, or [lock.ErrNotFound] if after is not empty and the key does not exist.
// If ctx is done first, it returns the context's cause.
func (s *Store) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if err := check(ctx, key); err != nil {
		return lock.Record{}, err
	}
	for {
		record, changed := s.getOrSubscribe(key, after)
		switch {
		case changed == nil && record.Revision == "":
			return lock.Record{}, keyError(key, lock.ErrNotFound)
		case changed == nil:
			return record, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			s.unsubscribe(key, changed)
			return lock.Record{}, keyError(key, lock.CauseOf(ctx))
		}
	}
}

// List returns the keys that begin with prefix.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	if ctx.Err() != nil {
		return nil, fmt.Errorf("memory: list: %w: %w", lock.ErrUnavailable, lock.CauseOf(ctx))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var keys []string
	for key := range s.records {
		if strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// Scan returns a snapshot of the records in dir, which must end in a slash.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := check(ctx, dir); err != nil {
		return nil, err
	}
	if outcome.DirOf(dir) != dir {
		return nil, keyError(dir, fmt.Errorf("%w: a directory must end in a slash", lock.ErrRefused))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	records := make(map[string]lock.Record, len(s.dirs[dir]))
	for key := range s.dirs[dir] {
		records[key] = clone(s.records[key])
	}
	return records, nil
}

// CanScan returns nil.
func (s *Store) CanScan() error { return nil }

// getOrSubscribe returns the current record if its revision differs from after.
// Otherwise it returns a channel that the next change of key closes; the caller
// must receive from it or pass it to unsubscribe.
func (s *Store) getOrSubscribe(key string, after lock.Revision) (lock.Record, chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if current := s.records[key]; current.Revision != after {
		return clone(current), nil
	}
	w := s.waiting[key]
	if w == nil {
		w = &waiting{changed: make(chan struct{})}
		s.waiting[key] = w
	}
	w.count++
	return lock.Record{}, w.changed
}

// unsubscribe removes one waiter, and the key's entry with the last one.
func (s *Store) unsubscribe(key string, changed chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.waiting[key]
	if w == nil || w.changed != changed {
		return // a change has already removed the entry
	}
	w.count--
	if w.count == 0 {
		delete(s.waiting, key)
	}
}

// put stores a copy of value. The caller must hold s.mu.
func (s *Store) put(key string, value []byte) lock.Revision {
	s.writes++
	revision := lock.Revision(strconv.FormatUint(s.writes, 10))
	s.records[key] = lock.Record{Value: bytes.Clone(value), Revision: revision}
	dir := outcome.DirOf(key)
	if s.dirs[dir] == nil {
		s.dirs[dir] = make(map[string]bool)
	}
	s.dirs[dir][key] = true
	s.wake(key)
	return revision
}

// remove deletes key. The caller must hold s.mu.
func (s *Store) remove(key string) {
	s.writes++
	delete(s.records, key)
	dir := outcome.DirOf(key)
	delete(s.dirs[dir], key)
	if len(s.dirs[dir]) == 0 {
		delete(s.dirs, dir)
	}
	s.wake(key)
}

// wake wakes the waiters of key. The caller must hold s.mu.
func (s *Store) wake(key string) {
	if w := s.waiting[key]; w != nil {
		close(w.changed)
		delete(s.waiting, key)
	}
}

// check rejects an empty key or a done context with a definite error.
func check(ctx context.Context, key string) error {
	if key == "" {
		return keyError(key, fmt.Errorf("%w: the key is empty", lock.ErrRefused))
	}
	if ctx.Err() != nil {
		return keyError(key, fmt.Errorf("%w: %w", lock.ErrUnavailable, lock.CauseOf(ctx)))
	}
	return nil
}

func conflict(current lock.Record) error {
	return &lock.ConflictError{Current: clone(current), Known: true}
}

func keyError(key string, err error) error {
	return fmt.Errorf("memory: key %q: %w", key, err)
}

func clone(r lock.Record) lock.Record {
	return lock.Record{Value: bytes.Clone(r.Value), Revision: r.Revision}
}
