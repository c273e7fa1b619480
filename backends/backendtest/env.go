package backendtest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// env is to a case what a *testing.T is to a test: a check that fails records why, and ends its goroutine.
type env struct {
	Options
	store lock.Store
	id    string // a random part of every key, so that runs can share a store
	ctx   context.Context
	where string // the beginning of the message of a failure
	// guarantee is the sentence of the contract that a failure breaks. It is empty while a case only prepares.
	guarantee string

	// These are shared by all copies of an env.
	keys    *sync.Map  // the set of keys to delete after the case
	failure chan error // holds the first failure
}

// version is what a case has written to a key. Without a revision it stands for a key that does not exist.
type version struct {
	key      string
	revision lock.Revision
	value    string
}

func versionOf(key string, r lock.Record) version { return version{key, r.Revision, string(r.Value)} }

func (v version) String() string {
	if v.revision == "" {
		return "no record"
	}
	return fmt.Sprintf("%s at revision %q", show([]byte(v.value)), v.revision)
}

// fatalf fails the case, and ends the calling goroutine.
func (e *env) fatalf(format string, args ...any) {
	select {
	case e.failure <- quote(fmt.Errorf("%s%w", e.where, fmt.Errorf(format, args...)), e.guarantee):
	default:
	}
	runtime.Goexit()
}

// quote adds a sentence of the contract to err, unless the sentence is empty.
func quote(err error, sentence string) error {
	if sentence == "" {
		return err
	}
	return fmt.Errorf("%w\nThe contract (lock/store.go) says: \"%s\"", err, sentence)
}

// must fails the case if a call has failed.
func (e *env) must(err error, call string) {
	if err != nil {
		e.fatalf("%s: %w", call, err)
	}
}

// want fails the case unless a call has failed with the given error.
func (e *env) want(want, err error, call string) {
	if !errors.Is(err, want) {
		e.must(err, fmt.Sprintf("%s: want the error %q, got", call, want))
		e.fatalf("%s: want the error %q, but it succeeded", call, want)
	}
}

// at returns a copy of e whose failures say where they happened.
func (e *env) at(format string, args ...any) *env {
	inner := *e
	inner.where += fmt.Sprintf(format, args...) + ": "
	return &inner
}

// under returns a copy of e whose failures break the given sentence of the contract.
func (e *env) under(guarantee string) *env {
	inner := *e
	inner.guarantee = guarantee
	return &inner
}

// through returns a copy of e whose only handle is store.
func (e *env) through(store lock.Store) *env {
	inner := *e
	inner.store, inner.Other = store, nil
	return &inner
}

// sleep waits for d, unless the case ends first.
func (e *env) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-e.ctx.Done():
		e.under("").fatalf("%w", context.Cause(e.ctx))
	}
}

// rounds yields the numbers from 0 to n-1, each with an env whose failures name that round.
func (e *env) rounds(n int) iter.Seq2[int, *env] {
	return func(yield func(int, *env) bool) {
		for round := range n {
			if !yield(round, e.at("round %d", round)) {
				return
			}
		}
	}
}

// cancelable returns a copy of e whose calls can be canceled.
func (e *env) cancelable() (*env, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(e.ctx)
	inner := *e
	inner.ctx = ctx
	return &inner, cancel
}

// key returns a unique key that is deleted after the case.
func (e *env) key(name string) string { return e.track(e.Prefix + "/" + e.id + "/" + name) }

// track registers key for deletion after the case.
func (e *env) track(key string) string {
	e.keys.Store(key, nil)
	return key
}

// handle returns the handle of client i. Clients alternate between the two.
func (e *env) handle(i int) lock.Store {
	if i%2 == 1 && e.Other != nil {
		return e.Other
	}
	return e.store
}

// cleanUp deletes the keys of the case, ignoring errors.
func (e *env) cleanUp() {
	ctx, cancel := context.WithTimeout(context.Background(), e.Timeout)
	defer cancel()
	_ = e.runUntil(ctx, func() {
		for key := range e.keys.Range {
			if record, err := e.store.Get(ctx, key.(string)); err == nil {
				_ = e.store.Delete(ctx, key.(string), record.Revision)
			}
		}
	})
}

