package servers

import (
	"context"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/testbed/local"
)

// Redis is a Redis server.
type Redis struct {
	Server
	url string
}

// StartRedis returns the server at LOCKPROOF_REDIS_URL, or calls local.StartRedis.
func StartRedis(ctx context.Context, options ...string) (r *Redis, err error) {
	r = &Redis{url: os.Getenv(local.RedisVariable)}
	if r.url != "" {
		return r, r.identify(ctx, local.RedisVariable, r.ask)
	}
	r.Server, err = asChild(func(ctx context.Context) (*local.Process, error) { return local.StartRedis(ctx, options...) })(ctx)
	r.url = "redis://" + r.address
	return r, err
}

func (r *Redis) ask(ctx context.Context) (address, description string, err error) {
	client, err := r.Connect("", 0)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = client.Close() }()
	info, err := client.Info(ctx).Result()
	return client.Options().Addr, local.DescribeRedis(info) + ",", err
}

// URL returns the server's URL.
func (r *Redis) URL() string { return r.url }

// Connect returns a new client, which the caller must close. via and dialTimeout are as in
// [connect.Endpoint].
func (r *Redis) Connect(via string, dialTimeout time.Duration) (*redis.Client, error) {
	return connect.Redis(connect.Endpoint{Server: r.url, Via: via, DialTimeout: dialTimeout})
}
