//go:build !lite

package testbed

import (
	"context"
	"errors"
	"fmt"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/servers"
)

var redisKind = backend.Kind{
	Name: "redis", Server: "redis", Faults: wired,
	Summary: "Redis: LOCKPROOF_REDIS_URL, or the one that is installed, as a child process",
	Open:    openRedis, Attach: attachRedis, Restarts: func() bool { return servers.RedisURL() == "" },
}

// attachRedis is Connect in another process.
func attachRedis(ctx context.Context, s subjects.Server, o backend.Options) (lock.Store, func(), error) {
	client := goredis.NewClient(&goredis.Options{
		Addr: s.Address, Username: s.User, Password: s.Password, TLSConfig: s.TLS, DialTimeout: 2 * pingEvery(o),
	})
	store, err := keepTrying(ctx, 2*pingEvery(o), func(ctx context.Context) (*redis.Store, error) {
		return redis.Open(ctx, client, redis.Config{Prefix: s.Namespace + ":"})
	})
	if err != nil {
		_ = client.Close()
		return nil, nil, err
	}
	return store, func() {
		store.Close()
		_ = client.Close()
	}, nil
}

type redisTarget struct {
	server *servers.Redis
	o      backend.Options
}

func openRedis(ctx context.Context, o backend.Options) (backend.Instance, error) {
	if err := o.RejectExpiry("redis"); err != nil {
		return nil, err
	}
	server, err := servers.StartRedis(ctx)
	if err != nil {
		return nil, err
	}
	return &redisTarget{server, o}, nil
}

func (r *redisTarget) Describe() string { return r.server.Describe() }

func (r *redisTarget) Address(int) string { return r.server.Address() }

func (r *redisTarget) Connect(ctx context.Context, _ int, via string) (*backend.Connection, error) {
	client, err := r.server.Connect(via, 2*pingEvery(r.o))
	if err != nil {
		return nil, err
	}
	hangUp := func() { _ = client.Close() }
	store, err := keepTrying(ctx, 2*pingEvery(r.o), func(ctx context.Context) (*redis.Store, error) {
		return redis.Open(ctx, client, redis.Config{Prefix: r.o.Namespace + ":"})
	})
	if err != nil {
		hangUp()
		return nil, err
	}
	floor := func(ctx context.Context, key string) (backend.Swap, error) {
		return redisFloor(ctx, client, floorContainer(r.o)+":"+key)
	}
	login := client.Options()
	c := &backend.Connection{Store: store, Baseline: floor, Close: func() {
		store.Close()
		hangUp()
	}}
	c.Access.User, c.Access.Password, c.Access.TLS = login.Username, login.Password, login.TLSConfig
	return c, nil
}

// redisSwap is the shortest compare-and-swap there is.
var redisSwap = goredis.NewScript(`if redis.call('HGET', KEYS[1], 'revision') ~= ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'revision', ARGV[2], 'value', ARGV[3]) return 1`)

func redisFloor(ctx context.Context, client *goredis.Client, key string) (backend.Swap, error) {
	last := 0
	made, err := client.HSetNX(ctx, key, "revision", last).Result()
	if err == nil && !made {
		err = fmt.Errorf("%s is there already", key)
	}
	return func(ctx context.Context, value []byte) error {
		done, err := redisSwap.Run(ctx, client, []string{key}, last, last+1, value).Bool()
		if err != nil {
			return err
		}
		if !done {
			return fmt.Errorf("somebody else wrote %s", key)
		}
		last++
		return nil
	}, err
}

// Faults: only a server that was started here may be stopped.
func (r *redisTarget) Faults() backend.Faults { return installedFaults(r.server.Local()) }

func (r *redisTarget) Close() error {
	var err error
	if r.server.Local() == nil {
		err = cleanup(r.remove)
	}
	return errors.Join(err, r.server.Stop())
}

// remove leaves a user's server as it was found.
func (r *redisTarget) remove(ctx context.Context) error {
	client, err := r.server.Connect("", 0)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	for _, container := range []string{r.o.Namespace, floorContainer(r.o)} {
		keys := client.Scan(ctx, 0, container+":*", 1000).Iterator()
		for keys.Next(ctx) {
			if err := client.Del(ctx, keys.Val()).Err(); err != nil {
				return fmt.Errorf("remove the keys of %s: %w", container, err)
			}
		}
		if err := keys.Err(); err != nil {
			return fmt.Errorf("look for the keys of %s: %w", container, err)
		}
	}
	return nil
}
