//go:build sdk

package conformance_test

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// Clients in other languages depend on this layout.
func TestRedisDirectoryIsOneHash(t *testing.T) {
	store, client, prefix := freshRedis(t)
	a, b := storetest.Create(t, store, "team/x/a"), storetest.Create(t, store, "team/x/b")
	want := map[string]string{"revision:a": string(a), "value:a": "v", "revision:b": string(b), "value:b": "v"}
	if fields, err := client.HGetAll(t.Context(), prefix+"team/x/").Result(); err != nil || !maps.Equal(fields, want) {
		t.Errorf("got %v, %v; want %v", fields, err, want)
	}
	storetest.Must(t, store.Delete(t.Context(), "team/x/a", a))
	storetest.Must(t, store.Delete(t.Context(), "team/x/b", b))
	if left, err := client.Keys(t.Context(), prefix+"*").Result(); err != nil || len(left) > 0 {
		t.Errorf("%q are left, %v", left, err)
	}
}

func TestRedisListMatchesWithinAndAcrossHashes(t *testing.T) {
	store, _, _ := freshRedis(t)
	all := []string{"a", "a/", "a/b", "a/bc", "a/bc/d", "a/c", "ab", "b/a"}
	for _, key := range all {
		storetest.Create(t, store, key)
	}
	for prefix, want := range map[string][]string{"": all, "a": all[:7], "a/": all[1:6], "a/b": all[2:5], "a/bc/": all[4:5], "c/": nil} {
		got, err := store.List(t.Context(), prefix)
		if slices.Sort(got); err != nil || !slices.Equal(got, want) {
			t.Errorf("prefix %q: got %q, %v; want %q", prefix, got, err, want)
		}
	}
}

func TestRedisForeignDirectoriesAreRefused(t *testing.T) {
	store, client, prefix := freshRedis(t)
	storetest.Must(t, client.Set(t.Context(), prefix+"string/", "theirs", 0).Err())
	storetest.Must(t, client.HSet(t.Context(), prefix+"value/", "value:k", "theirs").Err())
	storetest.Must(t, client.HSet(t.Context(), prefix+"revision/", "revision:k", "1", "value:k", "theirs").Err())
	for _, dir := range []string{"string/", "value/", "revision/"} {
		_, getErr := store.Get(t.Context(), dir+"k")
		_, scanErr := store.Scan(t.Context(), dir)
		_, writeErr := store.CompareAndSwap(t.Context(), dir+"k", "", nil)
		for _, err := range []error{getErr, scanErr, writeErr} {
			if !errors.Is(err, lock.ErrRefused) {
				t.Errorf("%s: %v", dir, err)
			}
		}
	}
}
