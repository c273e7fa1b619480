package lock

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// backgroundTask is a task of the client that belongs to no lease.
type backgroundTask struct {
	cancel context.CancelFunc
	join   func()
	done   *bool
}

// Close releases all leases of the client and waits for its background tasks and
// for every Release in progress. Every Acquire in progress returns ErrClosed; one
// with a request in flight may take up to RequestTimeout longer, to release the
// lock if that request won it. Close returns the errors of the releases, joined,
// except those of leases that were lost.
//
// While the store cannot be reached, Close takes little longer than one TTL, however many
// leases there are. They expire.
func (c *Client) Close(ctx context.Context) error {
	c.mu.Lock()
	c.closed = true
	entered := make([]uint64, 0, len(c.entered))
	for serial := range c.entered {
		entered = append(entered, serial)
	}
	slices.Sort(entered) // map order is random, and a simulated run must be reproducible
	cancels := make([]context.CancelCauseFunc, 0, len(entered))
	for _, serial := range entered {
		cancels = append(cancels, c.entered[serial])
	}
	tasks := c.background
	c.background = nil
	c.mu.Unlock()

	for _, cancel := range cancels {
		cancel(ErrClosed)
	}
	isSession := func(l *Lease) bool { return l.o.isSession }
	leases := c.sortedLeases(func(l *Lease) bool { return !isSession(l) })
	leases = append(leases, c.sortedLeases(isSession)...)
	var errs []error
	for i, err := range c.releaseEach(ctx, leases) {
		if leases[i].lostErr() == nil {
			errs = append(errs, err)
		}
	}
	c.waitForBackground(ctx, tasks)
	return errors.Join(errs...)
}

// releaseEach releases leases one after another and returns the result of each. Once no release has succeeded for
// one TTL, those that are left have most likely expired, and each is tried no longer than it takes to stop its tasks.
func (c *Client) releaseEach(ctx context.Context, held []*Lease) []error {
	errs := make([]error, len(held))
	until := c.rt.Now() + c.cfg.TTL
	for i, l := range held {
		limited, stop := limit(ctx, c.rt, max(0, until-c.rt.Now()), errRequestTimeout)
		errs[i] = l.releaseNow(limited)
		stop()
		if errs[i] == nil {
			until = c.rt.Now() + c.cfg.TTL
		}
	}
	for i, l := range held {
		if errs[i] != nil { // another call may have begun the release, and ends by itself
			errs[i] = l.releaseNow(ctx)
		}
	}
	return errs
}

// sortedLeases returns the leases for which keep is true, in the order in which they were
// requested.
func (c *Client) sortedLeases(keep func(*Lease) bool) []*Lease {
	c.mu.Lock()
	var leases []*Lease
	for l := range c.leases {
		if keep(l) {
			leases = append(leases, l)
		}
	}
	c.mu.Unlock()
	slices.SortFunc(leases, func(a, b *Lease) int { return cmp.Compare(a.serial, b.serial) })
	return leases
}

// waitForBackground waits for tasks, and cancels those that take longer than
// RequestTimeout. The task it starts has ended when it returns.
func (c *Client) waitForBackground(ctx context.Context, tasks []backgroundTask) {
	if len(tasks) == 0 {
		return
	}
	patience, stop := context.WithCancel(ctx)
	join := c.rt.Go(func() {
		_ = c.rt.Sleep(patience, c.cfg.RequestTimeout)
		for _, t := range tasks {
			t.cancel()
		}
	})
	for _, t := range tasks {
		t.join()
	}
	stop()
	join()
}

// enter returns a context that is also canceled, with cause ErrClosed, when the
// client is closed. The caller must call leave.
func (c *Client) enter(ctx context.Context, serial uint64) (entered context.Context, leave func(), err error) {
	entered, cancel := context.WithCancelCause(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		cancel(ErrClosed)
		return nil, nil, ErrClosed
	}
	c.entered[serial] = cancel
	return entered, func() {
		cancel(nil)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.entered, serial)
	}, nil
}

// keep adds l to the leases that Close releases, unless l is over already. It
// returns false if the client is closed.
func (c *Client) keep(l *Lease) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	if l.over() == nil {
		c.leases[l] = struct{}{}
	}
	return true
}

// startBackground runs f in the background; Close waits for it or cancels it. If
// the client is closed it returns false and does not run f.
func (c *Client) startBackground(ctx context.Context, f func(context.Context)) bool {
	if c.isClosed() {
		return false
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := new(bool)
	join := c.rt.Go(func() {
		f(ctx)
		cancel()
		c.mu.Lock()
		*done = true
		c.mu.Unlock()
	})
	c.mu.Lock()
	closed := c.closed
	if !closed {
		c.background = slices.DeleteFunc(c.background, func(t backgroundTask) bool { return *t.done })
		c.background = append(c.background, backgroundTask{cancel, join, done})
	}
	c.mu.Unlock()
	if closed { // in the meantime: Close does not know this task
		cancel()
		join()
	}
	return true
}

func (c *Client) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}
