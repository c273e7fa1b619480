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
	tied          bool // the lease's context ends with the caller's
}

// WaitLimit bounds how long Acquire waits. If the lock is not granted within d,
// Acquire returns an error that matches ErrWaitLimit: a *HeldError if another
// client is known to hold the lock. To be sure of that, Acquire first gives up its place in
// the queue, which takes one more request. Zero means no limit.
func WaitLimit(d time.Duration) AcquireOption { return func(o *acquireOptions) { o.waitLimit = d } }

// ManualRenewal turns off the heartbeat: the caller renews with Lease.Renew. A
// lease that is not renewed ends TTL after the request that earned it was sent.
func ManualRenewal() AcquireOption { return func(o *acquireOptions) { o.manualRenewal = true } }

// InMode acquires the lock in the given mode. The default is Exclusive.
//
// Shared holders exclude exclusive ones, but not each other. Those that hold the lock
// at the same time have the same fencing token. While somebody waits for the lock in
// exclusive mode, no further shared holder is let in. A writer becomes a reader
// with Lease.Downgrade. A reader cannot become a writer: see ErrUpgrade.
func InMode(m Mode) AcquireOption { return func(o *acquireOptions) { o.mode = m } }

// DeleteOnRelease removes the record of the lock when it is released and nobody waits, for
// locks whose names are used once. The data is lost, and tokens begin again at 1: do not
// use them with a resource that compares tokens.
//
// A request that arrives after the removal may create the record again, which then blocks the
// lock for one TTL. A lease with a session (Config.Sessions) would block it for as long as the
// client lives, so this option has none, and everybody who uses the lock must give it.
func DeleteOnRelease() AcquireOption { return func(o *acquireOptions) { o.deleteRecord = true } }

// Warn calls f when the lease has only the given time left because no renewal was
// confirmed, and again each time that this happens after a renewal. It is called even if a
// renewal hangs, on the task that watches the end of the lease: it must return quickly, and
// must not call Lease.Release, Lease.Abandon or Client.Close, which wait for that task.
func Warn(left time.Duration, f func(*Lease)) AcquireOption {
	return func(o *acquireOptions) { o.warnLeft, o.warn = left, f }
}

// WithTTL gives this lease another length than Config.TTL, in whole milliseconds. RenewEvery,
// RequestTimeout and PollEvery change in proportion. Such a lease is renewed by itself, and not with
// the client's session. Zero means Config.TTL.
func WithTTL(ttl time.Duration) AcquireOption { return func(o *acquireOptions) { o.ttl = ttl } }

// WithOwner names another owner than Config.Owner for this lease, such as the job that it is for.
func WithOwner(owner string) AcquireOption { return func(o *acquireOptions) { o.owner = owner } }

// MinHold makes Release, and so Do, wait until d has passed since the grant. It is for a short job that
// several machines try to start at about the same time, and only one is to run. The lease stays valid
// meanwhile. The wait ends early with the context of Release or Do, with the lease, and with Client.Close.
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
		return fmt.Errorf("MinHold %s does not go with ManualRenewal: nobody would renew the lease while Release waits", o.minHold)
	}
	return nil
}

// with returns the client of one Acquire: c itself, or a copy with other settings that shares all else with c.
func (c *Client) with(o *acquireOptions) (*Client, error) {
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

// scaledTo returns the settings for leases of another length.
func (cfg Config) scaledTo(ttl time.Duration) Config {
	for _, d := range []*time.Duration{&cfg.RenewEvery, &cfg.RequestTimeout, &cfg.PollEvery} {
		high, low := bits.Mul64(uint64(min(*d, cfg.TTL)), uint64(ttl))
		scaled, _ := bits.Div64(high, low, uint64(cfg.TTL))
		*d = max(1, time.Duration(scaled))
	}
	cfg.TTL, cfg.Sessions = ttl, false
	return cfg
}
