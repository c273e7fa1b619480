package sdk

import (
	"context"
	"fmt"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/internal/setup"
	"github.com/lockproof/lockproof/testbed/servers"
)

func completeRedis(k *backend.Kind) {
	k.Attach = attachByName("redis", func(s subjects.Server) string { return "redis://" + s.Address })
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		server, err := servers.StartRedis(ctx)
		if err != nil {
			return nil, err
		}
		r := redisInstance{server.URL(), o}
		return namespace{connect: r.connect, drop: r.drop}.on(ctx, &server.Server, o)
	}
}

func completeRedisReplica(k *backend.Kind) {
	k.Attach = attachTo("redis", func(_ string, s subjects.Server) string { return "redis://" + s.Address })
	open := k.Open
	k.Open = func(ctx context.Context, o backend.Options) (backend.Instance, error) {
		instance, err := open(ctx, o)
		if pair, ok := instance.(*backend.Servers); ok {
			pair.Dial = redisInstance{"redis://" + pair.Address(0), o}.connect
		}
		return instance, err
	}
}

type redisInstance struct {
	url string
	o   backend.Options
}

func (r redisInstance) connect(ctx context.Context, via string) (*backend.Connection, error) {
	client, err := connect.Redis(connect.Endpoint{Server: r.url, Via: via, DialTimeout: 2 * setup.PingEvery(r.o)})
	if err != nil {
		return nil, err
	}
	c, err := openStore(ctx, 2*setup.PingEvery(r.o), func() { _ = client.Close() }, func(ctx context.Context) (*redis.Store, error) {
		return redis.Open(ctx, client, redis.Config{Prefix: r.o.Namespace + ":", Logger: setup.NoWarnings})
	})
	if err != nil {
		return nil, err
	}
	c.Baseline = func(ctx context.Context, key string) (backend.Swap, error) {
		return redisBaseline(ctx, client, setup.BaselineNamespace(r.o)+":"+key)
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
	client, err := connect.Redis(connect.Endpoint{Server: r.url})
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	for _, namespace := range []string{r.o.Namespace, setup.BaselineNamespace(r.o)} {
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
