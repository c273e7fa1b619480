package lock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Config holds the settings of a Client. The zero value works.
type Config struct {
	// Owner is a human-readable name of the holder; it need not be unique. Default:
	// the client's random id.
	Owner string
	// TTL is the length of a lease, in whole milliseconds: how long a holder can be
	// cut off from the store without losing the lock, and how long others wait, plus
	// drift, after the last heartbeat of a holder that died. Default 10 s.
	TTL time.Duration
	// RenewEvery is the time from sending one successful renewal to sending the
	// next. It must be at most TTL/3, which is the default.
	RenewEvery time.Duration
	// RequestTimeout bounds a single request to the store. After a timeout the
	// outcome is unknown, and the client reads the record. Default TTL/6.
	RequestTimeout time.Duration
	// PollEvery is how often a waiting Acquire reads the record, plus or minus a
	// quarter, if the store is not a Watcher. Default TTL/10. A waiter near its turn
	// reads at least every TTL/10, so as not to miss it.
	PollEvery time.Duration
	// Sessions makes the client renew one session instead of each lock that it holds,
	// which saves requests from about three locks on. In return, a takeover from a
	// dead holder may take up to TTL/4 longer. A lease acquired with ManualRenewal,
	// DeleteOnRelease or its own TTL has no session.
	Sessions bool
	// LockDelay is how much longer contenders wait before they take over from a
	// holder that died or was partitioned, in whole milliseconds, like Chubby's
	// lock-delay. It protects a resource that cannot check fencing tokens from
	// requests that the holder sent before its lease expired, if they arrive within
	// that time. A released lock is free at once.
	LockDelay time.Duration
	// MaxClockDriftPPM is how fast or slow, in parts per million, the Runtime clock
	// of any process may run; mutual exclusion holds within this bound. All clients
	// of a lock must use the same value. Default 10,000 (1 %); a clock disciplined
	// by NTP stays below 500.
	MaxClockDriftPPM int64
	// Logger receives grants, takeovers, lost leases and failed requests; the first
	// of consecutive failures is a warning. Default: no logging.
	Logger *slog.Logger
	// Hooks are callbacks for waits, grants, renewals and lost leases.
	Hooks Hooks
}

// Hooks are called by a Client on its own goroutines, with no mutex held, for metrics
// and logs. They must return quickly and must not call Lease.Release, Lease.Abandon
// or Client.Close.
type Hooks struct {
	// Waiting is called once in each Acquire that finds the lock held. The error
	// names the holder.
	Waiting func(*HeldError)
	// Granted is called before Acquire returns a lease.
	Granted func(*Lease)
	// Lost is called when a lease ends without having been released.
	Lost func(*Lease, *LostError)
	// RenewStart is called before a renewal is sent.
	RenewStart func(*Lease)
	// RenewEnd is called with the result of a renewal: nil, an error that matches
	// ErrLost, or another error, after which the outcome is unknown.
	RenewEnd func(*Lease, error)
}

// WithDefaults returns cfg with its zero fields set to their defaults, as New does.
func (cfg Config) WithDefaults() Config {
	if cfg.TTL == 0 {
		cfg.TTL = 10 * time.Second
	}
	if cfg.RenewEvery == 0 {
		cfg.RenewEvery = cfg.TTL / 3
	}
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = cfg.TTL / 6
	}
	if cfg.PollEvery == 0 {
		cfg.PollEvery = cfg.TTL / 10
	}
	if cfg.MaxClockDriftPPM == 0 {
		cfg.MaxClockDriftPPM = 10_000
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return cfg
}

func (cfg Config) validate() error {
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
	}
	return nil
}

// recordTTL returns the TTL written to the record, which contenders wait for.
func (cfg *Config) recordTTL() time.Duration { return cfg.TTL + cfg.LockDelay }

// Client acquires locks in one store. It is safe for concurrent use; one per
// process and store is enough. Locks are not reentrant: two calls of Acquire with
// the same name exclude each other, even on the same Client.
type Client struct {
	store   Store
	watcher Watcher // nil if the store cannot watch
	rt      Runtime
	cfg     Config
	rules   rules
	id      string
	caps    Capabilities
	log     *slog.Logger
	*clientState
}

