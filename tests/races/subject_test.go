package races

import (
	"context"
	"errors"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/locktest/subject"
)

// specOf describes the lock for a test in the same process.
func specOf(b bug) subject.Spec {
	return subject.Spec{
		Name: "bucketlock", RealServer: true, BucketTTL: true, LossSignal: true,
		Contract: subject.Contract{Lease: subject.Renewed},
		New: func(env subject.Env) (subject.Locker, error) {
			c, err := connect(env.Server.Address, env.Server.Namespace, env.Settings, b)
			if err != nil {
				return nil, err
			}
			context.AfterFunc(env.Server.Lifetime, c.conn.Close)
			return c, nil
		},
	}
}

// adapterOf describes the lock for the adapter kit.
func adapterOf(b bug) lockproof.Adapter[*lease] {
	var c *client
	return lockproof.Adapter[*lease]{
		Name: "bucketlock", Lease: "renewed", NeedsExpiry: true, LossCallback: true,
		Connect: func(env lockproof.Env) (err error) {
			settings := subject.Settings{TTL: env.TTL, RenewEvery: env.RenewEvery, PollEvery: env.PollEvery, RequestTimeout: env.RequestTimeout}
			c, err = connect(env.Address, env.Namespace, settings, b)
			return err
		},
		Disconnect: func() { c.conn.Close() },
		TryAcquire: func(ctx context.Context, call *lockproof.Call) (*lease, error) {
			l, err := c.try(ctx, call.Name)
			if _, held := errors.AsType[*subject.HeldError](err); held {
				return nil, lockproof.ErrHeld
			} else if err == nil {
				context.AfterFunc(l.lost, call.Lost)
			}
			return l, err
		},
		Release: func(ctx context.Context, l *lease) error {
			err := l.Release(ctx)
			if errors.Is(err, subject.ErrLost) {
				return lockproof.ErrLost
			}
			return err
		},
	}
}
