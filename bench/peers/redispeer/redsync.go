package redispeer

import (
	"context"
	"errors"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// redsync's defaults: a TTL of 8s, and 32 tries 50 to 250ms apart.
const (
	redsyncTTL  = 8 * time.Second
	redsyncPoll = 250 * time.Millisecond
)

// redsyncClient adapts redsync on a single Redis. The library does not renew and gives up
// after 32 tries, so the adapter calls Extend every TTL/3 and retries Lock.
type redsyncClient struct {
	client  *redis.Client
	dialer  *adapter.Dialer
	sync    *redsync.Redsync
	lease   subjects.Settings
	options []redsync.Option
}

func newRedsync(s *redis.Options, preset bench.Preset, l subjects.Settings) *redsyncClient {
	dialer := &adapter.Dialer{}
	client := newClient(s, dialer)
	c := &redsyncClient{client: client, dialer: dialer, sync: redsync.New(redsyncredis.NewPool(client)), lease: l}
	if preset == bench.SameSettings {
		c.options = []redsync.Option{redsync.WithExpiry(l.TTL), redsync.WithRetryDelay(l.PollEvery)}
	}
	return c
}

func (c *redsyncClient) Crash() { c.dialer.Cut() }

func (c *redsyncClient) Close() { _ = c.client.Close() }

func (c *redsyncClient) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	mutex := c.sync.NewMutex("redsync:"+name, c.options...)
	if o.Try {
		err := mutex.TryLockContext(ctx)
		var taken *redsync.ErrTaken
		if errors.As(err, &taken) {
			return nil, &lock.HeldError{Name: name}
		}
		if err != nil {
			return nil, err
		}
		return c.startRenewal(mutex, o), nil
	}
	for {
		err := mutex.LockContext(ctx)
		if err == nil {
			return c.startRenewal(mutex, o), nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		var taken *redsync.ErrTaken
		if !errors.As(err, &taken) && !errors.Is(err, redsync.ErrFailed) {
			return nil, err
		}
	}
}

func (c *redsyncClient) startRenewal(mutex *redsync.Mutex, o subjects.Options) *redsyncLease {
	every := c.lease.RenewEvery
	if o.NoRenewal {
		every = 0
	}
	return &redsyncLease{mutex: mutex, until: mutex.Until(), renewer: adapter.StartRenewer(c.lease.TTL, every, func(ctx context.Context) (bool, error) {
		extended, err := mutex.ExtendContext(ctx)
		var taken *redsync.ErrTaken
		gone := !extended && (errors.As(err, &taken) || errors.Is(err, redsync.ErrExtendFailed))
		return gone, err
	})}
}

type redsyncLease struct {
	mutex   *redsync.Mutex
	renewer *adapter.Renewer
	until   time.Time
}

// Token returns 0: redsync has no fencing token.
func (l *redsyncLease) Token() uint64 { return 0 }

// ValidUntil returns Mutex.Until at the grant: the TTL minus 1% for clock drift, counted
// from before the request was sent.
func (l *redsyncLease) ValidUntil() (time.Duration, bool) {
	return lock.SystemRuntime{}.Now() + time.Until(l.until), true
}

func (l *redsyncLease) Lost() context.Context { return l.renewer.Lost() }

func (l *redsyncLease) Release(ctx context.Context) error {
	l.renewer.Stop()
	released, err := l.mutex.UnlockContext(ctx)
	if err == nil && !released {
		return lock.ErrLost
	}
	return err
}
