package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// trial is one failure of one holder.
type trial struct {
	c       *FailoverConfig
	failure Failure
	number  int
	name    string // of the lock
	random  *rand.Rand

	holder   *Client
	waiters  []*Client
	proxy    *live.Proxy // between the holder and the server; may be nil
	resource *resource
	lease    subjects.Lease

	mu          sync.Mutex
	waiterSeen  bool      // a waiter has completed a store operation
	lastRenewal time.Time // when the holder sent its last successful write
	failedAt    time.Time // zero until the failure
	writes      []Call    // the waiters' writes, except conflicts
	lostEarly   bool      // the holder lost the lock before the failure
	overlapped  bool      // the holder still considered its lease valid at the next grant
}

// trialTimes is the result of a trial.
type trialTimes struct {
	phase, detect, acquire, resume, outage, failover time.Duration
	sawTakeover                                      bool // the winning write was traced, so detect and acquire are set
	overlapped                                       bool
	stale                                            int64
}

// resource is the fenced resource that the lock protects.
type resource struct {
	latency time.Duration

	mu      sync.Mutex
	highest uint64
	refused int64
}

var errStale = errors.New("stale fencing token")

// access checks the token and returns the time of the access.
func (r *resource) access(ctx context.Context, token uint64) (time.Time, error) {
	if err := sleep(ctx, r.latency); err != nil {
		return time.Time{}, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if token < r.highest {
		r.refused++
		return time.Time{}, errStale
	}
	r.highest = token
	return time.Now(), nil
}

// update reads and then writes, and returns the time of the write.
func (r *resource) update(ctx context.Context, token uint64) (time.Time, error) {
	if _, err := r.access(ctx, token); err != nil {
		return time.Time{}, err
	}
	return r.access(ctx, token)
}

// setUp connects the clients and acquires the lock for the holder after a random delay.
// The caller must call tearDown, even on error.
func (t *trial) setUp(ctx context.Context) error {
	candidate := t.c.Candidate
	base := t.number * (t.c.Waiters + 1)
	via, open := "", candidate.Open
	if t.failure.bySignal() {
		open = candidate.openProcess
	} else if t.failure != Crash && t.failure != Restart {
		proxy, err := live.NewProxy(candidate.Address(base), live.ProxyConfig{Name: t.name, Chooser: newChoices(uint64(t.number))})
		if err != nil {
			return err
		}
		t.proxy, via = proxy, proxy.Addr()
	}
	var err error
	if t.holder, err = open(ctx, ClientOptions{Number: base, Via: via, Trace: t.traceHolder}); err != nil {
		return err
	}
	if t.failure == Crash && t.holder.Kill == nil {
		return fmt.Errorf("%s: a client of the lock %s cannot be killed", t.failure, candidate.Name)
	}
	for i := range t.c.Waiters {
		s, err := candidate.Open(ctx, ClientOptions{Number: base + 1 + i, Trace: t.traceWaiter})
		if err != nil {
			return err
		}
		t.waiters = append(t.waiters, s)
	}
	if err := sleep(ctx, time.Duration(t.random.Int64N(int64(candidate.Settings.RenewEvery)))); err != nil {
		return err
	}
	t.lease, err = t.holder.Locker.Acquire(ctx, t.name, noOptions)
	if err != nil {
		return fmt.Errorf("acquire %s: %w", t.name, err)
	}
	return nil
}

// tearDown closes the trial's clients and proxy.
func (t *trial) tearDown() {
	var all sync.WaitGroup
	for _, s := range append([]*Client{t.holder}, t.waiters...) {
		if s != nil {
			all.Go(s.Close)
		}
	}
	all.Wait()
	if t.proxy != nil {
		_ = t.proxy.Close()
	}
}

// traceHolder records the holder's last write before the failure.
func (t *trial) traceHolder(c Call) {
	if !c.Op.Writes() || c.Err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failedAt.IsZero() || c.Invoked.Before(t.failedAt) {
		t.lastRenewal = c.Invoked
	}
}

// traceWaiter records the waiters' writes.
func (t *trial) traceWaiter(c Call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiterSeen = true
	if c.Op.Writes() && !errors.Is(c.Err, lock.ErrConflict) {
		t.writes = append(t.writes, c)
	}
}

// takeoverWrite returns the last write before the grant. Earlier writes may have been
// queue entries.
func (t *trial) takeoverWrite(grantedAt time.Time) (won Call, seen bool) {
	for _, c := range t.writes {
		if !c.Returned.After(grantedAt) && c.Returned.After(won.Returned) {
			won, seen = c, true
		}
	}
	return won, seen
}

func (t *trial) sawWaiter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiterSeen
}

// grant is the result of a waiter's Acquire.
type grant struct {
	lease subjects.Lease
	at    time.Time
	err   error
}

