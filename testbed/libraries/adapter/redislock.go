package adapter

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

// obtainTimeout outlasts any run. Without a deadline, Obtain gives up after one ttl.
const obtainTimeout = 24 * time.Hour

// redislockLock is an obtained Lock.
type redislockLock struct {
	lock *redislock.Lock
	stop func()
}

// timedRetry is a RetryStrategy that records when the next attempt begins at the earliest. The library
// does not track the expiry of a lock, so the adapter counts it from then.
type timedRetry struct {
	redislock.RetryStrategy
	attempt time.Time
}

func (r *timedRetry) NextBackoff() time.Duration {
	backoff := r.RetryStrategy.NextBackoff()
	r.attempt = time.Now().Add(backoff)
	return backoff
}

func redislockAdapter() lockproof.Adapter[redislockLock] {
	var client *redis.Client
	var locks *redislock.Client
	obtain := func(ctx context.Context, call *lockproof.Call, strategy redislock.RetryStrategy) (redislockLock, error) {
		ctx, cancel := context.WithTimeout(ctx, obtainTimeout)
		defer cancel()
		retry := &timedRetry{strategy, time.Now()}
		lock, err := locks.Obtain(ctx, redisKey(call), call.TTL, &redislock.Options{RetryStrategy: retry})
		if err != nil {
			return redislockLock{}, translate(err, redislock.ErrNotObtained, lockproof.ErrHeld)
		}
		call.ValidSince(retry.attempt, call.TTL)
		return redislockLock{lock, renewEvery(call, func(ctx context.Context) error {
			sent := time.Now()
			err := lock.Refresh(ctx, call.TTL, nil)
			if err == nil {
				call.ValidSince(sent, call.TTL)
			}
			return translate(err, redislock.ErrNotObtained, lockproof.ErrLost)
		})}, nil
	}
	return lockproof.Adapter[redislockLock]{
		Name: "redislock", Lease: "renewed", LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			client, err = connectRedis(env)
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
