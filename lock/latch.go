package lock

import "context"

// latch is a one-time event that tasks can wait for using only a Runtime.
type latch struct {
	ctx  context.Context // canceled by open, and by nothing else
	open context.CancelFunc
}

// newLatch returns a closed latch. It uses only the values of ctx.
func newLatch(ctx context.Context) latch {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	return latch{ctx, cancel}
}

// wait returns when the latch is open.
func (w latch) wait(rt Runtime) {
	for w.ctx.Err() == nil {
		_ = rt.Sleep(w.ctx, maxTTL)
	}
}

// waitFor waits until the latch is open and returns nil, or until ctx is done and
// returns its cause. The task it starts has ended when it returns.
func (w latch) waitFor(ctx context.Context, rt Runtime) error {
	either, stop := context.WithCancel(ctx)
	watched, unwatch := context.WithCancel(w.ctx)
	join := rt.Go(func() {
		latch{ctx: watched}.wait(rt)
		stop()
	})
	latch{ctx: either}.wait(rt)
	unwatch()
	join()
	stop()
	if w.ctx.Err() == nil {
		return CauseOf(ctx)
	}
	return nil
}
