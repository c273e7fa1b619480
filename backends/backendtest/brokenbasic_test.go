package backendtest_test

import (
	"context"
	"errors"
	"sync"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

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