// clientState is the mutable state of a Client. The copies made by withOptions share it.
type clientState struct {
	mu         sync.Mutex // never held over a Store or Runtime call
	attempts   uint64
	views      viewCache
	leases     map[*Lease]struct{}
	session    *Lease                             // the last session, or nil
	acquires   map[uint64]context.CancelCauseFunc // Acquires in progress, by serial
	background []backgroundTask
	closeState
}

// New returns a Client. It sends no request.
func New(store Store, rt Runtime, cfg Config) (*Client, error) {
	if store == nil || rt == nil {
		return nil, errors.New("lock: New needs a Store and a Runtime")
	}
	cfg = cfg.WithDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	r, err := rulesFor(rt)
	if err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	c := &Client{
		store: store,
		rt:    rt,
		cfg:   cfg,
		rules: r,
		id:    strconv.FormatUint(rt.Uint64(), 16),
		caps:  CapabilitiesOf(store),

		clientState: &clientState{leases: map[*Lease]struct{}{}, acquires: map[uint64]context.CancelCauseFunc{}},
	}
	if c.caps.Watch {
		c.watcher, _ = store.(Watcher)
	}
	if c.cfg.Owner == "" {
		c.cfg.Owner = c.id
	}
	c.log = cfg.Logger.With("owner", c.cfg.Owner)
	return c, nil
}

// Info is a snapshot of a lock's record.
type Info struct {
	Name string
	// Token is the fencing token of the last grant, or 0 if there was none.
	Token   uint64
	Mode    Mode
	Holders []HolderInfo
	// Data and Attributes were stored by a holder and outlive its lease.
	Data       []byte
	Attributes map[string]string
	Revision   Revision
}

// Held reports whether the record names a holder, which may have died since.
func (i Info) Held() bool { return len(i.Holders) > 0 }

// HolderInfo describes one holder.
type HolderInfo struct {
	ID    string
	Owner string
	TTL   time.Duration
	Seq   uint64 // heartbeat sequence number; increases with each renewal
}

// Inspect reads the record of a lock without trying to acquire it. For a lock that
// was never granted it returns an Info with token 0. The error is the store's or a
// *FormatError.
func (c *Client) Inspect(ctx context.Context, name string) (Info, error) {
	if err := checkName(name); err != nil {
		return Info{}, err
	}
	v, err := c.read(ctx, name, nil)
	if err != nil {
		return Info{}, fmt.Errorf("inspect lock %q: %w", name, err)
	}
	s := v.state
	info := Info{
		Name: name, Token: s.token, Mode: s.mode, Revision: v.rev,
		Data: slices.Clone(s.data), Attributes: map[string]string{},
	}
	for k, value := range s.attributes {
		info.Attributes[k] = value
	}
	for _, h := range s.holders {
		info.Holders = append(info.Holders, HolderInfo{h.id, h.owner, h.ttl, h.seq})
	}
	return info, nil
}

// List returns the sorted names of the locks that begin with prefix; "" matches all.
// It includes free locks, whose records keep the last token; use Inspect to find the
// holder. List is meant for operators and tools: the result may be stale by the time
// it returns.
//
// It fails with ErrRefused if the store is not a Lister. Only ctx bounds the request;
// RequestTimeout does not apply.
func (c *Client) List(ctx context.Context, prefix string) ([]string, error) {
	lister, ok := c.store.(Lister)
	if !ok {
		return nil, fmt.Errorf("list locks: %w: %T cannot list its keys", ErrRefused, c.store)
	}
	names, err := lister.List(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("list locks %q: %w", prefix, err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, sessionPrefix) })
	slices.Sort(names)
	return names, nil
}

