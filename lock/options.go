package lock

import (
	"cmp"
	"fmt"
	"math/bits"
	"time"
)

// AcquireOption configures a single call of Acquire, TryAcquire or Do.
type AcquireOption func(*acquireOptions)

type acquireOptions struct {
	try           bool
	waitLimit     time.Duration
	manualRenewal bool
	mode          Mode
	deleteRecord  bool
	isSession     bool // the lease is a session
	warnLeft      time.Duration
	warn          func(*Lease)
	ttl           time.Duration
	owner         string
	minHold       time.Duration
	scoped        bool // the lease's context ends with the caller's
}

// WaitLimit bounds how long Acquire waits. If the lock is not granted within d,
// Acquire returns an error that matches ErrWaitLimit: a *HeldError if another client
// is known to hold the lock. To be sure of that, Acquire first leaves the queue,
// which takes one more request. Zero means no limit.
func WaitLimit(d time.Duration) AcquireOption { return func(o *acquireOptions) { o.waitLimit = d } }

// ManualRenewal turns off the heartbeat: the caller renews with Lease.Renew. A lease
// that is not renewed ends TTL after its last successful write was sent.
func ManualRenewal() AcquireOption { return func(o *acquireOptions) { o.manualRenewal = true } }

// InMode acquires the lock in the given mode. The default is Exclusive.
//
// Shared holders (readers) exclude exclusive ones (writers), but not each other.
// Concurrent readers have the same fencing token. While a writer waits, no new reader
// is admitted. A writer becomes a reader with Lease.Downgrade. A reader cannot become
// a writer: see ErrUpgrade.
func InMode(m Mode) AcquireOption { return func(o *acquireOptions) { o.mode = m } }

// DeleteOnRelease deletes the lock's record when it is released with no waiters. It
// is for single-use lock names. The data is lost and tokens restart at 1, so do not
// use them for fencing.
//
// A delayed request may recreate the record, which then blocks the lock for one TTL.
// With a session (Config.Sessions) it would block the lock for as long as the client
// lives, so this option disables sessions, and every client of the lock must use it.
func DeleteOnRelease() AcquireOption { return func(o *acquireOptions) { o.deleteRecord = true } }

// Warn calls f whenever the time remaining on the lease drops to left because no
// renewal was confirmed, even if a renewal hangs. f runs on the goroutine that
// watches the lease's expiry. It must return quickly, and must not call
// Lease.Release, Lease.Abandon or Client.Close, which wait for that goroutine.
func Warn(left time.Duration, f func(*Lease)) AcquireOption {
	return func(o *acquireOptions) { o.warnLeft, o.warn = left, f }
}

// WithTTL overrides Config.TTL for this lease, in whole milliseconds. RenewEvery,
// RequestTimeout and PollEvery are scaled in proportion. Such a lease is renewed on
// its own, not through the client's session. Zero means Config.TTL.
func WithTTL(ttl time.Duration) AcquireOption { return func(o *acquireOptions) { o.ttl = ttl } }

// WithOwner overrides Config.Owner for this lease, for example with the name of a job.
func WithOwner(owner string) AcquireOption { return func(o *acquireOptions) { o.owner = owner } }

// MinHold makes Release, and so Do, wait until d has passed since the grant, like
// ShedLock's lockAtLeastFor. It is for a short job that several hosts start at about
// the same time and only one should run. The lease stays valid meanwhile. The wait
// ends early if the context of Release or Do is done, the lease is lost or the client
// is closed.
func MinHold(d time.Duration) AcquireOption { return func(o *acquireOptions) { o.minHold = d } }

func (o *acquireOptions) validate() error {
	switch {
	case o.waitLimit < 0:
		return fmt.Errorf("wait limit %s is negative", o.waitLimit)
	case o.mode != Exclusive && o.mode != Shared:
		return fmt.Errorf("mode %q is neither %q nor %q", o.mode, Exclusive, Shared)
	case o.minHold < 0, o.minHold > maxTTL:
		return fmt.Errorf("MinHold %s must be between 0 and %s", o.minHold, maxTTL)
	case o.minHold > 0 && o.manualRenewal:
		return fmt.Errorf("MinHold %s cannot be combined with ManualRenewal: nothing would renew the lease while Release waits", o.minHold)
	}
	return nil
}

// withOptions returns the client for one Acquire: c itself, or a copy with other
// settings that shares c's state.
func (c *Client) withOptions(o *acquireOptions) (*Client, error) {
	if err := o.validate(); err != nil || o.ttl == 0 && o.owner == "" {
		return c, err
	}
	other := *c
	if o.ttl != 0 && o.ttl != c.cfg.TTL {
		other.cfg = c.cfg.scaledTo(o.ttl)
	}
	other.cfg.Owner = cmp.Or(o.owner, c.cfg.Owner)
	other.log = c.cfg.Logger.With("owner", other.cfg.Owner)
	return &other, other.cfg.validate()
}

// scaledTo returns cfg with its intervals scaled to ttl, and without sessions.
func (cfg Config) scaledTo(ttl time.Duration) Config {
	for _, d := range []*time.Duration{&cfg.RenewEvery, &cfg.RequestTimeout, &cfg.PollEvery} {
		high, low := bits.Mul64(uint64(min(*d, cfg.TTL)), uint64(ttl))
		scaled, _ := bits.Div64(high, low, uint64(cfg.TTL))
		*d = max(1, time.Duration(scaled))
	}
	cfg.TTL, cfg.Sessions = ttl, false
	return cfg
}
