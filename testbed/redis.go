//go:build !lite

package testbed

import (
	"context"
	"fmt"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var redisKind = backend.Kind{
	Name: "redis", Server: "redis", Faults: serverFaults,
	Summary:  "Redis: LOCKPROOF_REDIS_URL, or the installed Redis as a child process",
	Open:     openRedis,
	Attach:   attachByName("redis", func(s subjects.Server) string { return "redis://" + s.Address }),
	Restarts: func() bool { return servers.RedisURL() == "" },
}

func openRedis(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("redis"); err != nil {
		return nil, err
	}
	server, err := servers.StartRedis(ctx)
	if err != nil {
		return nil, err
	}
	r := redisInstance{server, o}
	return singleServer{server, r.connect, r.drop}.withClock(ctx, o)
}

type redisInstance struct {
	server interface {
		Connect(via string, dialTimeout time.Duration) (*goredis.Client, error)
	}
	o backend.Options
}

func (r redisInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	client, err := r.server.Connect(via, 2*pingEvery(r.o))
	if err != nil {
		return nil, err
	}
	c, err := openStore(ctx, 2*pingEvery(r.o), func() { _ = client.Close() }, func(ctx context.Context) (*redis.Store, error) {
		return redis.Open(ctx, client, redis.Config{Prefix: r.o.Namespace + ":", Logger: noWarnings})
	})
	if err != nil {
		return nil, err
	}
	c.Baseline = func(ctx context.Context, key string) (backend.Swap, error) {
		return redisBaseline(ctx, client, baselineNamespace(r.o)+":"+key)
	}
	options := client.Options()
	c.Access.User, c.Access.Password, c.Access.TLS = options.Username, options.Password, options.TLSConfig
	return c, nil
}

// redisSwap is a minimal compare-and-swap.
var redisSwap = goredis.NewScript(`if redis.call('HGET', KEYS[1], 'revision') ~= ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'revision', ARGV[2], 'value', ARGV[3]) return 1`)

func redisBaseline(ctx context.Context, client *goredis.Client, key string) (backend.Swap, error) {
	last := 0
	created, err := client.HSetNX(ctx, key, "revision", last).Result()
	if err == nil && !created {
		err = fmt.Errorf("%s already exists", key)
	}
	return func(ctx context.Context, value []byte) error {
		swapped, err := redisSwap.Run(ctx, client, []string{key}, last, last+1, value).Bool()
		if err != nil {
			return err
		}
		if !swapped {
			return fmt.Errorf("conflicting write to %s", key)
		}
		last++
		return nil
	}, err
}

func (r redisInstance) drop(ctx context.Context) error {
	client, err := r.server.Connect("", 0)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	for _, namespace := range []string{r.o.Namespace, baselineNamespace(r.o)} {
		keys := client.Scan(ctx, 0, namespace+":*", 1000).Iterator()
		for keys.Next(ctx) {
			if err := client.Del(ctx, keys.Val()).Err(); err != nil {
				return fmt.Errorf("delete the keys of %s: %w", namespace, err)
			}
		}
		if err := keys.Err(); err != nil {
			return fmt.Errorf("scan the keys of %s: %w", namespace, err)
		}
	}
	return nil
}