// ForceRelease frees a lock whose last grant has the given token, regardless of its
// holder. It is for an operator who knows that the holder is gone. A live holder
// considers its lease valid until its next renewal fails; only fencing tokens protect
// a resource from it.
//
// The error matches ErrConflict if the lock has since been granted again, and
// ErrRefused if the holder uses a session. The message then names the session, which
// can be released in the same way.
func (c *Client) ForceRelease(ctx context.Context, name string, token uint64) error {
	if err := checkName(name); err != nil {
		return err
	}
	for {
		v, err := c.read(ctx, name, nil)
		if err != nil {
			return fmt.Errorf("force release of lock %q: %w", name, err)
		}
		if v.state.token != token {
			return fmt.Errorf("force release of lock %q: the last grant has token %d, not %d: %w", name, v.state.token, token, ErrConflict)
		}
		if len(v.state.holders) == 0 {
			return nil
		}
		for _, h := range v.state.holders {
			if h.session != "" {
				return fmt.Errorf("force release of lock %q: its holder has a session and would not notice; "+
					"release the lock %q instead, which ends all leases of that client: %w", name, h.session, ErrRefused)
			}
		}
		switch _, err := c.write(ctx, name, v, v.state.heldBy("", token)); {
		case err == nil:
			return nil
		case !errors.Is(err, ErrConflict):
			return fmt.Errorf("force release of lock %q: %w", name, err)
		}
	}
}

// leaseEnd returns when the lease obtained by writing h expires for this client.
func (c *Client) leaseEnd(sentAt, repliedAt time.Duration, h holder) time.Duration {
	return c.rules.leaseEnd(sentAt, repliedAt, h.ttl-c.cfg.LockDelay, c.cfg.MaxClockDriftPPM)
}

// nextSerial returns the serial number of a new attempt.
func (c *Client) nextSerial() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.attempts++
	return c.attempts
}

// newID returns the id of a grant that is about to be requested. It is drawn only
// then because a process may be cloned with its memory, for example by starting
// one snapshot of a virtual machine twice: clones that wait with the same id would
// take each other's grant for their own.
func (c *Client) newID(serial uint64) string {
	id := make([]byte, 0, 40) // on the stack, unlike a concatenation
	id = strconv.AppendUint(id, c.rt.Uint64(), 16)
	id = append(id, '-')
	return string(strconv.AppendUint(id, serial, 10))
}

// read reads a lock's record within RequestTimeout. A missing record is a free lock
// with token 0.
func (c *Client) read(ctx context.Context, name string, before *view) (*view, error) {
	ctx, stop := withTimeout(ctx, c.rt, c.cfg.RequestTimeout, errRequestTimeout)
	rec, err := c.store.Get(ctx, name)
	stop()
	return c.viewOf(name, before, rec, err)
}

// viewOf converts the result of a read or a Wait to a view.
func (c *Client) viewOf(name string, before *view, rec Record, err error) (*view, error) {
	switch {
	case errors.Is(err, ErrNotFound):
		return &view{state: &state{}}, nil
	case err != nil:
		return nil, err
	}
	return c.observe(name, before, rec)
}

func (c *Client) observe(name string, before *view, rec Record) (*view, error) {
	if rec.Revision == "" {
		return &view{state: &state{}}, nil
	}
	if before != nil && before.rev == rec.Revision {
		return before, nil
	}
	s, err := decodeState(rec.Value)
	if err != nil {
		return nil, &FormatError{Name: name, Detail: err.Error()}
	}
	return c.rules.observe(before, rec.Revision, s, c.rt.Now()), nil
}

// write replaces a lock's record within RequestTimeout. If the store returns the
// current record with a conflict, write returns it as a view along with the error.
func (c *Client) write(ctx context.Context, name string, before *view, next *state) (now *view, err error) {
	ctx, stop := withTimeout(ctx, c.rt, c.cfg.RequestTimeout, errRequestTimeout)
	rev, err := c.store.CompareAndSwap(ctx, name, before.rev, withHeadroom(before.state, next))
	stop()
	if err == nil {
		return c.rules.observe(before, rev, next, c.rt.Now()), nil
	}
	var conflict *ConflictError
	if errors.As(err, &conflict) && conflict.Known {
		current, formatErr := c.observe(name, before, conflict.Current)
		if formatErr != nil {
			return nil, formatErr
		}
		return current, err
	}
	return nil, err
}

var errRequestTimeout = errors.New("the store did not answer in time")

func checkName(name string) error {
	if name == "" {
		return fmt.Errorf("lock name is empty: %w", ErrRefused)
	}
	return nil
}
