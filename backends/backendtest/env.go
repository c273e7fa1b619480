package backendtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// env is the environment of one case.
type env struct {
	store   lock.Store
	other   lock.Store // store itself if there is no second handle
	caps    lock.Capabilities
	options Options
	id      string

	mu   sync.Mutex
	keys []string
}

func newEnv(store lock.Store, options Options) *env {
	e := &env{
		store:   store,
		other:   options.Other,
		caps:    lock.CapabilitiesOf(store),
		options: options,
		id:      randomID(),
	}
	if e.other == nil {
		e.other = store
	}
	return e
}

// key returns a unique key that is deleted after the case.
func (e *env) key(name string) string {
	return e.track(e.options.Prefix + "/" + e.id + "/" + name)
}

// track registers key for deletion after the case.
func (e *env) track(key string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.keys = append(e.keys, key)
	return key
}

// handle returns the handle of client i. Clients alternate between the two.
func (e *env) handle(i int) lock.Store {
	if i%2 == 1 {
		return e.other
	}
	return e.store
}

// cleanUp deletes the keys of the case, ignoring errors.
func (e *env) cleanUp() {
	ctx, cancel := context.WithTimeout(context.Background(), e.options.Timeout)
	defer cancel()
	_ = e.mustReturn(ctx, func() error {
		for _, key := range e.keys {
			if record, err := e.store.Get(ctx, key); err == nil {
				_ = e.store.Delete(ctx, key, record.Revision)
			}
		}
		return nil
	})
}

// mustReturn runs f and returns its error. It fails if f is still running
// Options.Timeout after ctx is done.
func (e *env) mustReturn(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(e.options.Timeout):
		return fmt.Errorf("a call did not return within %v after its context was done (%w)", e.options.Timeout, context.Cause(ctx))
	}
}

// clients runs f concurrently for each client and joins the errors.
func (e *env) clients(f func(i int) error) error {
	errs := make([]error, e.options.Parallel)
	start := make(chan struct{})
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() {
			<-start
			errs[i] = f(i)
		})
	}
	close(start)
	all.Wait()
	return errors.Join(errs...)
}

// create creates key, which must not exist.
func (e *env) create(ctx context.Context, key, value string) (lock.Revision, error) {
	revision, err := e.store.CompareAndSwap(ctx, key, "", []byte(value))
	if err != nil {
		return "", fmt.Errorf("create of a new key: %w", err)
	}
	if revision == "" {
		return "", errors.New("create returned an empty revision")
	}
	return revision, nil
}

// update replaces revision old of key, which must be current.
func (e *env) update(ctx context.Context, key string, old lock.Revision, value string) (lock.Revision, error) {
	revision, err := e.store.CompareAndSwap(ctx, key, old, []byte(value))
	if err != nil {
		return "", fmt.Errorf("update with the current revision %q: %w", old, err)
	}
	if revision == "" {
		return "", errors.New("update returned an empty revision")
	}
	return revision, nil
}

// createAndDelete creates and deletes key, and returns the revision that it had.
func (e *env) createAndDelete(ctx context.Context, key, value string) (lock.Revision, error) {
	revision, err := e.create(ctx, key, value)
	if err != nil {
		return "", err
	}
	if err := e.store.Delete(ctx, key, revision); err != nil {
		return "", fmt.Errorf("delete with the current revision %q: %w", revision, err)
	}
	return revision, nil
}

// checkValue checks that both handles read value at revision.
func (e *env) checkValue(ctx context.Context, key string, revision lock.Revision, value string) error {
	for i := range 2 {
		record, err := e.handle(i).Get(ctx, key)
		if err != nil {
			return fmt.Errorf("get through handle %d: %w", i, err)
		}
		if record.Revision != revision || !bytes.Equal(record.Value, []byte(value)) {
			return fmt.Errorf("get through handle %d: %s at revision %q, want %s at %q",
				i, show(record.Value), record.Revision, show([]byte(value)), revision)
		}
	}
	return nil
}

// checkMissing checks that both handles report key as not found.
func (e *env) checkMissing(ctx context.Context, key string) error {
	for i := range 2 {
		if record, err := e.handle(i).Get(ctx, key); !errors.Is(err, lock.ErrNotFound) {
			return fmt.Errorf("get through handle %d: want ErrNotFound, got %s at %q, error %v", i, show(record.Value), record.Revision, err)
		}
	}
	return nil
}

// mustConflict checks that a write failed with ErrConflict.
func mustConflict(what string, revision lock.Revision, err error) error {
	if err == nil {
		return fmt.Errorf("%s: want ErrConflict, but it was written as revision %q", what, revision)
	}
	if !errors.Is(err, lock.ErrConflict) {
		return fmt.Errorf("%s: want ErrConflict, got %w", what, err)
	}
	return nil
}

// mustRefuse checks that a request failed with ErrRefused.
func mustRefuse(what string, err error) error {
	if !errors.Is(err, lock.ErrRefused) {
		return fmt.Errorf("%s: want ErrRefused, got %v", what, err)
	}
	return nil
}

// show formats a value, truncating a long one.
func show(value []byte) string {
	if len(value) > 40 {
		return fmt.Sprintf("%q... (%d bytes)", value[:40], len(value))
	}
	return fmt.Sprintf("%q", value)
}
