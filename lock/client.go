package lock

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// Client acquires locks in one store. It is safe for concurrent use; one per process and
// store is enough. Locks are not reentrant: two calls of Acquire with the same name exclude
// each other, even on the same Client.
type Client struct {
	cfg     Config
	rt      Runtime
	link    link
	watcher Watcher // nil if the store cannot watch
	seen    sightings
	past    pastGrants
	tokens  seenTokens
	// reportedNoTime is set by the first call of call.reportNoTime.
	reportedNoTime atomic.Bool

	// Close waits for these: the calls of Acquire and the functions that run under a lock; the
	// heartbeats, releases and cleanups; and, only briefly, the callbacks that may call Close.
	calls, tasks, callbacks group
	// onClose stops the calls and leases, and onGiveUp the cleanups.
	onClose, onGiveUp stopList

	mu         sync.Mutex
	leftBehind []error // of the releases and cleanups that have failed since Close was called
}

// New returns a Client for the locks in store. It sends no request. The error names an
// invalid setting, or says why the store cannot support Config.Fair.
func New(store Store, cfg Config) (*Client, error) {
	if store == nil {
		return nil, errors.New("lock: New needs a Store")
	}
	cfg = cfg.WithDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("lock: %w", err)
	}
	if err := CanScan(store); err != nil && cfg.Fair {
		return nil, fmt.Errorf("lock: this store cannot keep waiters in order, and works only without Fair: %w", err)
	}
	if cfg.Owner == "" {
		cfg.Owner = strconv.FormatUint(cfg.Runtime.Uint64(), 16)
	}
	cfg.Logger = cfg.Logger.With("owner", cfg.Owner)
	tooSlow := fmt.Errorf("%w: it is down, or too slow for TTL %s and RequestTimeout %s", errUnanswered, cfg.TTL, cfg.RequestTimeout)
	c := &Client{cfg: cfg, rt: cfg.Runtime, link: link{store: store, tooSlow: tooSlow}}
	if CapabilitiesOf(store).Watch {
		c.watcher, _ = store.(Watcher)
	}
	return c, nil
}

// Close shuts the client down. It releases all leases, and makes every Acquire in progress return
// ErrClosed. It waits for these calls and for the client's background tasks, so the process may exit
// when it returns. It returns an error for each lock that it could not free; those expire.
//
// Close never frees a lock under a running Do. It cancels the context of the lease
// with cause ErrClosed, and waits for the release for up to a TTL. If it has to stop waiting, as when
// the function of Do itself calls Close, it returns an error, and the lease is renewed until the
// function returns.
//
// Close also stops waiting when ctx is done, or when the store has answered nothing for a sixth of
// the TTL, at most 5 s. If ctx is done already, Close still works for up to half a TTL, at most 15 s.
// It may be called again, but does not resume a release that it has given up.
func (c *Client) Close(ctx context.Context) error {
	c.onClose.stopAll()
	ctx, stop := orBriefly(ctx, &c.cfg)
	defer stop()
	var errs []error
	if !c.calls.wait(ctx, c.rt, c.cfg.TTL) {
		errs = append(errs, errStillBusy)
	} else if !c.awaitTasks(ctx) {
		errs = append(errs, errStillSending)
	}
	if len(errs) > 0 {
		c.onGiveUp.stopAll()
		c.tasks.wait(context.WithoutCancel(ctx), c.rt, c.cfg.instant())
	}
	c.callbacks.wait(ctx, c.rt, c.cfg.instant())
	c.mu.Lock()
	defer c.mu.Unlock()
	errs = append(errs, c.leftBehind...)
	c.leftBehind = nil
	return errors.Join(errs...)
}

// awaitTasks waits for the background tasks as long as the store keeps answering, but at most a TTL,
// and reports whether they have ended.
func (c *Client) awaitTasks(ctx context.Context) bool {
	began := c.rt.Now()
	for lastNews := began; lastNews < began+c.cfg.TTL; {
		roundTrip, _ := c.link.lastAnswer()
		if c.tasks.wait(ctx, c.rt, lastNews+max(c.cfg.overtime(), 2*roundTrip)-c.rt.Now()) {
			return true
		}
		_, answeredAt := c.link.lastAnswer()
		if answeredAt <= lastNews || ctx.Err() != nil {
			break
		}
		lastNews = answeredAt
	}
	return false
}

// orBriefly returns ctx or, if that is done, a context with its values that lasts for the answer limit.
func orBriefly(ctx context.Context, cfg *Config) (_ context.Context, stop func()) {
	if ctx.Err() == nil {
		return ctx, func() {}
	}
	return withTimeout(context.WithoutCancel(ctx), cfg.Runtime, cfg.answerLimit(), errUnanswered)
}

// cleanUp runs f in the background, to free a key that the caller no longer waits for. The context
// of f has the values of ctx, and ends after limit or when Close gives up. Close reports the error.
func (c *Client) cleanUp(ctx context.Context, limit time.Duration, f func(context.Context) error) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	remove := c.onGiveUp.add(func() { cancel(ErrClosed) })
	c.tasks.start(c.rt, func() {
		defer remove()
		ctx, stop := withTimeout(ctx, c.rt, limit, errUnanswered)
		defer stop()
		c.noteLeftBehind(f(ctx))
	})
}

// noteLeftBehind keeps the result of freeing a key for Close, if it is a failure and Close has been called.
func (c *Client) noteLeftBehind(err error) {
	if !isFreed(err) && c.onClose.isStopped() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.leftBehind = append(c.leftBehind, err)
	}
}

// A stopList has functions that are to be called when something stops.
type stopList struct {
	mu      sync.Mutex
	stopped bool
	serial  uint64
	stops   map[uint64]func()
}

// add has stop called by stopAll, unless remove is called first. After stopAll it calls stop at once.
func (l *stopList) add(stop func()) (remove func()) {
	l.mu.Lock()
	if l.stopped {
		l.mu.Unlock()
		stop()
		return func() {}
	}
	defer l.mu.Unlock()
	if l.stops == nil {
		l.stops = map[uint64]func(){}
	}
	l.serial++
	serial := l.serial
	l.stops[serial] = stop
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.stops, serial)
	}
}

// stopAll calls the functions in the order in which they were added, so that a simulated run repeats.
func (l *stopList) stopAll() {
	l.mu.Lock()
	stops := l.stops
	l.stops = nil
	l.stopped = true
	l.mu.Unlock()
	for _, serial := range slices.Sorted(maps.Keys(stops)) {
		stops[serial]()
	}
}

func (l *stopList) isStopped() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stopped
}
