package adapter

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

// redsyncLock is a locked Mutex.
type redsyncLock struct {
	mutex *redsync.Mutex
	until atomic.Pointer[time.Time] // Mutex.Until, which must not be called during Extend
	stop  func()
}

// redsyncOptions returns the options of the Mutex for a call. A fixed retry delay keeps waiters that
// began together in step, so only one of them gets the lock in each delay. The default is random.
func redsyncOptions(call *lockproof.Call, defaults bool) []redsync.Option {
	if defaults {
		return []redsync.Option{redsync.WithExpiry(call.TTL)}
	}
	return []redsync.Option{redsync.WithExpiry(call.TTL), redsync.WithRetryDelay(call.PollEvery)}
}

func redsyncAdapter(defaults bool) lockproof.Adapter[*redsyncLock] {
	var client *redis.Client
	var locks *redsync.Redsync
	acquire := func(lock func(*redsync.Mutex, context.Context) error) func(context.Context, *lockproof.Call) (*redsyncLock, error) {
		return func(ctx context.Context, call *lockproof.Call) (*redsyncLock, error) {
			l := &redsyncLock{mutex: locks.NewMutex(redisKey(call), redsyncOptions(call, defaults)...)}
			if err := lock(l.mutex, ctx); redsyncTaken(err) {
				return nil, lockproof.ErrHeld // also after Lock's 32 tries
			} else if err != nil {
				return nil, err
			}
			l.until.Store(new(l.mutex.Until()))
			l.stop = renewEvery(call, l.extend)
			return l, nil
		}
	}
	return lockproof.Adapter[*redsyncLock]{
		Name: "redsync", Lease: "renewed", LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			client, err = connectRedis(env, defaults)
			if err == nil {
				locks = redsync.New(goredis.NewPool(client))
			}
			return err
		},
		Disconnect: func() { _ = client.Close() },
		TryAcquire: acquire((*redsync.Mutex).TryLockContext),
		Acquire:    acquire((*redsync.Mutex).LockContext),
		Remaining:  func(l *redsyncLock) time.Duration { return time.Until(*l.until.Load()) },
		Release: func(ctx context.Context, l *redsyncLock) error {
			l.stop()
			_, err := l.mutex.UnlockContext(ctx)
			if redsyncTaken(err) || errors.Is(err, redsync.ErrLockAlreadyExpired) {
				return lockproof.ErrLost
			}
			return err
		},
	}
}

func (l *redsyncLock) extend(ctx context.Context) error {
	_, err := l.mutex.ExtendContext(ctx)
	if redsyncTaken(err) || errors.Is(err, redsync.ErrExtendFailed) {
		return lockproof.ErrLost
	}
	l.until.Store(new(l.mutex.Until()))
	return err
}

// redsyncTaken reports whether err says that the key does not have this Mutex's value.
func redsyncTaken(err error) bool { return errors.As(err, new(*redsync.ErrTaken)) }