// run starts the waiters, calls inject to cause the failure, and times the takeover.
func (t *trial) run(ctx context.Context, inject func(context.Context) error) (trialTimes, error) {
	s := t.c.Candidate.Settings
	runCtx, cancel := context.WithTimeoutCause(ctx, t.timeout(), errNoFailover)
	defer cancel()
	grants := make(chan grant, len(t.waiters))
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	for _, w := range t.waiters {
		all.Go(func() {
			l, err := w.Locker.Acquire(runCtx, t.name, noOptions)
			grants <- grant{l, time.Now(), err}
		})
	}
	lastWrite := make(chan time.Time, 1)
	writing, stopWriting := context.WithCancel(runCtx)
	defer stopWriting()
	all.Go(func() { lastWrite <- t.write(writing) })
	if err := sleep(runCtx, s.RenewEvery); err != nil {
		return trialTimes{}, err
	}
	for t.waiters[0].Counts != nil && !t.sawWaiter() {
		if err := sleep(runCtx, time.Millisecond); err != nil {
			return trialTimes{}, fmt.Errorf("lock %s: no waiter reached the store: %w", t.name, err)
		}
	}
	if err := inject(runCtx); err != nil {
		return trialTimes{}, err
	}
	if t.failure.halts() {
		stopWriting()
	}
	won := firstGrant(grants, len(t.waiters))
	t.overlapped = !t.failure.halts() && t.leaseValid()
	if won.err != nil {
		return trialTimes{}, fmt.Errorf("lock %s: %w", t.name, won.err)
	}
	resumed, err := t.resource.update(runCtx, won.lease.Token())
	if err != nil {
		return trialTimes{}, fmt.Errorf("lock %s: the new holder's write: %w", t.name, err)
	}
	stopWriting()
	return t.measure(won, resumed, <-lastWrite)
}

// firstGrant returns the first successful grant of n, or else the last failure.
func firstGrant(grants <-chan grant, n int) (g grant) {
	for range n {
		if g = <-grants; g.err == nil {
			return g
		}
	}
	return g
}

var errNoFailover = errors.New("the lock did not pass to another client")

// timeout returns a generous bound on the duration of a trial.
func (t *trial) timeout() time.Duration {
	d := 3*(t.c.Candidate.Settings.TTL+2*t.c.Candidate.Settings.RenewEvery) + 15*time.Second
	if t.failure == Restart {
		d += 2 * t.c.Downtime
	}
	return d
}

// write updates the resource repeatedly while the holder's lease is valid. It returns the
// time of the last successful write.
func (t *trial) write(ctx context.Context) (last time.Time) {
	for t.leaseValid() {
		at, err := t.resource.update(ctx, t.lease.Token())
		if ctx.Err() != nil || errors.Is(err, errStale) {
			return last
		}
		if err == nil {
			last = at
		}
		if sleep(ctx, t.c.WriteEvery) != nil {
			return last
		}
	}
	return last
}

func (t *trial) leaseValid() bool {
	until, bounded := t.lease.ValidUntil()
	return t.lease.Lost().Err() == nil && (!bounded || t.holder.Now == nil || t.holder.Now() < until)
}

// errLostEarly marks a trial that had no failover to measure.
var errLostEarly = errors.New("the holder lost its lock before the injected failure")

// measure computes the trial's intervals.
func (t *trial) measure(won grant, resumed, lastWrite time.Time) (trialTimes, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	try, tried := t.takeoverWrite(won.at)
	if t.lostEarly || won.at.Before(t.failedAt) || lastWrite.IsZero() || tried && !try.Invoked.After(t.failedAt) {
		return trialTimes{}, errLostEarly // in the last case, the winning write was already in flight
	}
	r := trialTimes{
		phase: t.failedAt.Sub(t.lastRenewal), failover: won.at.Sub(t.failedAt), resume: resumed.Sub(won.at),
		outage: resumed.Sub(lastWrite), stale: t.resource.refused, overlapped: t.overlapped,
	}
	if tried {
		r.sawTakeover, r.detect, r.acquire = true, try.Invoked.Sub(t.failedAt), won.at.Sub(try.Invoked)
	}
	return r, nil
}

// markFailure records the time of the failure and whether the lease was still valid.
func (t *trial) markFailure() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failedAt = time.Now()
	t.lostEarly = t.lostEarly || t.lease == nil || !t.leaseValid()
}

// injectFailure fails the holder at a random phase of its renewal interval.
func (t *trial) injectFailure(ctx context.Context) error {
	if err := sleep(ctx, time.Duration(t.random.Int64N(int64(t.c.Candidate.Settings.RenewEvery)))); err != nil {
		return err
	}
	t.markFailure()
	switch t.failure {
	case Crash, Kill:
		t.holder.Kill()
	case Pause:
		t.holder.Stop()
	case Partition:
		t.proxy.Partition(live.Requests, live.Replies)
	case PartitionRequests:
		t.proxy.Partition(live.Requests)
	case PartitionReplies:
		t.proxy.Partition(live.Replies)
	default:
		return fmt.Errorf("%s cannot be injected into a single holder", t.failure)
	}
	return nil
}
