package connect

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/lockproof/lockproof/backends/redis"
	"github.com/lockproof/lockproof/lock"
)

// RedisVariable is the environment variable that holds the URL of a Redis server.
const RedisVariable = "LOCKPROOF_REDIS_URL"

// redisPoolSize is more dials than fail in an outage. After as many failures as its size, the
// SDK's pool dials only once a second. It opens connections only when they are needed.
const redisPoolSize = 1000

var redisBackend = Backend{
	Name: "redis", Server: "a URL, with user and password if needed", Variable: RedisVariable,
	Namespace: `a key prefix, followed by a colon; default "lockproof"`, Open: openRedis,
}

func openRedis(ctx context.Context, o Options) (lock.Store, func(), error) {
	e := o.endpoint(RedisVariable)
	if e.Server == "" {
		return nil, nil, errNoServer("Redis", RedisVariable)
	}
	config := redis.Config{AllowUnsafe: o.AllowUnsafe, Logger: o.Logger} // the default prefix is the backend's, so that library users see the same locks
	if o.Namespace != "" {
		config.Prefix = o.Namespace + ":"
	}
	client, err := Redis(e)
	if err != nil {
		return nil, nil, err
	}
	store, err := redis.Open(ctx, client, config)
	return withClient(func() { _ = client.Close() }, store, err)
}

// silenceRedis turns off the SDK's global logger, which would write to stderr without
// redaction. The errors that it logs are also returned.
var silenceRedis = sync.OnceFunc(func() { goredis.SetLogger(&logging.VoidLogger{}) })

// Redis returns a client that honors context deadlines. The caller must close it. With
// e.Via, the certificate is still verified against the server's name. The first call
// turns off the SDK's global logger.
func Redis(e Endpoint) (*goredis.Client, error) {
	silenceRedis()
	options, err := goredis.ParseURL(e.Server)
	if err != nil {
		return nil, fmt.Errorf("the server is not a URL such as redis://HOST:PORT: %w", err)
	}
	if e.Via != "" {
		options.Addr = e.Via
	}
	options.DialTimeout, options.ContextTimeoutEnabled = e.connectTimeout(), true
	if e.TTL > 0 {
		options.ReadTimeout = cmp.Or(options.ReadTimeout, e.TTL) // each request has an earlier deadline
	}
	options.PoolSize = cmp.Or(options.PoolSize, redisPoolSize)
	return goredis.NewClient(options), nil
}
