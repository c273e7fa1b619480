package subjects

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// WithTimeout returns a context that ends after d on rt's clock. Every request to a store
// needs such a timeout: when a request or reply is lost in the simulator, nothing happens
// until the context ends. context.WithTimeout does not work there, as it uses the system's
// clock. stop must be called; it waits until the task behind the timeout has ended.
func WithTimeout(ctx context.Context, rt lock.Runtime, d time.Duration) (limited context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	join := rt.Go(func() {
		if rt.Sleep(ctx, d) == nil {
			cancel()
		}
	})
	return ctx, func() {
		cancel()
		join()
	}
}
