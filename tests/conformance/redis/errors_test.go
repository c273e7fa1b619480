package redis_test

import (
	"errors"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// calls is how often the server has run scripts.
func calls(t *testing.T, client *goredis.Client) string {
	t.Helper()
	text, err := client.Info(t.Context(), "commandstats").Result()
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(text, "cmdstat_evalsha:calls=")
	n, _, _ := strings.Cut(rest, ",")
	return n
}

// The client would send a command again whose reply was lost; a write would then meet
// its own success.
func TestALostReplyIsIndefiniteAndTheWriteSentOnce(t *testing.T) {
	srv := start(t)
	beside, err := srv.Connect("", 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = beside.Close() })
	proxy := storetest.Proxy(t, srv.Address())
	client := goredis.NewClient(&goredis.Options{Addr: proxy.Addr(), MaxRetries: 3, ContextTimeoutEnabled: true})
	t.Cleanup(func() { _ = client.Close() })
	store := open(t, client, redis.Config{})
	revision := storetest.Create(t, store, "k")
	if revision, err = store.CompareAndSwap(t.Context(), "k", revision, nil); err != nil {
		t.Fatal(err)
	}
	if err := beside.ConfigResetStat(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	done := proxy.TruncateReplyAfter(0)
	_, err = store.CompareAndSwap(t.Context(), "k", revision, []byte("sent"))
	<-done
	if err == nil || lock.Definite(err) {
		t.Errorf("a write whose reply was lost: %v", err)
	}
	if n := calls(t, beside); n != "1" {
		t.Errorf("it was sent %s times", n)
	}
	if record, err := store.Get(t.Context(), "k"); err != nil || string(record.Value) != "sent" {
		t.Errorf("it was not applied: %q, %v", record.Value, err)
	}
}

// Its answers may be from the past.
func TestAReplicaIsNotRead(t *testing.T) {
	srv := start(t)
	client, err := srv.Connect("", 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	store := open(t, client, redis.Config{})
	revision := storetest.Create(t, store, "k")
	if err := client.ReplicaOf(t.Context(), "127.0.0.1", "1").Err(); err != nil { // nobody is there
		t.Fatal(err)
	}
	if value, err := client.HGet(t.Context(), "lockproof:k", "value").Result(); err != nil || value != "v" {
		t.Errorf("it answers others with %q, %v", value, err)
	}
	_, getErr := store.Get(t.Context(), "k")
	_, writeErr := store.CompareAndSwap(t.Context(), "k", revision, nil)
	for _, err := range []error{getErr, writeErr} {
		if !errors.Is(err, lock.ErrUnavailable) {
			t.Error(err)
		}
	}
}

func TestErrorsOfTheServerAreClassified(t *testing.T) {
	srv := start(t)
	client, err := srv.Connect("", 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	store := open(t, client, redis.Config{})
	revision := storetest.Create(t, store, "k")
	for setting, name := range map[string]string{"maxmemory": "it is full", "min-replicas-to-write": "too few replicas"} {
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
	if err := client.Do(t.Context(), "acl", "setuser", "reader", "on", "nopass", "~*", "+@read", "+info").Err(); err != nil {
		t.Fatal(err)
	}
	reader := goredis.NewClient(&goredis.Options{Addr: srv.Address(), Username: "reader", Password: "x"})
	t.Cleanup(func() { _ = reader.Close() })
	if _, err := open(t, reader, redis.Config{}).CompareAndSwap(t.Context(), "k", "", nil); !errors.Is(err, lock.ErrRefused) {
		t.Errorf("no permission: %v", err)
	}
}

func TestNobodyThereIsDefinite(t *testing.T) {
	_, _, prefix := fresh(t)
	proxy := storetest.Proxy(t, shared.Address())
	store := open(t, connect(t, proxy.Addr()), redis.Config{Prefix: prefix})
	proxy.RefuseDials()
	proxy.ResetAll()
	storetest.Eventually(t, "a refused connection", func() bool {
		_, err := store.CompareAndSwap(t.Context(), "k", "", nil)
		if err == nil {
			t.Fatal("it was written")
		}
		return errors.Is(err, lock.ErrUnavailable)
	})
}
