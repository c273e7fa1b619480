package lock

import (
	"context"
	"errors"
	"fmt"
)

// Handle identifies a lease in the store. It can be saved or sent to another process,
// which continues the lease with Client.Adopt.
type Handle struct {
	Name  string `json:"name"`
	ID    string `json:"id"`
	Token uint64 `json:"token"`
}

// Handle returns the handle of the lease. Keep it to resume the lease after a restart of
// the process.
func (l *Lease) Handle() Handle { return Handle{l.name, l.id, l.token} }

// Abandon ends the lease for this client without freeing the lock. Any client with
// the handle can adopt the lease; otherwise the lock can be taken over once the lease
// has expired. Abandon returns after a renewal in progress has ended. A Release after
// it does nothing.
func (l *Lease) Abandon() Handle {
	if r, first := l.beginRelease(false); first {
		l.stopTasks()
		l.cancel(ErrReleased)
		if l.session != nil {
			l.session.abandoned.Add(1)
			ctx, stop := withTimeout(context.WithoutCancel(l.ctx), l.c.rt, l.c.cfg.RequestTimeout, errRequestTimeout)
			l.leaveSession(ctx)
			if ctx.Err() != nil {
				l.c.startBackground(l.ctx, l.leaveSession)
			}
			stop()
		}
		l.finishRelease(r, nil)
	}
	return l.Handle()
}

// Adopt continues a lease that another process has abandoned, or that this process had
// before a restart. The returned lease has the same token.
//
// The old holder must have stopped using the lease: Adopt cannot tell whether it is
// still alive, and both would consider the lease valid. Adopt returns an error that
// matches ErrLost if the lock has since been freed or granted to another client.
// After any other error the lease may have been extended; it then expires, or can be
// adopted again.
func (c *Client) Adopt(ctx context.Context, h Handle) (*Lease, error) {
	if err := checkName(h.Name); err != nil {
		return nil, err
	}
	serial := c.nextSerial()
	entered, leave, err := c.beginAcquire(ctx, serial)
	if err != nil {
		return nil, fmt.Errorf("adopt lock %q: %w", h.Name, err)
	}
	defer leave()
	var storeErr error
	for failures := 1; ; failures++ {
		l, err := c.adopt(entered, ctx, serial, h)
		switch {
		case err == nil && c.track(l):
			return l, nil
		case err == nil:
			l.Abandon()
			return nil, fmt.Errorf("adopt lock %q: %w", h.Name, ErrClosed)
		case errors.Is(err, ErrLost), errors.Is(err, ErrRefused):
			return nil, fmt.Errorf("adopt lock %q: %w", h.Name, err)
		case entered.Err() != nil:
			return nil, fmt.Errorf("adopt lock %q: %w", h.Name, errors.Join(context.Cause(entered), storeErr))
		case errors.Is(err, ErrConflict):
			storeErr = nil
		default:
			storeErr = indefinite(&unreachableError{err})
		}
		_ = c.rt.Sleep(entered, jitter(c.cfg.PollEvery>>max(0, 5-failures), c.rt.Uint64()))
	}
}

// adopt renews the lease once.
func (c *Client) adopt(ctx, caller context.Context, serial uint64, h Handle) (*Lease, error) {
	v, err := c.read(ctx, h.Name, nil)
	if err != nil {
		return nil, err
	}
	switch statusOf(v.state, h.ID, h.Token) {
	case statusFreed:
		return nil, &LostError{Name: h.Name, Token: h.Token, Reason: LostFreed}
	case statusReplaced, statusStale: // a smaller token means that the record was deleted and recreated
		return nil, &LostError{Name: h.Name, Token: h.Token, Reason: LostTaken}
	}
	known, _ := v.state.find(h.ID)
	known.seq++
	known.owner, known.ttl = c.cfg.Owner, c.cfg.recordTTL()
	known.session = "" // the old holder's, which may end at any time
	sentAt := c.rt.Now()
	now, err := c.write(ctx, h.Name, v, v.state.renewedBy(known))
	if err != nil {
		return nil, err
	}
	end := c.leaseEnd(sentAt, c.rt.Now(), known)
	if c.rt.Now() >= end {
		return nil, errors.New("the lease expired before the reply arrived")
	}
	a := &attempt{c: c, name: h.Name, id: h.ID, serial: serial, ctx: caller, nextSeq: known.seq + 1}
	a.o.mode = v.state.mode
	return startLease(a, now, end, sentAt), nil
}
