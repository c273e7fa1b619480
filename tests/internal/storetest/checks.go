package storetest

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/lock"
)

// PutAndRemove checks the unconditional writes of an empty store.
func PutAndRemove(t *testing.T, store interface {
	lock.Store
	Put(ctx context.Context, key string, value []byte) (lock.Revision, error)
	Remove(ctx context.Context, key string) error
}) {
	t.Helper()
	ctx := t.Context()
	if err := store.Remove(ctx, "k"); err != nil {
		t.Fatal("remove of a missing key:", err)
	}
	if _, err := store.CompareAndSwap(ctx, "k", "", []byte("one")); err != nil {
		t.Fatal("create after remove:", err)
	}
	revision, err := store.Put(ctx, "k", []byte("two"))
	Must(t, err)
	if record, err := store.Get(ctx, "k"); err != nil || string(record.Value) != "two" || record.Revision != revision {
		t.Fatalf("got %+v, %v", record, err)
	}
	Must(t, store.Remove(ctx, "k"))
	if _, err := store.Get(ctx, "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatal("after remove:", err)
	}
}

// ConcurrentCreates checks that several goroutines can share a store.
func ConcurrentCreates(t *testing.T, store lock.Store) {
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			if _, err := store.CompareAndSwap(t.Context(), fmt.Sprint(i), "", []byte("v")); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// DialErrorIsDefinite makes proxy refuse connections, and checks that the writes of
// the store behind it never succeed and eventually fail with lock.ErrUnavailable.
func DialErrorIsDefinite(t *testing.T, store lock.Store, proxy *live.Proxy) {
	t.Helper()
	proxy.RefuseDials()
	proxy.ResetAll()
	Eventually(t, "a refused connection", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := store.CompareAndSwap(ctx, "k", "", nil)
		if err == nil {
			t.Fatal("the write succeeded")
		}
		return errors.Is(err, lock.ErrUnavailable)
	})
}

// LargeRecordWakes checks that a write of 100 KB ends a wait.
func LargeRecordWakes(t *testing.T, store interface {
	lock.Store
	lock.Watcher
}) {
	t.Helper()
	revision := Create(t, store, "k")
	done := StartWait(t.Context(), store, "k", revision)
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte(strings.Repeat("v", 100_000))); err != nil {
		t.Fatal(err)
	}
	if err := Await(t, done); err != nil {
		t.Error(err)
	}
}

// IgnoresForgery checks that Wait returns nothing for a key that is at revision
// after and is never written, while forge keeps sending watch messages about it.
// The watch may fail instead.
func IgnoresForgery(t *testing.T, store lock.Watcher, key string, after lock.Revision, forge func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := StartWait(ctx, store, key, after)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for i := 0; i < 20 && len(done) == 0; i++ {
		forge()
		<-tick.C
	}
	cancel()
	if err := Await(t, done); err == nil || errors.Is(err, lock.ErrNotFound) {
		t.Errorf("Wait reported a change that never happened (error %v)", err)
	}
}

// ForgedNotices returns messages for the notification channels of PostgreSQL and
// Redis. Each claims that key has changed since its first revision.
func ForgedNotices(key string, first lock.Revision) []string {
	name := base64.RawStdEncoding.EncodeToString([]byte(key))
	return []string{name, name + " " + strings.Replace(string(first), "-1-", "-999-", 1) + " e30", name + " gone"}
}