// runUntil runs f in a goroutine and waits for that. It returns an error if f is still running
// Options.Timeout after ctx is done.
func (e *env) runUntil(ctx context.Context, f func()) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
	select {
	case <-done:
		return nil
	case <-time.After(e.Timeout):
		return fmt.Errorf("a call did not return within %v after its context was done (%w)", e.Timeout, context.Cause(ctx))
	}
}

// mustReturn returns the error of a call that uses ctx. It fails the case if the call ignores the end of ctx.
func (e *env) mustReturn(ctx context.Context, call func() error) error {
	var err error
	e.under(callsEnd).must(e.runUntil(ctx, func() { err = call() }), "the store hangs")
	return err
}

// clients runs f concurrently for each client. If one fails, the case ends when all have ended.
func (e *env) clients(f func(i int, e *env)) {
	start := make(chan struct{})
	var all sync.WaitGroup
	for i := range e.Parallel {
		client := e.at("client %d", i)
		all.Go(func() {
			<-start
			f(i, client)
		})
	}
	close(start)
	all.Wait()
	if len(e.failure) > 0 {
		runtime.Goexit()
	}
}

// write replaces the current version of a key through handle i.
func (e *env) write(i int, current version, value string) version {
	revision, err := e.handle(i).CompareAndSwap(e.ctx, current.key, current.revision, []byte(value))
	e.must(err, fmt.Sprintf("write with the current revision %q", current.revision))
	if revision == "" {
		e.fatalf("a write returned an empty revision")
	}
	return version{current.key, revision, value}
}

// create creates key, which must not exist.
func (e *env) create(key, value string) version { return e.write(0, version{key: key}, value) }

// update replaces the current version of a key.
func (e *env) update(current version, value string) version { return e.write(0, current, value) }

// tryWrite returns the error of a write through handle i that names the revision old.
func (e *env) tryWrite(i int, key string, old lock.Revision) error {
	_, err := e.handle(i).CompareAndSwap(e.ctx, key, old, []byte("tried"))
	return err
}

// delete deletes the current version of a key.
func (e *env) delete(current version) {
	e.must(e.store.Delete(e.ctx, current.key, current.revision), "delete with the current revision")
}

// get reads key, which must exist, through handle i.
func (e *env) get(i int, key string) lock.Record {
	record, err := e.handle(i).Get(e.ctx, key)
	if !errors.Is(err, lock.ErrNotFound) { // only that says something about what the case tests
		e = e.under(getIsCurrent)
	}
	e.must(err, "get")
	return record
}

// checkRecord checks that a record is the given version.
func (e *env) checkRecord(got lock.Record, want version) {
	if got.Revision != want.revision || string(got.Value) != want.value {
		e.fatalf("got %s at revision %q, want %s at %q", show(got.Value), got.Revision, show([]byte(want.value)), want.revision)
	}
}

// checkStored checks that both handles read v.
func (e *env) checkStored(v version) {
	for i := range 2 {
		e.at("handle %d", i).checkRead(i, v)
	}
}

// checkMissing checks that both handles report key as not found.
func (e *env) checkMissing(key string) { e.checkStored(version{key: key}) }

// checkRead checks that handle i reads v.
func (e *env) checkRead(i int, v version) {
	record, err := e.handle(i).Get(e.ctx, v.key)
	if err == nil || errors.Is(err, lock.ErrNotFound) {
		// Nearly every case reads what it has written. If a write finds v, then the read is to blame.
		if record.Revision != v.revision && e.tryWrite(0, v.key, v.revision) == nil {
			e.under(getIsCurrent).fatalf("a stale read: Get found %s, but the key had %s", versionOf(v.key, record), v)
		}
	}
	if v.revision == "" {
		e.want(lock.ErrNotFound, err, "get")
		return
	}
	e.must(err, "get")
	e.checkRecord(record, v)
}

// show formats a value, truncating a long one.
func show(value []byte) string {
	if len(value) > 40 {
		return fmt.Sprintf("%q... (%d bytes)", value[:40], len(value))
	}
	return fmt.Sprintf("%q", value)
}
