package election

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Config holds the settings of an Election. The zero value works.
type Config struct {
	// Lock configures the lock behind the election. Its Owner is the identity under
	// which this process leads, and need not be unique. Its RenewEvery defaults to TTL/6.
	Lock lock.Config
	// Grace is how long before the end of its lease a leader's context ends, if no
	// renewal was confirmed until then. It is the time in which the leader must stop its
	// work. Grace and Lock.RenewEvery must together be less than the lease. Default: a
	// fifth of Lock.TTL.
	//
	// A renewal without an answer is sent again at each fifth of Lock.TTL. A leader survives an
	// outage if a copy gets through before Grace begins: with the defaults, and near the
	// store, an outage of half of Lock.TTL.
	Grace time.Duration
	// HealthCheck, if not nil, is called before each renewal, and should fail if the leader's
	// work makes no progress. While it fails or blocks the lease is not renewed, so the term
	// ends and another process leads after about a Lock.TTL.
	HealthCheck func(context.Context) error
	// ReleaseOnCancel makes Run release the lock as soon as it stops leading and
	// OnStartedLeading has returned. Set it unless OnStartedLeading leaves goroutines
	// running that still act as the leader. Without it the lease is left to expire,
	// which gives them at least Grace; all candidates, including this process, wait
	// for the expiry.
	ReleaseOnCancel bool
}

// WithDefaults returns cfg with its zero fields set to their defaults, as New does.
func (cfg Config) WithDefaults() Config {
	ttl := cfg.Lock.WithDefaults().TTL
	cfg.Lock.RenewEvery = cmp.Or(cfg.Lock.RenewEvery, ttl/6)
	cfg.Lock = cfg.Lock.WithDefaults()
	cfg.Grace = cmp.Or(cfg.Grace, ttl/5)
	return cfg
}

// lease returns how long a leader considers a new lease valid. TTL is in whole milliseconds, so
// nothing is rounded.
func (cfg *Config) lease() time.Duration {
	return cfg.Lock.TTL - cfg.Lock.TTL/1_000_000*time.Duration(cfg.Lock.MaxClockDriftPPM)
}

// Election is one process's view of a leader election. It is safe for concurrent use.
type Election struct {
	name   string
	rt     lock.Runtime
	store  guardedStore
	cfg    Config
	client *lock.Client

	mu     sync.Mutex // never held over a Store or Runtime call
	runs   int        // calls of Run in progress
	closed bool
}

// New returns an Election. All processes that use the same store and name elect one
// leader among them. New sends no request.
func New(store lock.Store, name string, cfg Config) (*Election, error) {
	if store == nil || name == "" {
		return nil, errors.New("election: New needs a Store and a name")
	}
	if err := lock.CheckName(name); err != nil {
		return nil, fmt.Errorf("election %q: %w", name, err)
	}
	cfg = cfg.WithDefaults()
	client, err := lock.New(guardedStore{store}, cfg.Lock)
	if err != nil {
		return nil, fmt.Errorf("election %q: %w", name, err)
	}
	if cfg.Grace < 0 || cfg.Grace+cfg.Lock.RenewEvery >= cfg.lease() {
		return nil, fmt.Errorf("election %q: Grace %s and RenewEvery %s must together be less than TTL %s minus a clock drift of %s",
			name, cfg.Grace, cfg.Lock.RenewEvery, cfg.Lock.TTL, cfg.Lock.TTL-cfg.lease())
	}
	return &Election{name: name, rt: cfg.Lock.Runtime, store: guardedStore{store}, cfg: cfg, client: client}, nil
}

// Campaign blocks until this process is the leader, or ctx is done. Its errors are
// those of lock.Client.Acquire. The caller must resign when it no longer leads, even
// if the term's context has already ended.
func (e *Election) Campaign(ctx context.Context) (*Term, error) {
	lease, err := e.acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("election %q: %w", e.name, err)
	}
	return e.begin(context.WithoutCancel(ctx), lease), nil
}

// acquire waits for a lease that is long enough to lead with. If the grant was confirmed
// late, the lease needs a renewal first. If less than Grace remains after that, acquire
// releases the lease and campaigns again.
func (e *Election) acquire(ctx context.Context) (*lock.Lease, error) {
	for {
		lease, err := e.client.Acquire(ctx, e.name, lock.WithHealthCheck(e.cfg.HealthCheck))
		if err != nil {
			return nil, err
		}
		_ = lease.Ensure(ctx, e.cfg.lease()-e.cfg.Lock.RenewEvery) // on failure the heartbeat retries
		if lease.Remaining() > e.cfg.Grace {
			return lease, nil
		}
		releaseCtx, stop := e.withTimeout(context.WithoutCancel(ctx), e.cfg.Grace)
		_ = lease.Release(releaseCtx) // unused so far; on failure it expires
		stop()
	}
}

// Close resigns the terms that Campaign returned, and waits for the election's
// background tasks. It does nothing and returns an error while Run is in progress,
// because its callback may still be leading: end the context of Run first. Like
// lock.Client.Close, it works even if ctx is done.
func (e *Election) Close(ctx context.Context) error {
	e.mu.Lock()
	if e.runs > 0 {
		e.mu.Unlock()
		return fmt.Errorf("election %q: cannot be closed while Run is in progress", e.name)
	}
	e.closed = true
	e.mu.Unlock()
	if t := FromContext(ctx); t != nil && t.election == e {
		t.end(lock.ErrReleased) // now, or ctx would end during the release and interrupt it
	}
	return e.client.Close(ctx)
}

// beginRun registers a call of Run. It returns false if the election is closed.
func (e *Election) beginRun() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.closed {
		e.runs++
	}
	return !e.closed
}

func (e *Election) endRun() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.runs--
}

// wait returns when ctx is done or the Runtime has stopped.
func (e *Election) wait(ctx context.Context) {
	for e.rt.Sleep(ctx, time.Hour) == nil {
	}
}
