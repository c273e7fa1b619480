package reference

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// combinedLease is a lease of the combined subject, however it was acquired.
type combinedLease struct {
	refLease
	c         *combined
	client    *client
	auxiliary *lock.Lease   // the other lock of AcquireAll, or nil
	keepUntil time.Duration // the end of WithMinHold is no earlier
	// end, if set, replaces Release for a lease of Do or an election. next is the successor, or "".
	end func(ctx context.Context, next string) error

	self     subjects.Lease // what the harness has
	renewals int            // whose start was reported
	ending   bool           // the harness has called Release; later renewals are not reported
}

// coreLease has the methods that every lease of the combined subject has.
type coreLease interface {
	subjects.Lease
	subjects.Renewer
	subjects.ValidityChecker
}

// expose returns l with only those optional methods that apply to it. It fails if Close has
// released l by then.
func (c *combined) expose(l *combinedLease) (subjects.Lease, error) {
	for c.unreported[l.l] > 0 && l.Valid() { // the history cannot show a renewal that began before its grant
		_ = c.Runtime.Sleep(l.Lost(), c.Settings.PollEvery/ttlFactor)
	}
	if c.closed() {
		return nil, lock.ErrClosed
	}
	type (
		core     struct{ coreLease }
		withData struct {
			core
			subjects.DataCarrier
		}
		withDowngrade struct {
			core
			subjects.Downgrader
		}
		withBoth struct {
			withData
			subjects.Downgrader
		}
	)
	data := !c.has(permits|deleteOnRelease) && l.client.election == nil
	downgrades := c.has(downgrade) && l.end == nil && l.auxiliary == nil
	switch {
	case data && downgrades:
		l.self = withBoth{withData{core{l}, l}, l}
	case data:
		l.self = withData{core{l}, l}
	case downgrades:
		l.self = withDowngrade{core{l}, l}
	default:
		l.self = core{l}
	}
	c.leases[l.l] = l
	if l.auxiliary != nil && !l.Valid() { // too late for Hooks.Lost
		c.spawn(func() { _ = l.auxiliary.Release(l.l.Context()) })
	}
	return l.self, nil
}

func (l *combinedLease) Token() uint64 { return l.c.visible(l.l.Token()) }

// SetData implements DataCarrier. With largeData it also stores the value as an attribute, and may pad
// it to a size near the largest that the store accepts.
func (l *combinedLease) SetData(value []byte) {
	if l.c.has(largeData) {
		l.l.SetAttributes(map[string]string{"value": string(value)})
	}
	if l.c.sometimes(largeData, 8) {
		const fits = maxRecordSize * 3 / 4 // in base64, without room for entries
		value = append(value, bytes.Repeat([]byte{' '}, fits-int(l.c.Runtime.Uint64()%(fits/4)))...)
	}
	l.l.SetData(value)
}

// Data implements DataCarrier.
func (l *combinedLease) Data() []byte {
	value, _, _ := bytes.Cut(l.l.Data(), []byte{' '})
	if l.c.has(largeData) {
		attribute := l.l.Attributes()["value"]
		l.c.Oracle.Check(attribute == string(value), "found the data %q with the attribute %q, which were set together", value, attribute)
	}
	return value
}

// Downgrade implements Downgrader.
func (l *combinedLease) Downgrade(ctx context.Context) (subjects.Lease, error) {
	c := l.c
	defer c.begin()()
	l.ending = true
	reader := &combinedLease{c: c, client: l.client, keepUntil: l.keepUntil}
	err := recovered(func() (err error) {
		reader.l, err = l.l.Downgrade(ctx)
		return err
	})
	if err != nil {
		c.checkNotLost(l.l, "Downgrade", err)
		c.retire(l.client)
		return nil, err
	}
	c.checkEnded(ctx, l.l)
	return c.expose(reader)
}

// Release implements Lease.
func (l *combinedLease) Release(ctx context.Context) error { return l.ReleaseTo(ctx, "") }

// ReleaseTo implements Transferrer. It ends the lease in one of the ways that the run has.
func (l *combinedLease) ReleaseTo(ctx context.Context, owner string) error {
	c := l.c
	if c.closed() && l.end != nil {
		return lock.ErrClosed
	}
	defer c.begin()()
	l.ending = true
	next := ""
	if owner != "" && c.has(successor) {
		if waiting := c.waiting(l.l.Name(), owner+"/"); len(waiting) > 0 {
			next = waiting[0].owner
		}
	}
	var err error
	switch {
	case l.end == nil && c.sometimes(forceRelease, 4):
		err = l.force(ctx)
	case l.end == nil && c.sometimes(adopt, 4):
		var adopted *combinedLease
		if adopted, err = l.handOver(ctx); err != nil {
			err = errors.New(err.Error()) // the entry may have been replaced, and not yet removed
		} else {
			err = adopted.release(ctx, next)
			c.retire(adopted.client)
		}
	default:
		err = l.release(ctx, next)
	}
	if l.auxiliary != nil {
		if other := l.auxiliary.Release(ctx); other != nil && !errors.Is(other, lock.ErrLost) {
			err = other
		}
	}
	c.checkEnded(ctx, l.l)
	c.retire(l.client)
	return err
}

