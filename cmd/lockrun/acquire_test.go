package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

var errOutage = fmt.Errorf("%w: connection refused", lock.ErrUnavailable)

// failingStore fails every request once life is done.
type failingStore struct {
	lock.Store
	life context.Context
}

func (s failingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if s.life.Err() != nil {
		return lock.Record{}, errOutage
	}
	return s.Store.Get(ctx, key)
}

func (s failingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if s.life.Err() != nil {
		return "", errOutage
	}
	return s.Store.CompareAndSwap(ctx, key, old, value)
}

// bubbleRuntime runs on the clock of a synctest bubble.
type bubbleRuntime struct {
	lock.Runtime
	zero time.Time
}

func (r bubbleRuntime) Now() time.Duration { return time.Since(r.zero) }

func (bubbleRuntime) Sleep(ctx context.Context, d time.Duration) error {
	timeout, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-timeout.Done()
	return context.Cause(ctx)
}

func TestAcquireOutageIsNotConflict(t *testing.T) {
	for name, o := range map[string]options{
		"try":       {lock: "a", semaphore: 1, try: true},
		"wait":      {lock: "a", semaphore: 1, wait: time.Minute},
		"semaphore": {lock: "a", semaphore: 2, wait: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rt := bubbleRuntime{lock.SystemRuntime{}, time.Now()}
				newClient := func(store lock.Store, ttl time.Duration) *lock.Client {
					client, err := lock.New(store, lock.Config{Runtime: rt, TTL: ttl})
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = client.Close(context.Background()) })
					return client
				}
				store := memory.New()
				holder := newClient(store, time.Hour)
				for _, name := range o.lockNames() {
					if _, err := holder.Acquire(t.Context(), name); err != nil {
						t.Fatal(err)
					}
				}
				life, cancel := context.WithTimeout(t.Context(), time.Second+o.wait/2)
				defer cancel()
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute) // less than the holder's lease
				defer cancel()
				_, err := acquire(ctx, rt, newClient(failingStore{store, life}, defaultTTL), o)
				if err == nil || errors.Is(err, lock.ErrHeld) || !strings.Contains(err.Error(), "connection refused") {
					t.Errorf("got %v, want the store's error", err)
				}
			})
		})
	}
}
