package lock

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

// backgroundTask is a task of the client that belongs to no lease.
type backgroundTask struct {
	cancel context.CancelFunc
	join   func()
	done   *bool
}

// Close shuts the client down. It releases all leases, including those whose Release
// was interrupted by its context, and makes every Acquire in progress leave the queue
// and return ErrClosed. It waits for these calls and for the client's background tasks,
// so the process may exit when it returns.
//
// Close never frees a lock under a running Do. It cancels the function's context with
// cause ErrClosed and waits for Do to release the lock. If it has to stop waiting, as when
// that function itself calls Close, it returns an error; the lease is then renewed until
// the function returns. Likewise, it waits for the Unlock of a Locker.
//
// Close gives up when ctx ends, or when it has made no progress for one TTL, however many
// leases there are; they expire. If ctx is done already, or is the Context of one of the
// leases, Close still does its work, and gives up after twice RequestTimeout without
// progress. It returns an error for each lock that may still be blocked, joined, except
// for leases that were lost. It may be called again.
func (c *Client) Close(ctx context.Context) error {
	leases, idle, tasks := c.beginClose(ctx)
	var held, inDo []*Lease
	for _, l := range leases {
		if l.o.scoped {
			inDo = append(inDo, l)
			l.cancel(ErrClosed)
		} else if !l.o.isSession {
			held = append(held, l)
			l.cancel(ErrReleased)
		}
	}
	b := c.newBatch(ctx)
	errs := dropLostErrors(held, b.release(held))
	if idle.ctx.Err() == nil {
		limited, stop := b.withDeadline()
		if idle.waitFor(limited, c.rt) != nil {
			errs = append(errs, errors.New("close lock client: a call of Do or Acquire has not returned, or a Locker is locked"))
		}
		stop()
	}
	inDo = slices.DeleteFunc(inDo, func(l *Lease) bool { return l.lastRelease() == nil })
	errs = append(errs, dropLostErrors(inDo, b.release(inDo))...)

	c.mu.Lock()
	c.doneWaiting = true
	c.mu.Unlock()
	b.until = max(b.until, c.rt.Now()+c.cfg.RequestTimeout) // waiting may have used up the timeout
	errs = append(errs, b.endSessions()...)
	c.waitForBackground(b.ctx, tasks)

	c.mu.Lock()
	defer c.mu.Unlock()
	errs, c.leftBehind = append(errs, c.leftBehind...), nil
	return errors.Join(errs...)
}

// closeState is the part of clientState that Close needs. The client's mutex guards it.
type closeState struct {
	closed      bool
	doneWaiting bool     // Close no longer waits for Do, which must end its session itself
	doCalls     int      // calls of Do in progress, and Lockers that are locked
	idle        latch    // once closed: opens when no Acquire or Do is in progress
	withdrawn   []string // once closed: the queue entries of failed Acquires
	leftBehind  []error  // once closed: why entries could not be removed
	interrupted []interruptedRelease
}

// interruptedRelease is a release that Close retries.
type interruptedRelease struct {
	lease   *Lease
	expires time.Duration
}

// beginClose marks the client as closed and cancels its Acquires. It returns what Close
// must release and wait for.
func (c *Client) beginClose(ctx context.Context) (leases []*Lease, idle latch, tasks []backgroundTask) {
	now := c.rt.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.closed, c.idle = true, newLatch(ctx)
		c.signalIdle()
	}
	// Map order is random, and a simulated run must be reproducible.
	for _, serial := range slices.Sorted(maps.Keys(c.acquires)) {
		c.acquires[serial](ErrClosed)
	}
	for _, r := range c.interrupted {
		if now < r.expires && errors.Is(r.lease.lastRelease().err, errNoReply) {
			c.leases[r.lease] = struct{}{}
		}
	}
	tasks, c.background, c.interrupted = c.background, nil, nil
	return slices.SortedFunc(maps.Keys(c.leases), bySerial), c.idle, tasks
}

// signalIdle wakes Close if the last call has returned. c.mu must be held.
func (c *Client) signalIdle() {
	if c.closed && len(c.acquires) == 0 && c.doCalls == 0 {
		c.idle.open()
	}
}

// retryOnClose makes Close release l, unless others can take the lock over by then.
func (c *Client) retryOnClose(l *Lease) {
	now, expires := c.rt.Now(), l.ValidUntil()+c.cfg.LockDelay
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.interrupted) > 0 && now >= c.interrupted[0].expires {
		c.interrupted = c.interrupted[1:]
	}
	c.interrupted = append(c.interrupted, interruptedRelease{l, expires})
}

