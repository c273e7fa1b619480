package lock

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"
)

// Config holds the settings of a Client. The zero value works. The clients of a lock need
// not agree on any of them.
type Config struct {
	// Owner is a human-readable name of the client; it need not be unique. Default: a random id.
	Owner string
	// TTL is the length of a lease, in whole milliseconds: how long a dead holder blocks the lock.
	// A live one can be cut off from the store for about 0.9 TTL less RenewEvery. Default 10 s.
	TTL time.Duration
	// RenewEvery is the time between renewals. It must be at most TTL/3, which is the default.
	RenewEvery time.Duration
	// RequestTimeout is the longest wait for the store's answer to a request. Default TTL/2, since
	// no lease can be kept on a slower store. The wait is at most 15 s until the store has proved
	// slow. After a tenth of it, or two round trips, the request is sent again beside the first.
	// That delay then doubles, but shrinks again for a renewal whose lease is about to end.
	RequestTimeout time.Duration
	// PollEvery is the longest time between two reads of a waiter that does not watch the
	// record. It reads more often while the lock changes hands quickly. Default TTL/10, at
	// most 3 s.
	PollEvery time.Duration
	// LockDelay is how much longer than its TTL a holder blocks the lock if it dies or is cut
	// off, in whole milliseconds, like Chubby's lock-delay. It protects a resource that cannot
	// check fencing tokens from requests that are still in flight. A release is not delayed.
	LockDelay time.Duration
	// MaxClockDriftPPM is how fast or slow this process's clock may run, in parts per million.
	// Mutual exclusion depends on it. Default 10,000 (1 %); NTP stays below 500.
	MaxClockDriftPPM int64
	// MaxClockSkew, if positive, enables takeover by wall clock, and is how far this process's
	// wall clock may be from true time. It is for clients that exit before they could observe a
	// dead holder for a whole TTL, such as cron jobs and serverless functions.
	//
	// The client then stores the expiry time of its leases, and takes over at once from a holder
	// whose stored expiry has passed: TTL plus the skews of both after the last heartbeat. A
	// holder without this setting is never taken over that way. If a clock exceeds its bound,
	// two leases can overlap, and only fencing tokens protect the resource.
	MaxClockSkew time.Duration
	// FirstToken is the least token that this client grants, at most 2^62. Set it in all clients
	// of a lock that moves to another store, above the last token of the old one. See also Prune.
	FirstToken uint64
	// Logger receives grants, takeovers, lost leases and failed requests. Default: no logging.
	Logger *slog.Logger
	// Hooks are callbacks for metrics.
	Hooks Hooks
	// Runtime and WallClock replace the host's clocks and scheduler, as in a simulator.
	// Default: SystemRuntime and time.Now. Without MaxClockSkew, WallClock only dates
	// heartbeats for Inspect.
	Runtime   Runtime
	WallClock func() time.Time
}

// Hooks are called with no mutex held, and may be called concurrently. A hook that blocks
// delays its own call or heartbeat, but never the notice of a loss. If a hook panics within
// Acquire, the client releases the lock; on a background goroutine, the program crashes.
// Only Lost, Conflict, Reset and the hooks of a renewal in the background, may call Close.
type Hooks struct {
	// Waiting is called once in each Acquire that has to wait. The error names the holder.
	// It may be skipped for a wait behind a call of this client that is not yet in the record.
	Waiting func(*HeldError)
	// Granted is called before Acquire or Adopt returns a lease.
	Granted func(*Lease)
	// Acquiring is called when an Acquire begins. Waited is called before it returns, with the
	// time that it took and its error.
	Acquiring func(name string)
	Waited    func(name string, d time.Duration, err error)
	// Conflict is called in the background for each write that has lost to another.
	Conflict func(name string)
	// Lost is called after a lease has ended without having been released.
	Lost func(*Lease, *LostError)
	// Reset is called in the background when the client sees the token of a lock go back.
	Reset func(*ResetError)
	// RenewStart and RenewEnd are called before and after each renewal. The error is that of
	// Lease.Renew.
	RenewStart func(*Lease)
	RenewEnd   func(*Lease, error)
}

// WithDefaults returns cfg with its zero fields set to their defaults, as New does.
func (cfg Config) WithDefaults() Config {
	cfg.TTL = cmp.Or(cfg.TTL, 10*time.Second)
	cfg.RenewEvery = cmp.Or(cfg.RenewEvery, cfg.TTL/3)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, cfg.TTL/2)
	cfg.PollEvery = cmp.Or(cfg.PollEvery, min(cfg.TTL, maxWaiterTTL)/10)
	cfg.MaxClockDriftPPM = cmp.Or(cfg.MaxClockDriftPPM, 10_000)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Runtime == nil {
		cfg.Runtime = SystemRuntime{}
	}
	if cfg.WallClock == nil {
		cfg.WallClock = systemWallClock
	}
	return cfg
}

func (cfg *Config) validate() error {
	switch {
	case cfg.TTL < 0, cfg.TTL > maxTTL, cfg.TTL%time.Millisecond != 0:
		return fmt.Errorf("TTL %s must be whole milliseconds, more than 0 and at most %s", cfg.TTL, maxTTL)
	case cfg.LockDelay < 0, cfg.LockDelay > maxTTL-cfg.TTL, cfg.LockDelay%time.Millisecond != 0:
		return fmt.Errorf("LockDelay %s must be whole milliseconds, not negative, and with TTL %s at most %s", cfg.LockDelay, cfg.TTL, maxTTL)
	case cfg.RenewEvery < 0, cfg.PollEvery < 0, cfg.RequestTimeout < 0:
		return fmt.Errorf("RenewEvery %s, PollEvery %s and RequestTimeout %s must not be negative",
			cfg.RenewEvery, cfg.PollEvery, cfg.RequestTimeout)
	case cfg.RenewEvery > cfg.TTL/3:
		return fmt.Errorf("RenewEvery %s must be at most a third of TTL %s", cfg.RenewEvery, cfg.TTL)
	case cfg.RequestTimeout > cfg.TTL:
		return fmt.Errorf("RequestTimeout %s must not exceed TTL %s", cfg.RequestTimeout, cfg.TTL)
	case cfg.MaxClockDriftPPM < 0, cfg.MaxClockDriftPPM > 500_000:
		return fmt.Errorf("MaxClockDriftPPM %d must be between 0 and 500000", cfg.MaxClockDriftPPM)
	case cfg.FirstToken > 1<<62: // resources store tokens as signed integers
		return fmt.Errorf("FirstToken %d must be at most 2^62", cfg.FirstToken)
	case cfg.MaxClockSkew < 0, cfg.MaxClockSkew > maxTTL:
		return fmt.Errorf("MaxClockSkew %s must be between 0 and %s", cfg.MaxClockSkew, maxTTL)
	}
	return nil
}

// recordTTL returns the TTL of a holder's entry, for which others wait.
func (cfg *Config) recordTTL() time.Duration { return cfg.TTL + cfg.LockDelay }

// moment returns a time that is long enough for a few statements, and short beside the TTL.
func (cfg *Config) moment() time.Duration { return cfg.waiterTTL() / 100 }

// instant returns a time that waiters do not notice, since it is short beside their polls.
func (cfg *Config) instant() time.Duration { return cfg.PollEvery / 10 }

// waiterTTL returns the TTL of a ticket.
func (cfg *Config) waiterTTL() time.Duration { return min(cfg.TTL, maxWaiterTTL) }
