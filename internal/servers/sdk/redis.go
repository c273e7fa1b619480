package sdk

import (
	"context"
	"fmt"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/setup"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

func dialRedis(_ context.Context, s *container.Server, via string, o backend.Options) (*client, error) {
	c, err := connect.Redis(s.Endpoint(via, dialTimeout(o)))
	if err != nil {
		return nil, err
	}
	return &client{
		access: subject.Credentials{User: c.Options().Username, Password: c.Options().Password, TLS: c.Options().TLSConfig},
		drop:   func(ctx context.Context) error { return dropRedis(ctx, c, o) },
		open: func(ctx context.Context) (lock.Store, error) {
			return redis.Open(ctx, c, redis.Config{Prefix: o.Namespace + ":", AllowUnsafe: true, Logger: setup.NoWarnings})
		},
		baseline: func(ctx context.Context, key string) (backend.Swap, error) {
			return redisBaseline(ctx, c, setup.BaselineNamespace(o)+":"+key)
		},
		close: func() { _ = c.Close() },
	}, nil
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

func dropRedis(ctx context.Context, client *goredis.Client, o backend.Options) error {
	for _, namespace := range []string{o.Namespace, setup.BaselineNamespace(o)} {
		keys := client.Scan(ctx, 0, namespace+":*", 1000).Iterator()
		for key := range keys.Vals(ctx) {
			if err := client.Del(ctx, key).Err(); err != nil {
				return fmt.Errorf("delete the keys of %s: %w", namespace, err)
			}
		}
		if err := keys.Err(); err != nil {
			return fmt.Errorf("scan the keys of %s: %w", namespace, err)
		}
	}
	return nil
}