// release calls Release or its equivalent, and checks the result against the store.
func (l *combinedLease) release(ctx context.Context, next string) error {
	c := l.c
	if l.end == nil && next != "" {
		_ = l.l.NameSuccessor(ctx, next) // after an error the release is an ordinary one
	}
	ctx, stop := c.withCancellation(ctx)
	defer stop()
	began, canceled := c.Node.Local(), ctx.Err() != nil
	var err error
	if l.end != nil {
		err = l.end(ctx, next)
	} else {
		err = l.l.Release(ctx)
	}
	if ctx.Err() == nil && !c.closed() && errors.Is(context.Cause(l.Lost()), lock.ErrReleased) {
		c.Oracle.Check(c.Node.Local() >= l.keepUntil, "released %s before the end of WithMinHold", l.l.Name())
	}
	switch stored := c.leftBehind(l.l); {
	case err == nil:
		c.Oracle.Check(!stored, "released %s without an error, but the record still names the lease", l.l.Name())
	case canceled && l.end == nil && began >= l.client.refusedUntil && c.Node.Local()-began < c.Settings.RequestTimeout/ttlFactor:
		c.Oracle.Check(!stored, "called Release with a canceled context, which did not try to free %s: %v", l.l.Name(), err)
	}
	return err
}

// checkNotLost checks that a call which continues l does not report it lost before it has expired.
func (c *combined) checkNotLost(l *lock.Lease, call string, err error) {
	if c.Node.Local() < l.ValidUntil() && !c.closed() {
		c.Oracle.Check(!errors.Is(err, lock.ErrLost), "called %s in time, and got: %v", call, err)
	}
}

// checkEnded checks that a lease cannot be used after its release.
func (c *combined) checkEnded(ctx context.Context, l *lock.Lease) {
	if !c.has(useAfterRelease) {
		return
	}
	ended := func(call string, err error) {
		c.Oracle.Check(errors.Is(err, lock.ErrReleased) ||
			errors.Is(err, lock.ErrLost), "called %s after it had released %s, and got: %v", call, l.Name(), err)
	}
	c.Oracle.Check(!l.Valid() && l.Context().Err() != nil, "had a valid lease after it had released %s", l.Name())
	if c.oneIn(2) {
		ended("Renew", l.Renew(ctx))
	} else {
		ended("Ensure", l.Ensure(ctx, 0))
	}
	_, err := l.Abandon(ctx)
	ended("Abandon", err)
}

// force has another client remove the lease while it is still renewed, and checks that its holder
// notices. The workload no longer uses the lease, so all promises about overlaps still hold.
func (l *combinedLease) force(ctx context.Context) error {
	c, id := l.c, l.l.Handle().ID
	operator, err := c.open()
	if err != nil || l.l.Renew(ctx) != nil { // Renew stores the data
		return l.release(ctx, "")
	}
	defer c.retire(operator)
	info, err := operator.Inspect(ctx, l.l.Name())
	info.Holders = slices.DeleteFunc(info.Holders, func(h lock.HolderInfo) bool { return h.ID != id })
	if err != nil || len(info.Holders) == 0 {
		return l.release(ctx, "")
	}
	limited, stop := subjects.WithTimeout(ctx, c.Runtime, c.Settings.TTL) // a slow client may lose every race
	defer stop()
	if err = operator.ForceRelease(limited, info); err == nil {
		c.Oracle.Check(!c.leftBehind(l.l), "got nil from ForceRelease, but the record of %s still names the holder", info.Name)
		c.Oracle.Check(l.l.Renew(ctx) != nil || c.mayReturn[id], "renewed a lease of %s after ForceRelease had removed it", info.Name)
		_ = operator.ForceRelease(limited, info) // must not affect the next holder
	}
	if released := l.release(ctx, ""); err != nil && released != nil {
		return errors.New(released.Error())
	}
	return nil
}

// handOver abandons the lease, and lets two other clients try to adopt it. It returns the lease of
// the one that succeeds.
func (l *combinedLease) handOver(ctx context.Context) (*combinedLease, error) {
	c, old := l.c, l.l
	handle, err := old.Abandon(ctx)
	if err != nil {
		_ = old.Release(ctx)
		return nil, err
	}
	l.client.granted[handle.ID] = nil
	ctx, stop := subjects.WithTimeout(ctx, c.Runtime, c.Settings.TTL)
	defer stop()
	var winner *combinedLease
	try := func() {
		k, failure := c.open()
		if failure != nil {
			err = failure
			return
		}
		var opts []lock.Option
		if handle.TTL == 0 && k.cfg.TTL != c.Settings.TTL {
			opts = append(opts, lock.WithTTL(c.Settings.TTL))
		}
		if handle.Owner != "" {
			opts = append(opts, lock.WithOwner(k.cfg.Owner))
		}
		adopted := &combinedLease{c: c, client: k, keepUntil: l.keepUntil}
		failure = recovered(func() (err error) {
			adopted.l, err = k.Adopt(ctx, handle, opts...)
			return err
		})
		if failure != nil {
			if err == nil || errors.Is(err, lock.ErrLost) { // otherwise the other adopter may have replaced it
				err = failure
			}
			c.retire(k)
			return
		}
		c.Oracle.Check(winner == nil, "adopted one lease of %s twice", handle.Name)
		c.Oracle.Check(c.visible(adopted.l.Token()) == c.visible(handle.Token) && adopted.l.Mode() == handle.Mode,
			"adopted a lease of %s, and got another token or mode", handle.Name)
		winner = cmp.Or(winner, adopted)
	}
	join := c.Runtime.Go(func() {
		_ = c.Runtime.Sleep(ctx, c.upTo(c.Settings.RequestTimeout/ttlFactor))
		try()
	})
	try()
	join()
	if winner == nil {
		c.checkNotLost(old, "Adopt", err)
		return nil, err
	}
	return winner, nil
}
