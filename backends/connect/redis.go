//go:build !lite

package connect

import (
	"context"
	"errors"
	"sync"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/lock"
)

var redisKind = Kind{
	Name: "redis", Server: "a URL, with user and password if needed", Variable: "LOCKPROOF_REDIS_URL",
	Container: `what the names of keys begin with, before a colon; default "lockproof"`, Open: openRedis,
}

// silenceRedis turns off the client library's global logger, which would write to
// standard error without redaction. The errors that it logs are also returned.
var silenceRedis = sync.OnceFunc(func() { goredis.SetLogger(&logging.VoidLogger{}) })

func openRedis(ctx context.Context, o Options) (lock.Store, func(), error) {
	prefix := "" // the backend's default, so that programs find the same locks
	if o.Container != "" {
		prefix = o.Container + ":"
	}
	o = o.complete("LOCKPROOF_REDIS_URL")
	if o.Server == "" {
		return nil, nil, errors.New("no Redis server is named; set LOCKPROOF_REDIS_URL, or give --server")
	}
	silenceRedis()
	options, err := goredis.ParseURL(o.Server)
	if err != nil {
		return nil, nil, err
	}
	options.DialTimeout = 2 * o.PingEvery
	client := goredis.NewClient(options)
	store, err := redis.Open(ctx, client, redis.Config{Prefix: prefix})
	if err != nil {
		_ = client.Close()
		return nil, nil, err
	}
	return store, func() {
		store.Close()
		_ = client.Close()
	}, nil
}
