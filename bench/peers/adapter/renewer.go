package adapter

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Renewer renews a lease for a library that leaves renewal to the caller.
type Renewer struct {
	lost context.Context
	stop context.CancelFunc
	done chan struct{}
}

// StartRenewer calls renew at the interval every, which is also its timeout, until Stop.
// The lease is lost when renew returns true, or when no renewal has succeeded for ttl. If
// every is 0, nothing is renewed.
func StartRenewer(ttl, every time.Duration, renew func(context.Context) (lost bool, err error)) *Renewer {
	work, stop := context.WithCancel(context.Background())
	lost, lose := context.WithCancelCause(context.Background())
	k := &Renewer{lost: lost, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(k.done)
		if every == 0 {
			if sleep(work, ttl) {
				lose(lock.ErrLost)
			}
			return
		}
		for until := time.Now().Add(ttl); sleep(work, min(every, time.Until(until))); {
			sent := time.Now()
			ctx, cancel := context.WithTimeout(work, every)
			gone, err := renew(ctx)
			cancel()
			if err == nil && !gone {
				until = sent.Add(ttl)
			}
			if work.Err() == nil && (gone || !time.Now().Before(until)) {
				lose(lock.ErrLost)
				return
			}
		}
	}()
	return k
}

// Lost returns a context that is canceled when the lease is lost.
func (k *Renewer) Lost() context.Context { return k.lost }

// Stop stops renewing and waits for a renewal in flight. It is idempotent.
func (k *Renewer) Stop() {
	k.stop()
	<-k.done
}

// sleep waits for d and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return ctx.Err() == nil
	}
}
