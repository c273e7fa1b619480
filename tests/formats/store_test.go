//go:build linux || darwin || freebsd

package formats

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockproof/lockproof/backends/file"
	"github.com/lockproof/lockproof/lock"
)

// openStore returns a client of a copy of the stored directory. Its wall clock stands at the time when
// that was written, so the holders look alive.
func openStore(t *testing.T, fair bool) *lock.Client {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "eb18968a", "store"))); err != nil {
		t.Fatal(err)
	}
	store, err := file.Open(dir, file.Config{Existing: true, AllowUnsafe: true}) // the copy may be in memory
	if err != nil {
		t.Fatal(err)
	}
	c, err := lock.New(store, lock.Config{Fair: fair, WallClock: func() time.Time { return time.UnixMilli(1799536728000) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(c.Close(context.Background()), store.Close()); err != nil {
			t.Error(err)
		}
	})
	return c
}

func TestStoredLocks(t *testing.T) {
	c := openStore(t, true)
	names, err := c.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "locks", names, []string{"catalog", "nightly", "team/report"})

	holder := func(id, owner string, ttl time.Duration, renewed int64) lock.HolderInfo {
		return lock.HolderInfo{ID: id, Owner: owner, TTL: ttl, Seq: 1, Renewed: time.UnixMilli(renewed)}
	}
	reader := holder("46b836b5161adb4a653ce2a0536f7e4d", "reader", time.Hour, 1799536727367)
	writer := holder("4487d398202cf46002681de07ff691f0", "writer", time.Hour, 1799536726320)
	waiter := holder("9df9ee58d9762b7e87bb7f8afe5117ff", "waiter", 30*time.Second, 1799536726930)
	for _, want := range []lock.Info{
		{Name: "nightly", Token: 2, Revision: "1799536724549573"},
		{Name: "catalog", Token: 1, Revision: "1799536724549570", Mode: lock.Shared, Holders: []lock.HolderInfo{reader}},
		{
			Name: "team/report", Token: 41, Revision: "1799536724549570", Mode: lock.Exclusive, Holders: []lock.HolderInfo{writer},
			Queue: []lock.WaiterInfo{{HolderInfo: waiter, Mode: lock.Exclusive}},
		},
	} {
		got, err := c.Inspect(t.Context(), want.Name)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", want.Name, diff)
		}
	}
}

func TestStoredHoldersExclude(t *testing.T) {
	c := openStore(t, false)
	for _, name := range []string{"team/report", "catalog"} {
		if _, err := c.TryAcquire(t.Context(), name); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("%s: %v, want %v", name, err, lock.ErrHeld)
		}
	}
}

func TestStoredTokenGrows(t *testing.T) {
	lease, err := openStore(t, false).TryAcquire(t.Context(), "nightly")
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "token", lease.Token(), 3)
}
