package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
)

// AcquireConfig configures MeasureAcquire. Candidate is required; other fields have the
// defaults given below.
//
// The result has these cells. The baseline is a raw compare-and-swap (CAS) on the same
// connection, interleaved with the acquires.
//
//	uncontended  a lock that was never held
//	by-turns     a free lock that another client held last
//	reacquire    a free lock that this client held last
//	hand-off     clients pass one lock around; a client that releases it while others
//	             wait does not ask again until one of them has acquired it
//	contended    each client thinks, acquires, holds and releases (closed loop)
//	open         the same, but acquires arrive on a fixed schedule (open loop)
//	held         one client holds many locks and does nothing else
//
// # What is timed
//
// "acquire" runs from the call to its return. In an open loop it starts when the acquire
// was scheduled, which avoids coordinated omission: a stalled store delays every acquire
// that is due during the stall. "hand-off" runs from the call of a release that has
// waiters to the next grant of that lock to another client. If the releaser gets the lock
// back ahead of the waiters, the time is recorded as "taken again" instead. That happens
// in the "contended" and "open" cells, more often with a short Think, and biases their
// hand-offs towards the fast ones when waiters poll. Use the "hand-off" cell for hand-off
// latency.
//
// A ratio to the baseline is reported only where both are CPU-bound. Latency that is
// dominated by polling or by Hold would give a different ratio on every machine.
type AcquireConfig struct {
	Candidate Candidate
	// Rounds is the number of rounds. Each yields one sample of a ratio. Default 30.
	Rounds int
	// Samples is the maximum number of acquires in an uncontended round. Default 100.
	Samples int
	// Duration is the length of a contended cell and the time budget of the others.
	// Default 5s.
	Duration time.Duration
	// Clients and Locks give one contended cell per combination. If Clients is empty,
	// there are none.
	Clients []int
	Locks   []int
	// Think is the mean time from a release to the next acquire, and Hold from an acquire
	// to its release. Both are jittered by ±50%. In the "hand-off" cell, up to one poll
	// interval is added to Hold if waiters poll.
	Think, Hold time.Duration
	// Rates are total acquires per second, evenly spaced. Each gives an open-loop cell
	// with the largest of Clients and Locks.
	Rates []float64
	// Held is the number of locks in the "held" cell, which lasts three renewal intervals.
	// Zero skips the cell.
	Held int
	// Progress, if set, receives the elapsed and the expected total time.
	Progress func(done, total time.Duration)
}

// Upper limits, to catch typos.
const (
	maxClients  = 1024
	maxLocks    = 1_000_000
	maxRounds   = 10_000
	maxSamples  = 1_000_000
	maxRate     = 10_000_000
	maxDuration = 24 * time.Hour
)

func (c AcquireConfig) withDefaults() AcquireConfig {
	if c.Rounds == 0 {
		c.Rounds = 30
	}
	if c.Samples == 0 {
		c.Samples = 100
	}
	if c.Duration == 0 {
		c.Duration = 5 * time.Second
	}
	if len(c.Locks) == 0 {
		c.Locks = []int{1}
	}
	if c.Progress == nil {
		c.Progress = func(time.Duration, time.Duration) {}
	}
	return c
}

// Validate checks all fields but Candidate, so it can run before a server is started.
func (c AcquireConfig) Validate() error {
	c = c.withDefaults()
	for _, n := range []struct {
		name        string
		value, most int
	}{{"rounds", c.Rounds, maxRounds}, {"samples", c.Samples, maxSamples}} {
		if err := checkRange(n.name, n.value, n.most); err != nil {
			return err
		}
	}
	for _, n := range c.Clients {
		if err := checkRange("clients", n, maxClients); err != nil {
			return err
		}
	}
	for _, n := range c.Locks {
		if err := checkRange("locks", n, maxLocks); err != nil {
			return err
		}
	}
	for _, r := range c.Rates {
		if !(r >= 0.001 && r <= maxRate) {
			return fmt.Errorf("rate %g is not between 0.001 and %d acquires per second", r, maxRate)
		}
		if r*c.Duration.Seconds() < 1 {
			return fmt.Errorf("rate %g schedules no acquire in a duration of %s", r, c.Duration)
		}
	}
	switch {
	case c.Duration <= 0 || c.Duration > maxDuration:
		return fmt.Errorf("duration %s is not between 0 and %s", c.Duration, maxDuration)
	case c.Think < 0 || c.Hold < 0 || c.Think > maxDuration || c.Hold > maxDuration:
		return fmt.Errorf("think %s and hold %s are not between 0 and %s", c.Think, c.Hold, maxDuration)
	case c.Held < 0 || c.Held > maxLocks:
		return fmt.Errorf("held %d is not between 0 and %d", c.Held, maxLocks)
	case len(c.Rates) > 0 && len(c.Clients) == 0:
		return errors.New("a rate requires clients")
	}
	return nil
}

func checkRange(name string, value, limit int) error {
	if value < 1 || value > limit {
		return fmt.Errorf("%s %d is not between 1 and %d", name, value, limit)
	}
	return nil
}

// acquireRun is the state of one MeasureAcquire call.
type acquireRun struct {
	c         AcquireConfig
	result    *result.Result
	clients   []*Client // connected on demand
	baselines []backend.Swap
	keys      int
	prefix    string // key prefix, for runs that share a store
	begun     time.Time
}

