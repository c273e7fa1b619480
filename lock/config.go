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
	// TTL is the length of a lease, in whole milliseconds and at most 366 days: how long a dead
	// holder blocks the lock. A live one can be cut off from the store for half of it, with the other
	// defaults. Default 30 s, of which half outlasts the election of a new leader in the usual stores.
	TTL time.Duration
	// RenewEvery is the time between renewals. It must be at most TTL/3, which is the default.
	RenewEvery time.Duration
	// RequestTimeout is the longest wait for the store's answer to one request, at most TTL. Default
	// TTL/2, since no lease can be kept on a slower store. Meanwhile the request is sent again: after a
	// twentieth of the TTL, at most 1.5 s, and then at growing intervals of up to a fifth of the TTL.
	RequestTimeout time.Duration
	// PollEvery is the longest pause of a waiter that cannot watch the store, or that keeps losing
	// races for the lock. Its first pauses are shorter. Default TTL/10, at most 3 s.
	PollEvery time.Duration
	// Fair serves waiters in order. Each stores a ticket, and renews it like a lease of TTL, at most
	// 30 s. If A's ticket is stored before B calls, and A keeps it alive, B is not granted first,
	// unless both are readers. B must set Fair too, and may be a try.
	//
	// A waiter that dies delays the others by up to the ttl of its ticket, and many that die by up
	// to twice that. With shared mode it may cost a whole TTL, even if that is longer than 30 s.
	// So while waiters keep dying, a client that only tries may never be granted the lock.
	// The store must be a Scanner, or New fails.
	Fair bool
	// MaxClockDriftPPM is how fast or slow this process's clock may run, in parts per million.
	// Mutual exclusion depends on it. Default 10,000 (1 %), at most 500,000; NTP stays below 500.
	MaxClockDriftPPM int64
	// MaxClockSkew, if positive, enables takeover by wall clock, and is how far this process's
	// wall clock may be from true time. It is for clients that cannot spare a whole TTL to observe
	// a dead holder, such as serverless functions with a short time limit.
	//
	// The client then stores the expiry time of its leases, and takes over at once from a holder
	// whose stored expiry has passed: TTL plus the skews of both after the last heartbeat. A
	// holder without this setting is never taken over that way. If a clock exceeds its bound,
	// two leases can overlap, and only fencing tokens protect the resource.
	MaxClockSkew time.Duration
	// FirstToken is the least token that this client grants, at most 2^62. Set it in all clients
	// of a lock that moves to another store, above the last token of the old one. See also Prune.
	FirstToken uint64
	// Logger receives grants, lost leases and failed requests. At level Error it is told that a token
	// went back, that a valid lease was taken away, or that a call had no time to replace a dead holder.
	// By default those go to slog.Default, and the rest nowhere.
	Logger *slog.Logger
	// Hooks are callbacks for metrics.
	Hooks Hooks
	// Runtime and WallClock replace the host's clocks and scheduler, as in a simulator.
	// Default: SystemRuntime and time.Now. Without MaxClockSkew, WallClock only dates
	// heartbeats, and decides whether a try stays to watch a holder.
	Runtime   Runtime
	WallClock func() time.Time
}

// Hooks are called with no mutex held, and may be called concurrently. A hook that blocks
// delays its own call or heartbeat, but never the notice of a loss. If a hook panics within
// Acquire, the client releases the lock; on a background goroutine, the program crashes.
// Only Lost and Reset may call Close.
type Hooks struct {
	// Waiting is called once in each Acquire that has to wait. The error names the holder. A try
	// calls it if it stays to watch a holder that seems dead, which takes up to the error's FreeIn.
	Waiting func(*HeldError)
	// Granted is called before Acquire returns a lease.
	Granted func(*Lease)
	// Acquiring is called when an Acquire begins. Waited is called before it returns, with the
	// time that it took and its error.
	Acquiring func(name string)
	Waited    func(name string, d time.Duration, err error)
	// Conflict is called for each write of a lock's record that conflicts. One that was to create
	// the record does not count, because a client may only have guessed that there is none.
	Conflict func(name string)
	// Lost is called after a lease has ended without having been released.
	Lost func(*Lease, *LostError)
	// Reset is called in the background when a call has found a lower token in the lock's record than
	// the client had seen there before. The lease of that call has a token above both.
	Reset func(*ResetError)
	// RenewStart and RenewEnd are called before and after each renewal. The error is that of
	// Lease.Renew.
	RenewStart func(*Lease)
	RenewEnd   func(*Lease, error)
}

// WithDefaults returns cfg with its zero fields set to their defaults, as New does.
func (cfg Config) WithDefaults() Config {
	cfg.TTL = cmp.Or(cfg.TTL, 30*time.Second)
	cfg.RenewEvery = cmp.Or(cfg.RenewEvery, cfg.TTL/3)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, cfg.TTL/2)
	cfg.PollEvery = cmp.Or(cfg.PollEvery, cfg.pace()/10)
	cfg.MaxClockDriftPPM = cmp.Or(cfg.MaxClockDriftPPM, 10_000)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(errorsOnly{slog.Default().Handler()}))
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

// freshLease returns how much of a new lease should be left when Acquire returns it. With less, the
// caller might lose the lease before its first renewal is answered.
func (cfg *Config) freshLease() time.Duration { return cfg.TTL / 2 }

// maxPace is the TTL above which a client reacts no more slowly.
const maxPace = 30 * time.Second

// pace returns the ttl of a ticket. The other times below are fractions of it.
func (cfg *Config) pace() time.Duration { return min(cfg.TTL, maxPace) }

// answerLimit returns how long a call that must not wait goes on repeating a request.
func (cfg *Config) answerLimit() time.Duration { return cfg.pace() / 2 }

// overtime returns how long a call that has to end still waits for an answer of the store.
func (cfg *Config) overtime() time.Duration { return cfg.pace() / 6 }

// repeatGap returns the shortest time between two copies of a request that has no answer.
func (cfg *Config) repeatGap() time.Duration { return cfg.pace() / 20 }

// instant returns a time that is long enough for a few statements, and short beside the TTL.
func (cfg *Config) instant() time.Duration { return cfg.pace() / 100 }
