// Command redislocks wraps two unmodified Redis lock libraries. Each client is a process, on a real server:
//
//	cd examples/redislocks
//	GOWORK=off go build -o redislocks .
//	locksim run --backend redis --subject 'exec:./redislocks redsync'
//	locksim run --backend redis --subject 'exec:./redislocks redislock'
//
// Neither library renews automatically, so a holder stops when its one lease expires.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/guest"
)

func main() {
	try := map[string]library{"redsync": withRedsync, "redislock": withRedislock}[os.Args[len(os.Args)-1]]
	if try == nil {
		log.Fatal("usage: redislocks redsync|redislock")
	}
	guest.Main(func(env guest.Env) (guest.Locker, error) {
		client := redis.NewClient(&redis.Options{Addr: env.Server.Address, Username: env.Server.User, Password: env.Server.Password, ContextTimeoutEnabled: true})
		return locker{env, client, try}, nil
	})
}

// library tries once to acquire a lock, and returns its expiry.
type library func(ctx context.Context, client *redis.Client, key string, ttl time.Duration) (until time.Time, unlock func(context.Context) error, err error)

func withRedsync(ctx context.Context, client *redis.Client, key string, ttl time.Duration) (time.Time, func(context.Context) error, error) {
	m := redsync.New(goredis.NewPool(client)).NewMutex(key, redsync.WithExpiry(ttl))
	err := m.TryLockContext(ctx)
	if errors.As(err, new(*redsync.ErrTaken)) {
		err = &lock.HeldError{Name: key}
	}
	return m.Until(), func(ctx context.Context) error {
		_, err := m.UnlockContext(ctx)
		return err
	}, err
}

// withRedislock tracks the expiry itself, since the library does not. It must count from
// before the call, because the response may be delayed. The 1% margin allows for Redis's clock
// and its rounding to milliseconds.
func withRedislock(ctx context.Context, client *redis.Client, key string, ttl time.Duration) (time.Time, func(context.Context) error, error) {
	until := time.Now().Add(ttl - ttl/100)
	held, err := redislock.Obtain(ctx, client, key, ttl, nil)
	if errors.Is(err, redislock.ErrNotObtained) {
		err = &lock.HeldError{Name: key}
	}
	return until, held.Release, err
}

type locker struct {
	env    guest.Env
	client *redis.Client
	try    library
}

func (l locker) Acquire(ctx context.Context, name string, o guest.Options) (guest.Lease, error) {
	for {
		until, unlock, err := l.try(ctx, l.client, l.env.Server.Namespace+":"+name, l.env.Settings.TTL)
		if err == nil {
			return &lease{l.env.Runtime.Now() + time.Until(until), unlock}, nil
		}
		if o.Try {
			return nil, err
		}
		if err := l.env.Runtime.Sleep(ctx, l.env.Settings.PollEvery); err != nil {
			return nil, err
		}
	}
}

// lease has no fencing token, and does not detect loss.
type lease struct {
	until  time.Duration
	unlock func(context.Context) error
}

func (l *lease) Token() uint64                     { return 0 }
func (l *lease) ValidUntil() (time.Duration, bool) { return l.until, true }
func (l *lease) Lost() context.Context             { return context.Background() }
func (l *lease) Release(ctx context.Context) error { return l.unlock(ctx) }
