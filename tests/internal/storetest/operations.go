package storetest

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Survives checks that a lock is unaffected by event, such as a restart of the server:
// the holder on store a can renew afterward, and the waiter on store b gets a greater
// token after the release, and no sooner.
func Survives(t *testing.T, a, b lock.Store, event func()) {
	t.Helper()
	config := lock.Config{TTL: 10 * Timeout, PollEvery: 100 * time.Millisecond} // nothing expires
	name := t.Name()
	first, err := Client(t, a, "holder", config).Acquire(t.Context(), name)
	Must(t, err)
	waiting := make(chan error, 1)
	config.Hooks.Waiting = func(held *lock.HeldError) { waiting <- held }
	waiter := Client(t, b, "waiter", config)
	var second *lock.Lease
	granted := make(chan error, 1)
	go func() {
		var err error
		second, err = waiter.Acquire(t.Context(), name)
		granted <- err
	}()
	_ = Await(t, waiting)

	event()

	Eventually(t, "a renewal", func() bool {
		err := first.Renew(t.Context())
		if errors.Is(err, lock.ErrLost) {
			t.Fatal(err)
		}
		return err == nil
	})
	if len(granted) > 0 {
		t.Fatal("the wait ended before the release:", <-granted)
	}
	Must(t, first.Release(t.Context()))
	Must(t, Await(t, granted))
	if second.Token() <= first.Token() {
		t.Errorf("token %d after %d", second.Token(), first.Token())
	}
	if err := second.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

// WorksWithOneKey checks the named lock on a store that forbids all other keys: a waiter
// that does not ask for a place in a queue gets the lock after each release.
func WorksWithOneKey(t *testing.T, store lock.Store, name string) {
	t.Helper()
	config := lock.Config{TTL: 10 * Timeout, PollEvery: 100 * time.Millisecond} // nothing expires
	holder := Client(t, store, "holder", config)
	waiting, granted := make(chan error, 1), make(chan error, 1)
	config.Hooks.Waiting = func(held *lock.HeldError) { waiting <- held }
	waiter := Client(t, store, "waiter", config)
	for range 3 {
		held, err := holder.Acquire(t.Context(), name)
		Must(t, err)
		go func() {
			granted <- waiter.Do(t.Context(), name, func(context.Context, *lock.Lease) error { return nil })
		}()
		_ = Await(t, waiting)
		Must(t, held.Release(t.Context()))
		Must(t, Await(t, granted))
	}
}

// WantWarnings calls open with a logger, and checks that it logs one warning for
// each of want, in order, that contains it.
func WantWarnings(t *testing.T, open func(*slog.Logger), want ...string) {
	t.Helper()
	r := &recorder{Handler: slog.DiscardHandler}
	open(slog.New(r))
	got := r.warnings()
	ok := len(got) == len(want)
	for i := 0; ok && i < len(want); i++ {
		ok = strings.Contains(got[i], want[i])
	}
	if !ok {
		t.Errorf("got the warnings %q, want %q", got, want)
	}
}

// recorder is a [slog.Handler] that keeps the messages of warnings.
type recorder struct {
	slog.Handler
	mu       sync.Mutex
	messages []string
}

func (r *recorder) WithAttrs([]slog.Attr) slog.Handler { return r }

func (*recorder) Enabled(_ context.Context, level slog.Level) bool { return level == slog.LevelWarn }

func (r *recorder) Handle(_ context.Context, record slog.Record) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages = append(r.messages, record.Message)
	return nil
}

func (r *recorder) warnings() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
