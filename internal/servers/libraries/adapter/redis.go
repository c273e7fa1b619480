package adapter

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/servers/local"
)

// maxRedisTimeout bounds the wait for a reply. go-redis does not interrupt a read when its context is
// canceled, and the harness allows a canceled acquire 10s.
const maxRedisTimeout = 3 * time.Second

// connectRedis returns a client that has a connection through the proxy.
func connectRedis(env lockproof.Env, defaults bool) (*redis.Client, error) {
	o, err := redis.ParseURL(cmp.Or(os.Getenv(local.RedisVariable), "redis://"+env.Address))
	if err != nil {
		return nil, err
	}
	o.Addr, o.Username, o.Password = env.Address, env.User, env.Password
	if !defaults {
		o.ReadTimeout, o.ContextTimeoutEnabled = min(env.RequestTimeout, maxRedisTimeout), true
	}
	client := redis.NewClient(o)
	if err := client.Ping(context.Background()).Err(); err != nil {
		return nil, errors.Join(err, client.Close())
	}
	return client, nil
}

// redisKey returns a key that the backend deletes after the run.
func redisKey(call *lockproof.Call) string { return call.Namespace + ":" + call.Name }
