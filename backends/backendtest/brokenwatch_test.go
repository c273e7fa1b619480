package backendtest_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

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