// enterDo makes Close wait until leaveDo is called.
func (c *Client) enterDo() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.doCalls++
}

func (c *Client) leaveDo(ctx context.Context) {
	c.mu.Lock()
	c.doCalls--
	c.signalIdle()
	late := c.doneWaiting
	c.mu.Unlock()
	if late {
		c.newBatch(ctx).endSessions() // on failure the session expires
	}
}

// dropLostErrors clears errs[i] for each held[i] that was lost.
func dropLostErrors(held []*Lease, errs []error) []error {
	for i, l := range held {
		if l.lostErr() != nil {
			errs[i] = nil
		}
	}
	return errs
}

// releaseBatch is a series of releases with one deadline, which each success extends.
// After the deadline, a release only stops the tasks of its lease.
type releaseBatch struct {
	c       *Client
	caller  context.Context
	ctx     context.Context // caller, without its cancellation if it was done from the start
	timeout time.Duration
	until   time.Duration
}

func (c *Client) newBatch(ctx context.Context) *releaseBatch {
	b := &releaseBatch{c: c, caller: ctx, ctx: ctx, timeout: c.cfg.TTL}
	if ctx.Err() != nil {
		b.ctx, b.timeout = context.WithoutCancel(ctx), c.cleanupTimeout()
	}
	b.until = c.rt.Now() + b.timeout
	return b
}

func (b *releaseBatch) withDeadline() (_ context.Context, stop func()) {
	return withTimeout(b.ctx, b.c.rt, max(0, b.until-b.c.rt.Now()), errRequestTimeout)
}

// release releases leases one after another and returns the result of each.
func (b *releaseBatch) release(held []*Lease) []error {
	errs := make([]error, len(held))
	for i, l := range held {
		limited, stop := b.withDeadline()
		errs[i] = l.releaseNow(limited)
		stop()
		if errs[i] == nil {
			b.until = b.c.rt.Now() + b.timeout
		}
	}
	for i, l := range held {
		if errs[i] != nil { // another call may own the release
			errs[i] = l.awaitRelease(b.caller, l.lastRelease())
		}
	}
	return errs
}

// endSessions ends the sessions of a closed client. Releasing a session frees all its
// locks, so one that a Do still uses stays open, and one with an abandoned lease is
// left to expire.
func (b *releaseBatch) endSessions() []error {
	var unused []*Lease
	for _, s := range b.c.sortedLeases(func(l *Lease) bool { return l.o.isSession }) {
		switch inDo := b.c.sortedLeases(func(l *Lease) bool { return l.session == s && l.o.scoped }); {
		case len(inDo) > 0:
		case s.abandoned.Load() > 0:
			s.Abandon()
		default:
			unused = append(unused, s)
		}
	}
	return dropLostErrors(unused, b.release(unused))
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
	slices.SortFunc(leases, bySerial)
	return leases
}

func bySerial(a, b *Lease) int { return cmp.Compare(a.serial, b.serial) }

// waitForBackground waits for tasks, and cancels those that take longer than
// RequestTimeout. The task it starts has ended when it returns.
func (c *Client) waitForBackground(ctx context.Context, tasks []backgroundTask) {
	if len(tasks) == 0 {
		return
	}
	timer, stop := context.WithCancel(ctx)
	join := c.rt.Go(func() {
		_ = c.rt.Sleep(timer, c.cfg.RequestTimeout)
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

// beginAcquire returns a context that is also canceled, with cause ErrClosed, when
// the client is closed. The caller must call leave.
func (c *Client) beginAcquire(ctx context.Context, serial uint64) (entered context.Context, leave func(), err error) {
	entered, cancel := context.WithCancelCause(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		cancel(ErrClosed)
		return nil, nil, ErrClosed
	}
	c.acquires[serial] = cancel
	return entered, func() {
		cancel(nil)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.acquires, serial)
		c.signalIdle()
	}, nil
}

// track adds l to the leases that Close releases, unless l has already ended. It
// returns false if the client is closed.
func (c *Client) track(l *Lease) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	if l.endCause() == nil {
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
	if closed { // concurrently, so Close missed this task
		c.waitForBackground(ctx, []backgroundTask{{cancel, join, done}})
	}
	return true
}

func (c *Client) isClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}