// MeasureAcquire measures acquire and hand-off latency. If ctx is canceled, it returns a
// partial result marked Incomplete and a nil error. Other failures return the partial
// result with an error.
func MeasureAcquire(ctx context.Context, c AcquireConfig) (*result.Result, error) {
	c = c.withDefaults()
	if err := cmp.Or(c.Validate(), c.Candidate.validate()); err != nil {
		return nil, err
	}
	r := &acquireRun{c: c, result: result.New(result.Acquire), begun: time.Now()}
	defer r.close()
	if c.Candidate.Server != "" {
		r.result.Notes = append(r.result.Notes, c.Candidate.Backend+": "+c.Candidate.Server)
	}
	err := r.measure(ctx)
	if ctx.Err() != nil {
		r.result.Incomplete = true
		r.result.Notes = append(r.result.Notes, "interrupted: the results are partial")
		return r.result, nil
	}
	return r.result, err
}

// measure runs all cells, the quick ones first.
func (r *acquireRun) measure(ctx context.Context) error {
	done, total := time.Duration(0), r.totalDuration()
	step := func(measure func(context.Context) (result.Cell, error)) error {
		cell, err := measure(ctx)
		if len(cell.Distributions) > 0 {
			r.result.Cells = append(r.result.Cells, cell)
		}
		done += r.c.Duration
		r.c.Progress(done, total)
		return err
	}
	for _, measure := range []func(context.Context) (result.Cell, error){r.uncontended, r.byTurns, r.reacquire} {
		if err := step(measure); err != nil {
			return err
		}
	}
	// Start with the fewest clients: some stores notify even idle clients of every write.
	for _, clients := range slices.Sorted(slices.Values(r.c.Clients)) {
		if clients > 1 {
			if err := step(func(ctx context.Context) (result.Cell, error) { return r.contended(ctx, handOffLoop, clients, 1, 0) }); err != nil {
				return err
			}
		}
		for _, locks := range r.c.Locks {
			if err := step(func(ctx context.Context) (result.Cell, error) { return r.contended(ctx, closedLoop, clients, locks, 0) }); err != nil {
				return err
			}
		}
	}
	for _, rate := range r.c.Rates {
		clients, locks := slices.Max(r.c.Clients), slices.Max(r.c.Locks)
		if err := step(func(ctx context.Context) (result.Cell, error) {
			return r.contended(ctx, openLoop, clients, locks, rate)
		}); err != nil {
			return err
		}
	}
	if r.c.Held > 0 {
		return step(r.held)
	}
	return nil
}

func (r *acquireRun) totalDuration() time.Duration {
	cells := 3 + len(r.c.Clients)*len(r.c.Locks) + len(r.c.Rates) + min(r.c.Held, 1)
	for _, clients := range r.c.Clients {
		if clients > 1 {
			cells++
		}
	}
	return time.Duration(cells) * r.c.Duration
}

// client returns the client with the given number and its baseline, connecting it on first
// use.
func (r *acquireRun) client(ctx context.Context, client int) (*Client, backend.Swap, error) {
	for len(r.clients) <= client {
		n := len(r.clients)
		s, err := r.c.Candidate.Open(ctx, ClientOptions{Number: n})
		if err != nil {
			return nil, nil, err
		}
		r.clients = append(r.clients, s)
		var swap backend.Swap
		if s.Baseline != nil {
			if swap, err = s.Baseline(ctx, r.key("baseline")); err != nil {
				return nil, nil, fmt.Errorf("raw compare-and-swap of client c%d: %w", n, err)
			}
		}
		r.baselines = append(r.baselines, swap)
	}
	return r.clients[client], r.baselines[client], nil
}

func (r *acquireRun) close() { closeClients(r.clients) }

// closeClients closes each client's locker, which waits for its background work, and then
// its connections.
func closeClients(clients []*Client) {
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	for _, s := range clients {
		if c, ok := s.Locker.(subjects.Closer); ok {
			_ = c.Close(ctx) // a library may have a session that outlives its locks
		}
		s.Close()
	}
}

// key returns an unused key.
func (r *acquireRun) key(prefix string) string {
	r.keys++
	return fmt.Sprintf("%s%s-%d", r.prefix, prefix, r.keys)
}

// recordValue returns a value of the size of a reference lock's record.
func recordValue() []byte {
	return []byte(`{"v":1,"token":1000,"mode":"exclusive","holders":[{"id":"0123456789abcdef-1000","owner":"c0","ttl_ms":10000,"beat":1}]}`)
}

// releaseTimeout bounds a release, which may outlive the measurement's context.
const releaseTimeout = 5 * time.Second

// release releases l even if ctx is canceled. If the release is in doubt, confirmed is
// false, and the next holder may have to wait for the lease to expire.
func release(ctx context.Context, l subjects.Lease) (confirmed bool, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	err = l.Release(ctx)
	if errors.Is(err, lock.ErrRefused) {
		return false, fmt.Errorf("release: %w", err)
	}
	return err == nil, nil
}

// noteUnconfirmed adds a note to c if n releases were in doubt.
func noteUnconfirmed(c *result.Cell, n int64) {
	if n > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d releases were not confirmed by the store, so the next holder may have waited for the lease to expire", n))
	}
}

var errAcquireTimeout = errors.New("a free lock was not granted within two ttls and 30s")

// withAcquireTimeout bounds the acquire of a lock that should be free. After a release in
// doubt, that can take a TTL.
func (c Candidate) withAcquireTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, 2*c.Settings.TTL+30*time.Second, errAcquireTimeout)
}
