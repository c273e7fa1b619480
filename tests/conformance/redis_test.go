//go:build sdk

package conformance_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// connectRedis returns a new client of the shared server, which uses the address via if
// it is not empty.
func connectRedis(t testing.TB, via string) *goredis.Client {
	t.Helper()
	return connectToRedis(t, shared(t, "redis"), via)
}

func connectToRedis(t testing.TB, srv *container.Server, via string) *goredis.Client {
	t.Helper()
	client, err := connect.Redis(srv.Endpoint(via, 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// startRedis starts a private server, ignoring any that the environment names.
func startRedis(t *testing.T, options ...string) *container.Server {
	t.Helper()
	slow.Test(t)
	t.Setenv("LOCKPROOF_REDIS_URL", "")
	process, err := local.Redis.Start(t.Context(), options...)
	require.Server(t, "redis", err)
	srv := container.Child("redis", process)
	storetest.StopOnCleanup(t, srv.Stop)
	return srv
}

func openRedis(t testing.TB, client goredis.UniversalClient, config redis.Config) *redis.Store {
	t.Helper()
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	store, err := redis.Open(t.Context(), client, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// freshRedis opens a store with a unique prefix and deletes its keys after the test.
func freshRedis(t testing.TB) (store *redis.Store, client *goredis.Client, prefix string) {
	t.Helper()
	client, prefix = connectRedis(t, ""), "lockproof-test-"+rand.Text()[:10]+":"
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		for key := range client.Scan(ctx, 0, prefix+"*", 1000).Iterator().Vals(ctx) {
			if err := client.Del(ctx, key).Err(); err != nil {
				t.Error(err)
			}
		}
	})
	return openRedis(t, client, redis.Config{Prefix: prefix}), client, prefix
}

func TestRedisContractOnCluster(t *testing.T) {
	srv := startRedis(t, "--cluster-enabled", "yes")
	cluster := goredis.NewClusterClient(&goredis.ClusterOptions{Addrs: []string{srv.Address()}, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = cluster.Close() })
	client := connectToRedis(t, srv, "")
	if err := client.ClusterAddSlotsRange(t.Context(), 0, 16383).Err(); err != nil {
		t.Fatal(err)
	}
	storetest.Eventually(t, "a cluster", func() bool {
		cluster.ReloadState(t.Context())
		return cluster.Set(t.Context(), "k", "v", 0).Err() == nil
	})
	storetest.Contract(t, openRedis(t, cluster, redis.Config{}), openRedis(t, cluster, redis.Config{}))
}

func TestRedisRecordsAreReadable(t *testing.T) {
	store, client, prefix := freshRedis(t)
	revision, err := store.CompareAndSwap(t.Context(), "my report", "", []byte(`{"a":1}`))
	if err != nil {
		t.Fatal(err)
	}
	fields, err := client.HGetAll(t.Context(), prefix+"my report").Result()
	if err != nil || fields["value"] != `{"a":1}` || fields["revision"] != string(revision) {
		t.Errorf("%v, %v", fields, err)
	}
}

func TestRedisForeignKeysAreRefused(t *testing.T) {
	store, client, prefix := freshRedis(t)
	for key, write := range map[string]error{
		"string":   client.Set(t.Context(), prefix+"string", "theirs", 0).Err(),
		"hash":     client.HSet(t.Context(), prefix+"hash", "owner", "they").Err(),
		"revision": client.HSet(t.Context(), prefix+"revision", "revision", "1").Err(),
	} {
		if write != nil {
			t.Fatal(write)
		}
		_, getErr := store.Get(t.Context(), key)
		_, writeErr := store.CompareAndSwap(t.Context(), key, "", nil)
		for _, err := range []error{getErr, writeErr} {
			if !errors.Is(err, lock.ErrRefused) {
				t.Errorf("%s: %v", key, err)
			}
		}
	}
	if n, err := client.HLen(t.Context(), prefix+"hash").Result(); err != nil || n != 1 {
		t.Errorf("the hash was overwritten: %d fields, %v", n, err)
	}
}

func TestRedisInvalidArgumentsAreRefused(t *testing.T) {
	store, _, _ := freshRedis(t)
	_, keyErr := store.CompareAndSwap(t.Context(), strings.Repeat("k", 4<<10+1), "", nil)
	_, valueErr := store.CompareAndSwap(t.Context(), "k", "", make([]byte, 16<<20+1))
	_, revisionErr := store.CompareAndSwap(t.Context(), "k", "1", nil)
	for _, err := range []error{keyErr, valueErr, revisionErr} {
		if !errors.Is(err, lock.ErrRefused) {
			t.Error(err)
		}
	}
	storetest.Create(t, store, strings.Repeat("k", 4<<10))
	if _, err := store.CompareAndSwap(t.Context(), "k", "", make([]byte, 16<<20)); err != nil {
		t.Error(err)
	}
}

func TestRedisOpenRefusesUnsupportedClients(t *testing.T) {
	ring := goredis.NewRing(&goredis.RingOptions{})
	t.Cleanup(func() { _ = ring.Close() })
	for _, client := range []goredis.UniversalClient{ring, nil, (*goredis.Client)(nil)} {
		if _, err := redis.Open(t.Context(), client, redis.Config{}); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("%T: %v", client, err)
		}
	}
}
