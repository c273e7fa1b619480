package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"time"
)

// Option configures one call of Acquire, Do or one of their variants.
type Option func(*options)

type options struct {
	mode            Mode
	waitLimit       time.Duration // never if there is none
	ttl             time.Duration // 0 if it is the client's
	owner           string
	minHold         time.Duration
	manualRenewal   bool
	deleteOnRelease bool
	grace           time.Duration
	warnLeft        time.Duration
	warn            func(*Lease)
	healthCheck     func(context.Context) error
	edit            *edit // to store with the grant, or nil
	unqueued        bool  // the call neither takes a ticket nor waits for those of others
	yields          bool  // it lets others go first if its client was the last holder
	yieldsAlways    bool  // or whoever was
	try             bool  // the call is TryAcquire or TryDo
	gate            bool  // the lock is the gate of AcquireAny
	scoped          bool  // the lease belongs to Do or a Locker
	err             error // of an option with an invalid argument
}

func parseOptions(opts []Option) options {
	return options{mode: Exclusive, waitLimit: never}.with(opts)
}

func (o options) with(opts []Option) options {
	for _, opt := range opts {
		opt(&o)
	}
	return o
}

func try(o *options) {
	if 0 < o.waitLimit && o.waitLimit < never {
		o.err = errors.New("WithWaitLimit cannot be combined with TryAcquire or TryDo, which do not wait")
	}
	o.try, o.waitLimit = true, 0
}

func scoped(o *options) { o.scoped = true }

// WithMode acquires the lock in the given mode. The default is Exclusive.
//
// Concurrent readers have the same fencing token. A reader waits for every writer that came
// before it, so a goroutine must not acquire the same lock twice. A writer can become a
// reader (Lease.Downgrade), but not the other way round (ErrUpgrade).
//
// Each reader renews its own lease in the one record. All of them get through as long as
// their number times the store's round trip is less than RenewEvery: 300 at 10 ms.
func WithMode(m Mode) Option { return func(o *options) { o.mode = m } }

// WithWaitLimit bounds the wait for the lock. If d is zero or negative, the call does not
// wait at all. The error matches ErrWaitLimit, and is a *HeldError if the lock is known to
// be held, or matches ErrContended. To find that out the call may take TTL/6 longer, at most 5 s.
func WithWaitLimit(d time.Duration) Option {
	return func(o *options) { o.waitLimit = min(max(0, d), never/2) }
}

// WithoutQueue waits for the lock without a place in its queue, as a standby does: the call only reads
// the lock's own record until it can take it. It is not served in order, and may pass callers that are in
// the queue. A client that was the last holder lets others go first for about its PollEvery, unless the
// call is a try.
func WithoutQueue() Option { return func(o *options) { o.unqueued, o.yields = true, true } }

// WithTTL overrides Config.TTL for this lease. It must be a positive number of whole
// milliseconds. RenewEvery is scaled in proportion; RequestTimeout only if ttl is shorter,
// and PollEvery only if ttl is also below 30 s.
func WithTTL(ttl time.Duration) Option {
	if ttl <= 0 {
		return func(o *options) { o.err = fmt.Errorf("WithTTL: %s is not positive", ttl) }
	}
	return func(o *options) { o.ttl = ttl }
}

// WithOwner overrides Config.Owner for this lease, for example with the name of a job.
func WithOwner(owner string) Option { return func(o *options) { o.owner = owner } }

// WithManualRenewal turns off the heartbeat: the caller renews with Lease.Renew.
func WithManualRenewal() Option { return func(o *options) { o.manualRenewal = true } }

// WithDeleteOnRelease deletes the lock's record when the lock becomes idle. It is for
// single-use lock names. The data is lost and tokens restart at 1, so do not use them for
// fencing. Use it in all clients of the lock: one without it relies on tokens, and its Release
// of an expired lease may return nil although another client has held the lock since.
//
// If the network delays or repeats the write that created the record, it may be applied after
// the deletion. The lock is then blocked for one TTL.
func WithDeleteOnRelease() Option { return func(o *options) { o.deleteOnRelease = true } }

