package reference

import (
	"context"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// Downgrade returns package lock as a subject whose writers may go on as readers (Lease.Downgrade). Each
// acquire brings its own ttl and owner, which are not those of the client.
func Downgrade() subjects.Subject {
	s := Subject()
	s.Name, s.Summary = "reference/downgrade", "package lock: writers go on as readers; each acquire has its own ttl and owner"
	s.New = func(env subjects.Env) (subjects.Locker, error) { return newDowngrade(env, env.Runtime) }
	return s
}

func newDowngrade(env subjects.Env, rt lock.Runtime) (subjects.Locker, error) {
	r, err := newReference(env, env.Store, rt, func(l refLease) subjects.Lease { return downgrading{l} }, func(cfg *lock.Config) {
		cfg.Owner = "nobody"
		cfg.TTL, cfg.RenewEvery, cfg.PollEvery, cfg.RequestTimeout = 2*cfg.TTL, 2*cfg.RenewEvery, 2*cfg.PollEvery, 2*cfg.RequestTimeout
	})
	r.always = []lock.AcquireOption{lock.WithTTL(env.Settings.TTL), lock.WithOwner(env.Owner)}
	return r, err
}

type downgrading struct{ refLease }

// Downgrade implements Downgrader.
func (l downgrading) Downgrade(ctx context.Context) (subjects.Lease, error) {
	shared, err := l.l.Downgrade(ctx)
	if err != nil {
		return nil, err
	}
	return downgrading{refLease{shared}}, nil
}
