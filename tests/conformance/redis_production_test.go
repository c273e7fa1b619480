//go:build sdk

package conformance_test

import (
	"errors"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// connectRedisWith returns a client whose options were changed by edit.
func connectRedisWith(t *testing.T, srv *container.Server, edit func(*goredis.Options)) *goredis.Client {
	t.Helper()
	options, err := goredis.ParseURL(srv.URL())
	storetest.Must(t, err)
	options.ContextTimeoutEnabled = true
	edit(options)
	client := goredis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// The user has only the documented permissions.
func TestRedisOpenWithMinimalPermissions(t *testing.T) {
	srv := startRedis(t)
	const rules = "on >secret ~lockproof:* &lockproof:* +eval +evalsha +hget +hmget +hset +exists +persist +del +hdel +hgetall +publish +subscribe +ping +info +config|get +scan +hscan"
	storetest.Must(t, connectToRedis(t, srv, "").ACLSetUser(t.Context(), "locks", strings.Fields(rules)...).Err())
	client := connectRedisWith(t, srv, func(o *goredis.Options) { o.Username, o.Password = "locks", "secret" })
	storetest.Contract(t, openRedis(t, client, redis.Config{}), nil)
}

func TestRedisLockWithPermissionForOneKey(t *testing.T) {
	srv := startRedis(t)
	const rules = "on >secret ~lockproof:report &lockproof:* +@all"
	storetest.Must(t, connectToRedis(t, srv, "").ACLSetUser(t.Context(), "report", strings.Fields(rules)...).Err())
	client := connectRedisWith(t, srv, func(o *goredis.Options) { o.Username, o.Password = "report", "secret" })
	storetest.WorksWithOneKey(t, openRedis(t, client, redis.Config{}), "report")
}

func TestRedisLockSurvivesMaintenance(t *testing.T) {
	srv := startRedis(t, "--maxmemory-policy", "volatile-lru")
	admin := connectToRedis(t, srv, "")
	a, b := openRedis(t, connectToRedis(t, srv, ""), redis.Config{}), openRedis(t, connectToRedis(t, srv, ""), redis.Config{})
	survives := func(name string, event func(t *testing.T)) {
		t.Run(name, func(t *testing.T) { storetest.Survives(t, a, b, func() { event(t) }) })
	}
	survives("scripts flushed and clients killed", func(t *testing.T) {
		storetest.Must(t, admin.ScriptFlush(t.Context()).Err())
		storetest.Must(t, admin.ClientKillByFilter(t.Context(), "TYPE", "pubsub").Err())
		storetest.Must(t, admin.ClientKillByFilter(t.Context(), "TYPE", "normal").Err())
	})
	survives("out of memory", func(t *testing.T) {
		storetest.Must(t, admin.ConfigSet(t.Context(), "maxmemory", "1").Err())
		if _, err := a.CompareAndSwap(t.Context(), "k", "", nil); !errors.Is(err, lock.ErrUnavailable) {
			t.Error("a write to a full server:", err)
		}
		storetest.Must(t, admin.ConfigSet(t.Context(), "maxmemory", "0").Err())
	})
	survives("crash", func(t *testing.T) {
		srv.Local().Kill()
		storetest.Must(t, srv.Local().Start(t.Context()))
	})
}

// This is the danger that AllowUnsafe accepts. The first holder finds out when it renews.
func TestRedisDataLossRepeatsToken(t *testing.T) {
	srv := startRedis(t, "--appendonly", "no")
	admin := connectToRedis(t, srv, "")
	for name, lose := range map[string]func() error{
		"FLUSHALL": func() error { return admin.FlushAll(t.Context()).Err() },
		"restart":  func() error { return errors.Join(srv.Local().Shutdown(), srv.Local().Start(t.Context())) },
	} {
		acquire := func(owner string) *lock.Lease {
			store := openRedis(t, connectToRedis(t, srv, ""), redis.Config{AllowUnsafe: true})
			lease, err := storetest.Client(t, store, owner, lock.Config{TTL: 10 * storetest.Timeout}).Acquire(t.Context(), name)
			storetest.Must(t, err)
			return lease
		}
		first := acquire("first")
		storetest.Must(t, lose())
		if second := acquire("second"); second.Token() != first.Token() {
			t.Errorf("%s: token %d after %d", name, second.Token(), first.Token())
		}
		storetest.Eventually(t, "a lost lease", func() bool { return errors.Is(first.Renew(t.Context()), lock.ErrLost) })
	}
}