// WithMinHold makes Release, and so Do, wait until d has passed since the grant. It is for
// a short job that several hosts start at about the same time and only one should run. The
// wait ends early if the context is done, the lease is lost or the client is closed.
func WithMinHold(d time.Duration) Option { return func(o *options) { o.minHold = d } }

// WithWarning calls f on a goroutine of the client whenever the lease's remaining time
// drops to left because no renewal was confirmed.
func WithWarning(left time.Duration, f func(*Lease)) Option {
	if left <= 0 || f == nil {
		return func(o *options) { o.err = errors.New("WithWarning needs a positive duration and a function") }
	}
	return func(o *options) { o.warnLeft, o.warn = left, f }
}

// WithGrace declares that the holder stops its work d before its lease ends. The client then
// repeats an unanswered renewal in time for that, and not only in time for the end. The lease
// itself is no shorter, and a Handle does not include d. The default is the time given to
// WithWarning, or 0.
func WithGrace(d time.Duration) Option {
	if d < 0 {
		return func(o *options) { o.err = fmt.Errorf("WithGrace: %s is negative", d) }
	}
	return func(o *options) { o.grace = d }
}

// WithData stores data with the grant, as Lease.SetData would afterwards.
func WithData(data []byte) Option {
	e := &edit{content: content{data: slices.Clone(data)}, setData: true}
	return func(o *options) { o.edit = e }
}

// WithHealthCheck calls check before each renewal in the background. While it fails or blocks
// the lease is not renewed, so a holder whose work hangs loses the lock after a TTL, and the
// LostError has the check's error. Its context ends with the lease.
func WithHealthCheck(check func(context.Context) error) Option {
	return func(o *options) { o.healthCheck = check }
}

func (o *options) validate() error {
	switch {
	case o.mode != Exclusive && o.mode != Shared:
		return fmt.Errorf("mode %q is neither %q nor %q", o.mode, Exclusive, Shared)
	case o.minHold < 0, o.minHold > maxTTL:
		return fmt.Errorf("WithMinHold: %s is not between 0 and %s", o.minHold, maxTTL)
	case o.minHold > 0 && o.manualRenewal:
		return errors.New("WithMinHold cannot be combined with WithManualRenewal: nothing would renew the lease while Release waits")
	case o.healthCheck != nil && o.manualRenewal:
		return errors.New("WithHealthCheck cannot be combined with WithManualRenewal: nothing would call it")
	}
	return o.err
}

// withOptions returns the client for one call: c itself, or a copy with other settings
// that shares its state. The error matches ErrRefused.
func (c *Client) withOptions(o *options) (*Client, error) {
	err := o.validate()
	if err == nil && (o.ttl != 0 || o.owner != "") {
		other := *c
		other.cfg = c.cfg.scaledTo(cmp.Or(o.ttl, c.cfg.TTL))
		other.cfg.Owner = cmp.Or(o.owner, c.cfg.Owner)
		other.log = c.cfg.Logger.With("owner", other.cfg.Owner)
		c, err = &other, other.cfg.validate()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return c, nil
}

// scaledTo returns cfg for a lease of the given length.
func (cfg Config) scaledTo(ttl time.Duration) Config {
	scale := func(d, from time.Duration) time.Duration {
		high, low := bits.Mul64(uint64(min(d, from)), uint64(ttl))
		scaled, _ := bits.Div64(high, low, uint64(from))
		return max(1, time.Duration(scaled))
	}
	cfg.RenewEvery = scale(cfg.RenewEvery, cfg.TTL)
	cfg.RequestTimeout = min(cfg.RequestTimeout, scale(cfg.RequestTimeout, cfg.TTL))
	cfg.PollEvery = min(cfg.PollEvery, scale(cfg.PollEvery, cfg.waiterTTL())) // it does not grow beyond that TTL
	cfg.TTL = ttl
	return cfg
}
