package reference

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// combinedLease is a lease of the combined subject, however it was acquired.
type combinedLease struct {
	refLease
	c      *combined
	client *client
	// end, if set, replaces Release for a lease of Do or an election.
	end func(context.Context) error

	self     subject.Lease // what the harness has
	renewals int           // whose start was reported
	ending   bool          // the harness has called Release; later renewals are not reported
}

// coreLease has the methods that every lease of the combined subject has.
type coreLease interface {
	subject.Lease
	subject.Renewer
	subject.ValidityChecker
}

// expose returns l with only those optional methods that apply to it. It fails if Close has
// released l by then.
func (c *combined) expose(l *combinedLease) (subject.Lease, error) {
	for c.unreported[l.l] > 0 && l.Valid() { // the history cannot show a renewal that began before its grant
		_ = c.Runtime.Sleep(l.Lost(), moment(c.Settings))
	}
	if c.closed() {
		return nil, lock.ErrClosed
	}
	l.self = l
	if c.has(permits|deleteOnRelease) || l.client.election != nil {
		l.self = struct{ coreLease }{l} // without data
	}
	c.leases[l.l] = l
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
		l.c.oracle.Check(attribute == string(value), "found the data %q with the attribute %q, which were set together", value, attribute)
	}
	return value
}

// Release implements Lease. It ends the lease in one of the ways that the run has.
func (l *combinedLease) Release(ctx context.Context) error {
	c := l.c
	if c.closed() && l.end != nil {
		return lock.ErrClosed
	}
	defer c.begin()()
	l.ending = true
	release := l.release
	if l.end == nil && c.sometimes(forceRelease, 4) {
		release = l.force
	}
	err := release(ctx)
	c.checkEnded(ctx, l.l)
	c.retire(l.client)
	return err
}

// release calls Release or its equivalent, and checks the result against the store.
func (l *combinedLease) release(ctx context.Context) error {
	c := l.c
	ctx, stop := c.withCancellation(ctx)
	defer stop()
	began := c.oracle.Local()
	canceled := ctx.Err() != nil
	var err error
	if l.end != nil {
		err = l.end(ctx)
	} else {
		err = l.l.Release(ctx)
	}
	switch stored := c.leftBehind(l.l); {
	case err == nil:
		c.oracle.Check(!stored, "released %s without an error, but the record still names the lease", l.l.Name())
	case canceled && l.end == nil && began >= l.client.refusedUntil && c.oracle.Local()-began < moment(c.Settings):
		c.oracle.Check(!stored, "called Release with a canceled context, which did not try to free %s: %v", l.l.Name(), err)
	}
	return err
}

// checkEnded checks that a lease cannot be used after its release.
func (c *combined) checkEnded(ctx context.Context, l *lock.Lease) {
	if !c.has(useAfterRelease) {
		return
	}
	ended := func(call string, err error) {
		c.oracle.Check(errors.Is(err, lock.ErrReleased) ||
			errors.Is(err, lock.ErrLost), "called %s after it had released %s, and got: %v", call, l.Name(), err)
	}
	c.oracle.Check(!l.Valid() && l.Context().Err() != nil, "had a valid lease after it had released %s", l.Name())
	if c.oneIn(2) {
		ended("Renew", l.Renew(ctx))
	} else {
		ended("Ensure", l.Ensure(ctx, 0))
	}
}

// force has another client remove the lease while it is still renewed, and checks that its holder
// notices. The workload no longer uses the lease, so all promises about overlaps still hold.
func (l *combinedLease) force(ctx context.Context) error {
	c := l.c
	id := entryOf(l.l).id
	operator, err := c.open()
	if err != nil || l.l.Renew(ctx) != nil { // Renew stores the data
		return l.release(ctx)
	}
	defer c.retire(operator)
	info, err := operator.Inspect(ctx, l.l.Name())
	info.Holders = slices.DeleteFunc(info.Holders, func(h lock.HolderInfo) bool { return h.ID != id })
	if err != nil || len(info.Holders) == 0 {
		return l.release(ctx)
	}
	c.mayReturn[id] = c.mayReturn[id] || l.l.Mode() == lock.Shared       // a writer will delete its key
	limited, stop := subject.WithTimeout(ctx, c.Runtime, c.Settings.TTL) // a slow client may lose every race
	defer stop()
	if err = operator.ForceRelease(limited, info); err == nil {
		c.oracle.Check(!c.leftBehind(l.l), "got nil from ForceRelease, but the record of %s still names the holder", info.Name)
		c.oracle.Check(l.l.Renew(ctx) != nil || c.mayReturn[id], "renewed a lease of %s after ForceRelease had removed it", info.Name)
		_ = operator.ForceRelease(limited, info) // must not affect the next holder
	}
	if released := l.release(ctx); err != nil && released != nil {
		return errors.New(released.Error())
	}
	return nil
}
