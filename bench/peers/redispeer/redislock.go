package redispeer

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// redislockClient adapts redislock, which has no default TTL, no default retry and no
// automatic renewal. The adapter calls Refresh every TTL/3.
type redislockClient struct {
	client *redis.Client
	dialer *adapter.Dialer
	locks  *redislock.Client
	lease  subjects.Settings
}

func newRedislock(s *redis.Options, l subjects.Settings) *redislockClient {
	dialer := &adapter.Dialer{}
	client := newClient(s, dialer)
	return &redislockClient{client: client, dialer: dialer, locks: redislock.New(client), lease: l}
}

func (c *redislockClient) Crash() { c.dialer.Cut() }

func (c *redislockClient) Close() { _ = c.client.Close() }

// Acquire calls Obtain in a loop: without a deadline in ctx, Obtain gives up after one
// TTL.
func (c *redislockClient) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	options := &redislock.Options{RetryStrategy: redislock.LinearBackoff(c.lease.PollEvery)}
	if o.Try {
		options.RetryStrategy = redislock.NoRetry()
	}
	for {
		held, err := c.locks.Obtain(ctx, "redislock:"+name, c.lease.TTL, options)
		switch {
		case err == nil:
			return c.startRenewal(held, o), nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case o.Try && errors.Is(err, redislock.ErrNotObtained):
			return nil, &lock.HeldError{Name: name}
		case !errors.Is(err, redislock.ErrNotObtained) && !errors.Is(err, context.DeadlineExceeded):
			return nil, err
		}
	}
}

func (c *redislockClient) startRenewal(held *redislock.Lock, o subjects.Options) *redislockLease {
	every := c.lease.RenewEvery
	if o.NoRenewal {
		every = 0
	}
	return &redislockLease{held: held, renewer: adapter.StartRenewer(c.lease.TTL, every, func(ctx context.Context) (bool, error) {
		err := held.Refresh(ctx, c.lease.TTL, nil)
		return errors.Is(err, redislock.ErrNotObtained), err
	})}
}

type redislockLease struct {
	held    *redislock.Lock
	renewer *adapter.Renewer
}

// Token returns 0: redislock's token is random, not a fencing token.
func (l *redislockLease) Token() uint64 { return 0 }

// ValidUntil reports no deadline: the library has none without asking Redis.
func (l *redislockLease) ValidUntil() (time.Duration, bool) { return 0, false }

func (l *redislockLease) Lost() context.Context { return l.renewer.Lost() }

func (l *redislockLease) Release(ctx context.Context) error {
	l.renewer.Stop()
	err := l.held.Release(ctx)
	if errors.Is(err, redislock.ErrLockNotHeld) {
		return lock.ErrLost
	}
	return err
}
