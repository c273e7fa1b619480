//go:build sdk

package conformance_test

import (
	"errors"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// evalshaCalls returns the server's count of EVALSHA commands.
func evalshaCalls(t *testing.T, client *goredis.Client) string {
	t.Helper()
	text, err := client.Info(t.Context(), "commandstats").Result()
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(text, "cmdstat_evalsha:calls=")
	n, _, _ := strings.Cut(rest, ",")
	return n
}

// By default the client retries a command whose reply was lost, and the write would
// conflict with itself.
func TestRedisLostReplyIsIndefiniteAndNotRetried(t *testing.T) {
	srv := startRedis(t)
	direct := connectToRedis(t, srv, "")
	proxy := storetest.Proxy(t, srv.Address())
	client := goredis.NewClient(&goredis.Options{Addr: proxy.Addr(), MaxRetries: 3, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = client.Close() })
	store := openRedis(t, client, redis.Config{})
	revision := storetest.Create(t, store, "k")
	revision, err := store.CompareAndSwap(t.Context(), "k", revision, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := direct.ConfigResetStat(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	done := proxy.TruncateReplyAfter(0)
	_, err = store.CompareAndSwap(t.Context(), "k", revision, []byte("sent"))
	<-done
	if err == nil || lock.Definite(err) {
		t.Errorf("a write whose reply was lost: %v", err)
	}
	if n := evalshaCalls(t, direct); n != "1" {
		t.Errorf("it was sent %s times", n)
	}
	if record, err := store.Get(t.Context(), "k"); err != nil || string(record.Value) != "sent" {
		t.Errorf("it was not applied: %q, %v", record.Value, err)
	}
}

// A replica's reads may be stale.
func TestRedisReplicaIsUnavailable(t *testing.T) {
	srv := startRedis(t)
	client := connectToRedis(t, srv, "")
	store := openRedis(t, client, redis.Config{})
	revision := storetest.Create(t, store, "k")
	if err := client.ReplicaOf(t.Context(), "127.0.0.1", "1").Err(); err != nil { // a master that does not exist
		t.Fatal(err)
	}
	if value, err := client.HGet(t.Context(), "lockproof:k", "value").Result(); err != nil || value != "v" {
		t.Errorf("a plain read of the replica returned %q, %v", value, err)
	}
	_, getErr := store.Get(t.Context(), "k")
	_, scanErr := store.Scan(t.Context(), "dir/")
	_, writeErr := store.CompareAndSwap(t.Context(), "k", revision, nil)
	for _, err := range []error{getErr, scanErr, writeErr} {
		if !errors.Is(err, lock.ErrUnavailable) {
			t.Error(err)
		}
	}
}

func TestRedisServerErrorsAreClassified(t *testing.T) {
	srv := startRedis(t)
	client := connectToRedis(t, srv, "")
	store := openRedis(t, client, redis.Config{})
	revision := storetest.Create(t, store, "k")
	for setting, name := range map[string]string{"maxmemory": "out of memory", "min-replicas-to-write": "too few replicas"} {
		if err := client.ConfigSet(t.Context(), setting, "1").Err(); err != nil {
			t.Fatal(err)
		}
		if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte("v")); !errors.Is(err, lock.ErrUnavailable) {
			t.Errorf("%s: %v", name, err)
		}
		if err := client.ConfigSet(t.Context(), setting, "0").Err(); err != nil {
			t.Fatal(err)
		}
	}
	if err := client.Do(t.Context(), "acl", "setuser", "reader", "on", "nopass", "~*", "+@read", "+info", "+config|get").Err(); err != nil {
		t.Fatal(err)
	}
	reader := goredis.NewClient(&goredis.Options{Addr: srv.Address(), Username: "reader", Password: "x"})
	t.Cleanup(func() { _ = reader.Close() })
	if _, err := openRedis(t, reader, redis.Config{}).CompareAndSwap(t.Context(), "k", "", nil); !errors.Is(err, lock.ErrRefused) {
		t.Errorf("no permission: %v", err)
	}
}

func TestRedisDialErrorIsDefinite(t *testing.T) {
	_, _, prefix := freshRedis(t)
	proxy := storetest.Proxy(t, shared(t, "redis").Address())
	store := openRedis(t, connectRedis(t, proxy.Addr()), redis.Config{Prefix: prefix})
	storetest.DialErrorIsDefinite(t, store, proxy)
}
