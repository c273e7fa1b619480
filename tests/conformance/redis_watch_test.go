//go:build sdk

package conformance_test

import (
	"errors"
	"strconv"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// redisSubscribers returns the number of subscribers to the changes under a prefix.
func redisSubscribers(t *testing.T, client *goredis.Client, prefix string) (n int64) {
	t.Helper()
	channel := prefix + "changes:0"
	found, err := client.PubSubNumSub(t.Context(), channel).Result()
	if err != nil {
		t.Fatal(err)
	}
	return found[channel]
}

func TestRedisWaitsShareOneSubscription(t *testing.T) {
	store, client, prefix := freshRedis(t)
	var waits []<-chan error
	for i := range 20 {
		waits = append(waits, storetest.StartWait(t.Context(), store, "k"+strconv.Itoa(i%5), ""))
	}
	storetest.Eventually(t, "a subscriber", func() bool { return redisSubscribers(t, client, prefix) > 0 })
	if n := redisSubscribers(t, client, prefix); n != 1 {
		t.Errorf("%d connections for 20 waits", n)
	}
	for i := range 5 {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if err := storetest.Await(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	storetest.CloseEndsWaits(t, store, storetest.StartWait(t.Context(), store, "other", ""))
	storetest.Eventually(t, "no subscriber", func() bool { return redisSubscribers(t, client, prefix) == 0 })
}

func TestRedisWaitSeesLargeRecord(t *testing.T) {
	store, _, _ := freshRedis(t)
	storetest.LargeRecordWakes(t, store)
}

// The client would silently resubscribe after a broken connection and miss
// messages.
func TestRedisWaitFailsOnResetOrPartition(t *testing.T) {
	direct, client, prefix := freshRedis(t)
	proxy := storetest.Proxy(t, shared(t, "redis").Address())
	store := openRedis(t, connectRedis(t, proxy.Addr()), redis.Config{Prefix: prefix})
	revision := storetest.Create(t, direct, "k")
	for name, fault := range map[string]func(){
		"broken": proxy.ResetAll,
		"silent": func() { proxy.Partition(live.Requests, live.Replies) },
	} {
		var err error
		done := storetest.StartWait(t.Context(), store, "k", revision)
		storetest.Eventually(t, "a subscriber", func() bool { return redisSubscribers(t, client, prefix) > 0 })
		fault()
		if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
			t.Errorf("a wait on a %s connection: %v", name, err)
		}
		if revision, err = direct.CompareAndSwap(t.Context(), "k", revision, nil); err != nil {
			t.Fatal(err)
		}
		proxy.Heal(live.Requests, live.Replies)
		storetest.Eventually(t, "a wait that works again", func() bool {
			record, err := store.Wait(t.Context(), "k", "")
			return err == nil && record.Revision == revision
		})
	}
}

// The permission to publish is independent of key permissions.
func TestRedisForgedMessageIsIgnored(t *testing.T) {
	store, client, prefix := freshRedis(t)
	revision := storetest.Create(t, store, "k")
	for _, notice := range storetest.ForgedNotices("k", revision) {
		storetest.IgnoresForgery(t, store, "k", revision, func() {
			storetest.Eventually(t, "a subscriber", func() bool { return client.Publish(t.Context(), prefix+"changes:0", notice).Val() > 0 })
		})
	}
}
