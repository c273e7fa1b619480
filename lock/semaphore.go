package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

// AcquireAny acquires whichever of the named locks is free first. With N names it is a semaphore with
// N permits; each permit is a lock with its own name and fencing tokens. The error joins those of all
// locks, and is a *HeldError or Definite only if none was acquired.
//
// If no lock is free, the call waits for all of them, and at once releases any extra lease that it
// wins. With Config.Fair it has a ticket for each, so callers are served in order. With a wait limit
// of 0, it waits only for the holders that seem to have died, as TryAcquire does.
func (c *Client) AcquireAny(ctx context.Context, names []string, opts ...Option) (*Lease, error) {
	if len(names) == 0 {
		return nil, fmt.Errorf("acquire any lock: no names: %w", ErrRefused)
	}
	for _, name := range names {
		if err := CheckName(name); err != nil {
			return nil, fmt.Errorf("acquire lock %q: %w", name, err)
		}
	}
	began, limit := c.rt.Now(), parseOptions(opts).waitLimit
	trying, stop := ctx, func() {}
	if 0 < limit && limit < never {
		trying, stop = withTimeout(ctx, c.rt, limit, errOutOfTime)
	}
	overdue := false
	l, errs := c.tryEach(trying, names, append(slices.Clip(opts), func(o *options) { o.onOverdue = func() { overdue = true } }))
	stop()
	if l != nil {
		return l, nil
	}
	last := errs[len(errs)-1]
	if limit == 0 && !(overdue && errors.Is(last, ErrHeld)) || errors.Is(last, ErrRefused) {
		return nil, joinErrors(errs)
	}
	if 0 < limit && limit < never {
		opts = append(slices.Clip(opts), WithWaitLimit(max(1, limit-(c.rt.Now()-began))))
	}
	l, more := c.awaitEach(ctx, names, opts)
	if l != nil {
		return l, nil
	}
	return nil, joinErrors(append(slices.DeleteFunc(errs, provesFailure), more...))
}

// tryEach tries the locks until one is granted or the store fails. See WithFirstFree for their order.
func (c *Client) tryEach(ctx context.Context, names []string, opts []Option) (_ *Lease, errs []error) {
	opts = append(slices.Clip(opts), WithWaitLimit(0))
	first := 0
	if !parseOptions(opts).firstFree {
		first = int(c.rt.Uint64() % uint64(len(names)))
	}
	for i := range names {
		l, err := c.Acquire(ctx, names[(first+i)%len(names)], opts...)
		if err == nil {
			return l, nil
		}
		errs = append(errs, err)
		if !errors.Is(err, ErrHeld) {
			break
		}
	}
	return nil, errs
}

// awaitEach waits for all the locks, until one is granted.
func (c *Client) awaitEach(ctx context.Context, names []string, opts []Option) (*Lease, []error) {
	race, stop := context.WithCancel(ctx)
	defer stop()
	var winner atomic.Pointer[Lease]
	errs := make([]error, len(names))
	_ = parallel(c.rt, len(names), func(i int) error {
		switch l, err := c.Acquire(race, names[i], opts...); {
		case err != nil:
			errs[i] = err
		case winner.CompareAndSwap(nil, l):
			stop()
		default:
			l.releaseLater()
		}
		return nil
	})
	return winner.Load(), errs
}

// joinErrors joins the errors of several calls. The result proves that nothing was
// acquired only if each of them does.
func joinErrors(errs []error) error {
	inDoubt := slices.ContainsFunc(errs, func(err error) bool { return !provesFailure(err) })
	for i, err := range errs {
		if inDoubt && errors.Is(err, ErrWaitLimit) {
			errs[i] = fmt.Errorf("%w: %w", ErrWaitLimit, indefinite(err))
		} else if inDoubt {
			errs[i] = indefinite(err)
		}
	}
	return errors.Join(errs...)
}

// provesFailure reports whether the error of an Acquire proves that it acquired nothing.
func provesFailure(err error) bool { return Definite(err) || errors.Is(err, ErrHeld) }
