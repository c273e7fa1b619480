package lock

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// AcquireAll acquires all the named locks or none: on error it releases those it had
// acquired. It acquires them in name order, so that two calls cannot deadlock; the
// caller must not already hold any of them. If a lease ends while the call waits for
// the next lock, it starts over. Until it returns it renews them, even with WithManualRenewal.
//
// The leases are returned in the order of names. A wait limit applies to each lock.
// If the error is a *HeldError or Definite, none of the locks is held.
func (c *Client) AcquireAll(ctx context.Context, names []string, opts ...Option) ([]*Lease, error) {
	if len(slices.Compact(slices.Sorted(slices.Values(names)))) != len(names) {
		return nil, fmt.Errorf("acquire locks %q: duplicate name", names)
	}
	var unreleased []error // of earlier rounds
	for {
		leases, err := c.acquireEach(ctx, names, opts)
		if err != nil {
			return nil, joinErrors(append(unreleased, err))
		}
		if !slices.ContainsFunc(leases, func(l *Lease) bool { return !l.Valid() }) {
			return leases, nil
		}
		unreleased = append(unreleased, c.releaseAll(ctx, leases)...)
	}
}

// acquireEach acquires the locks in order. It releases them if one fails, or if a hook panics.
func (c *Client) acquireEach(ctx context.Context, names []string, opts []Option) (all []*Lease, err error) {
	leases := make([]*Lease, len(names))
	defer func() {
		if all == nil {
			err = joinErrors(append(c.releaseAll(ctx, leases), err))
		}
	}()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	c.spawn(func() { c.observeAll(waiting, names) })
	for _, name := range c.rules.lockOrder(names) {
		l, err := c.Acquire(ctx, name, opts...)
		if err != nil {
			return nil, err
		}
		leases[slices.Index(names, name)] = l
		if l.o.manualRenewal {
			c.spawn(func() { l.heartbeat(waiting) })
		}
	}
	return leases, nil
}

// observeAll reads the locks now and then until ctx is done. A lease expires a TTL after
// it was first seen, so otherwise each lock of a dead holder would take another TTL.
func (c *Client) observeAll(ctx context.Context, names []string) {
	for d := c.cfg.PollEvery; c.rt.Sleep(ctx, d) == nil; d = c.cfg.RenewEvery {
		for _, name := range names {
			k := c.locals.open(name)
			_, _ = c.read(ctx, k) // Acquire reports a failure that lasts
			c.locals.close(k)
		}
	}
}

// releaseAll releases the non-nil leases, and returns an error for each lock that may
// still be held.
func (c *Client) releaseAll(ctx context.Context, leases []*Lease) (errs []error) {
	acquired := slices.DeleteFunc(slices.Clone(leases), func(l *Lease) bool { return l == nil })
	for _, l := range acquired {
		l.stop()
	}
	c.busy.add()
	defer c.busy.done()
	for _, err := range c.freeAll(context.WithoutCancel(ctx), acquired) {
		if err != nil && !errors.Is(err, ErrLost) && !errors.Is(err, ErrUnconfirmed) {
			errs = append(errs, &indefiniteError{err}) // a refused release must not look like a refused acquire
		}
	}
	return errs
}

// joinErrors joins the errors of several calls. The result proves that nothing was
// acquired only if each of them does.
func joinErrors(errs []error) error {
	inDoubt := slices.ContainsFunc(errs, func(err error) bool { return !provesFailure(err) })
	for i, err := range errs {
		switch {
		case !inDoubt || !provesFailure(err):
		case errors.Is(err, ErrWaitLimit):
			errs[i] = fmt.Errorf("not known to have failed: %w", ErrWaitLimit)
		default:
			errs[i] = &indefiniteError{err}
		}
	}
	return errors.Join(errs...)
}

// provesFailure reports whether the error of an Acquire proves that it acquired nothing.
func provesFailure(err error) bool { return Definite(err) || errors.Is(err, ErrHeld) }
