package adapter

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/servers/libraries"
)

// obtainTimeout outlasts any run. Without a deadline, Obtain gives up after one ttl.
const obtainTimeout = 24 * time.Hour

// redislockLock is an obtained Lock.
type redislockLock struct {
	lock *redislock.Lock
	stop func()
}

func redislockAdapter(defaults bool) lockproof.Adapter[redislockLock] {
	var client *redis.Client
	var locks *redislock.Client
	obtain := func(ctx context.Context, call *lockproof.Call, strategy redislock.RetryStrategy) (redislockLock, error) {
		ctx, cancel := context.WithTimeout(ctx, obtainTimeout)
		defer cancel()
		lock, err := locks.Obtain(ctx, redisKey(call), call.TTL, &redislock.Options{RetryStrategy: strategy})
		if err != nil {
			return redislockLock{}, translate(err, redislock.ErrNotObtained, lockproof.ErrHeld)
		}
		return redislockLock{lock, renewEvery(call, func(ctx context.Context) error {
			return translate(lock.Refresh(ctx, call.TTL, nil), redislock.ErrNotObtained, lockproof.ErrLost)
		})}, nil
	}
	return lockproof.Adapter[redislockLock]{
		Name: "redislock", Lease: "renewed", LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			client, err = connectRedis(env, defaults)
			if err == nil {
				locks = redislock.New(client)
			}
			return err
		},
		Disconnect: func() { _ = client.Close() },
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (redislockLock, error) {
			return obtain(ctx, call, redislock.NoRetry())
		},
		Acquire: func(ctx context.Context, call *lockproof.Call) (redislockLock, error) {
			if defaults {
				return obtain(ctx, call, redislock.LinearBackoff(libraries.RedislockBackoff))
			}
			return obtain(ctx, call, redislock.LinearBackoff(call.PollEvery))
		},
		Release: func(ctx context.Context, l redislockLock) error {
			l.stop()
			return translate(l.lock.Release(ctx), redislock.ErrLockNotHeld, lockproof.ErrLost)
		},
	}
}

// translate returns to if err is from, and otherwise err.
func translate(err, from, to error) error {
	if errors.Is(err, from) {
		return to
	}
	return err
}
