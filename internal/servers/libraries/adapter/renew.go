package adapter

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

// renewEvery calls renew every call.RenewEvery, for a library that leaves renewal to its caller. It
// reports a loss when renew returns ErrLost, or fails a ttl after the last success.
//
// stop waits for a renewal in progress, since canceling one may close the connection. It is idempotent.
func renewEvery(call *lockproof.Call, renew func(context.Context) error) (stop func()) {
	if !call.Renew {
		return func() {}
	}
	stopped, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(call.RenewEvery)
		defer ticker.Stop()
		for renewed := time.Now(); ; {
			select {
			case <-stopped:
				return
			case <-ticker.C:
			}
			sent := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), call.TTL)
			err := renew(ctx)
			cancel()
			if err == nil {
				renewed = sent
			} else if errors.Is(err, lockproof.ErrLost) || time.Since(renewed) >= call.TTL {
				call.Lost()
				return
			}
		}
	}()
	return sync.OnceFunc(func() {
		close(stopped)
		<-done
	})
}
