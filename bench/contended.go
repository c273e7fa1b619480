package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/subjects"
)

var noOptions = subjects.Options{}

// loop is the way clients generate load.
type loop string

const (
	closedLoop loop = "closed" // a client thinks, acquires, holds and releases
	openLoop   loop = "open"   // acquires arrive on a fixed schedule
	// handOffLoop is like closedLoop, but a client that releases a lock with waiters does
	// not ask again until one of them has acquired it.
	handOffLoop loop = "turns"
)

// contendedRun measures one contended cell.
type contendedRun struct {
	c       AcquireConfig
	loop    loop
	rate    float64 // acquires per second, in an open loop
	poll    time.Duration
	clients []*Client
	swap    backend.Swap // baseline of the first client; may be nil
	names   []string
	locks   []*lockTracker

	mu            sync.Mutex
	all           samples
	wakeUps       result.Histogram // how late idle clients woke for a scheduled acquire
	round         samples
	grants        []float64 // per client, before the end of a round
	counts        Counts
	roundCounts   Counts // of all clients during the rounds, including releases and renewals
	totalGrants   int64  // including those after the end of a round
	roundHandOffs int64  // before the end of a round

	baseline                     result.Histogram
	lastBaseline                 []time.Duration // latest baseline samples
	twoWrites                    []time.Duration // latest samples of sampleTwoWrites
	acquireRatios, handOffRatios []float64
	twoWriteRatios               []float64
	elapsed                      time.Duration
	warmUntil                    time.Time     // grants before this are not recorded
	arrival                      atomic.Int64  // index of the next scheduled acquire
	wantHandOffs                 int64         // if not 0, end a round after this many
	handOffTimeout               time.Duration // see roundOver
	overlaps                     int64         // grants while another client held the lock
	offered, unserved            int64
	abandoned, unconfirmed       int64 // acquires canceled after a round; releases in doubt
	err                          error
}

// samples are the latencies of one or more rounds.
type samples struct{ acquires, handOffs, reacquires result.Histogram }

func newSamples() samples {
	return samples{result.NewHistogram(), result.NewHistogram(), result.NewHistogram()}
}

func (s samples) merge(other samples) {
	s.acquires.Merge(other.acquires.Histogram)
	s.handOffs.Merge(other.handOffs.Histogram)
	s.reacquires.Merge(other.reacquires.Histogram)
}

// parallelLocks is the number of locks in a hand-off cell if waiters poll. A hand-off is
// then mostly sleep, and a single lock would yield too few samples.
const parallelLocks = 10

func (r *acquireRun) contended(ctx context.Context, kind loop, clients, locks int, rate float64) (result.Cell, error) {
	if kind == handOffLoop {
		first, _, err := r.client(ctx, 0)
		if err != nil {
			return result.Cell{}, err
		}
		if first.Poll > 0 {
			locks = parallelLocks
		}
	}
	t, err := r.newContendedRun(ctx, kind, clients, locks, rate)
	if err != nil {
		return result.Cell{}, err
	}
	err = t.sampleBaseline(ctx)
	rounds := t.rounds()
	for round := time.Duration(0); round < rounds && err == nil; round++ {
		before := t.lastBaseline
		if err = t.runRound(ctx, r.c.Duration/rounds); err != nil {
			break
		}
		if err = t.sampleBaseline(ctx); err == nil {
			err = t.sampleTwoWrites(ctx)
		}
		if err == nil {
			t.finishRound(before)
		}
	}
	return t.summarize(r.c.Candidate), err
}

func (r *acquireRun) newContendedRun(ctx context.Context, kind loop, clients, locks int, rate float64) (*contendedRun, error) {
	t := &contendedRun{c: r.c, loop: kind, rate: rate, grants: make([]float64, clients), all: newSamples(), wakeUps: result.NewHistogram(), baseline: result.NewHistogram()}
	for i := range clients {
		s, swap, err := r.client(ctx, i)
		if err != nil {
			return nil, err
		}
		t.clients = append(t.clients, s)
		if i == 0 {
			t.swap, t.poll = swap, s.Poll
		}
	}
	prefix := r.key("contended")
	for i := range locks {
		t.names = append(t.names, prefix+"-"+strconv.Itoa(i))
		t.locks = append(t.locks, &lockTracker{})
	}
	return t, nil
}

// The baseline is sampled between rounds, while all clients are idle. The warm-up samples
// are discarded because the server may still be working on canceled requests.
const (
	baselineSamples = 30
	baselineWarmUp  = 20
)

func (t *contendedRun) sampleBaseline(ctx context.Context) error {
	if t.swap == nil {
		return nil
	}
	t.lastBaseline = nil
	value := recordValue()
	for i := range baselineWarmUp + baselineSamples {
		d, err := timedSwap(ctx, t.swap, value)
		if err != nil {
			return err
		}
		if i < baselineWarmUp {
			continue
		}
		t.baseline.Add(d)
		t.lastBaseline = append(t.lastBaseline, d)
	}
	return nil
}

// finishRound divides the round's medians by the median baseline from before and after it.
func (t *contendedRun) finishRound(before []time.Duration) {
	if t.swap != nil {
		baseline := result.MedianDuration(append(append([]time.Duration(nil), before...), t.lastBaseline...))
		if t.round.acquires.TotalCount() > 0 {
			t.acquireRatios = append(t.acquireRatios, float64(t.round.acquires.ValueAtPercentile(50))/baseline)
		}
		if t.round.handOffs.TotalCount() > 0 {
			t.handOffRatios = append(t.handOffRatios, float64(t.round.handOffs.ValueAtPercentile(50))/baseline)
			if len(t.twoWrites) > 0 {
				t.twoWriteRatios = append(t.twoWriteRatios, float64(t.round.handOffs.ValueAtPercentile(50))/result.MedianDuration(t.twoWrites))
			}
		}
	}
}

// runRound runs the contenders for the given length and waits for them. Acquires still
// pending at the end get a grace period of the same length, at least one second.
func (t *contendedRun) runRound(ctx context.Context, length time.Duration) error {
	t.round = newSamples()
	t.arrival.Store(0)
	for _, tracker := range t.locks {
		tracker.reset()
	}
	start := time.Now().Add(t.warmUp())
	until := start.Add(length)
	runCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	acquiring, stop := context.WithDeadlineCause(runCtx, until.Add(max(length, time.Second, t.handOffTimeout)), errRoundOver)
	defer stop()
	t.warmUntil = start
	var all, asking sync.WaitGroup
	counting, counted := context.WithCancel(runCtx)
	asking.Go(func() { t.countRequests(counting, start, until) })
	for _, p := range t.contenders() {
		all.Go(func() {
			if err := t.runContender(runCtx, acquiring, p, start, until); err != nil {
				t.mu.Lock()
				if t.err == nil && runCtx.Err() == nil {
					t.err = err
				}
				t.mu.Unlock()
				cancel()
			}
			if t.wantHandOffs > 0 {
				stop() // enough hand-offs; cancel the remaining waiters
			}
		})
	}
	all.Wait()
	counted()
	asking.Wait()
	if runCtx.Err() != nil { // ended early
		until = start.Add(min(max(0, time.Since(start)), length))
	}
	t.elapsed += until.Sub(start)
	t.all.merge(t.round)
	if t.loop == openLoop {
		t.recordUnserved(start, until)
	}
	if t.err != nil {
		return t.err
	}
	return ctx.Err()
}

// countRequests counts the store operations of all clients between from and until, or
// until ctx is done.
func (t *contendedRun) countRequests(ctx context.Context, from, until time.Time) {
	_ = sleep(ctx, time.Until(from))
	before := countAll(t.clients)
	_ = sleep(ctx, time.Until(until))
	t.roundCounts = t.roundCounts.Add(countAll(t.clients).Sub(before))
}

// errRoundOver cancels acquires that are still pending after a round's grace period. With
// many clients, the last could take minutes.
var errRoundOver = errors.New("the round is over")

// runContender is the loop of one contender. acquiring is canceled after the round's grace
// period.
func (t *contendedRun) runContender(ctx, acquiring context.Context, p *contender, start, until time.Time) error {
	for !t.roundOver(start, until) {
		wanted, ok, err := t.nextDue(ctx, p, start, until)
		if err != nil || !ok {
			return err
		}
		err = t.acquireOnce(ctx, acquiring, p, wanted, until)
		if errors.Is(err, errRoundOver) {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nextDue waits for the think time or, in an open loop, for the next scheduled acquire. ok
// is false if the round has no more acquires.
func (t *contendedRun) nextDue(ctx context.Context, p *contender, start, until time.Time) (wanted time.Time, ok bool, err error) {
	if t.loop != openLoop {
		err := sleep(ctx, p.jitter(t.c.Think))
		return time.Now(), !t.roundOver(start, until), err
	}
	n := t.arrival.Add(1) - 1
	wanted = start.Add(time.Duration(float64(n) / t.rate * float64(time.Second)))
	if !wanted.Before(until) {
		return wanted, false, nil
	}
	if left := time.Until(wanted); left > 0 {
		if err := sleep(ctx, left); err != nil {
			return wanted, false, err
		}
		late := time.Since(wanted)
		t.mu.Lock()
		t.wakeUps.Add(late)
		t.mu.Unlock()
	}
	return wanted, true, nil
}

// acquireOnce acquires, holds and releases a lock. A canceled acquire is recorded with the
// time it had waited.
func (t *contendedRun) acquireOnce(ctx, acquiring context.Context, p *contender, wanted, until time.Time) error {
	lock := p.locks[p.random.IntN(len(p.locks))]
	s, tracker := t.clients[p.client], t.locks[lock]
	var before Counts
	if s.Counts != nil {
		before = s.Counts()
	}
	tracker.enter()
	l, err := s.Locker.Acquire(acquiring, t.names[lock], noOptions)
	if err != nil {
		tracker.leave()
		if ctx.Err() == nil && acquiring.Err() != nil {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.abandoned++
			t.round.acquires.Add(time.Since(wanted))
			return errRoundOver
		}
		return fmt.Errorf("acquire %s: %w", t.names[lock], err)
	}
	now := time.Now()
	how, after := tracker.granted(p.client, now)
	used := Counts{}
	if s.Counts != nil {
		used = s.Counts().Sub(before)
	}
	if !now.Before(t.warmUntil) {
		t.recordGrant(p, how, after, now.Sub(wanted), used, now.Before(until))
	}
	held := sleep(ctx, t.hold(p))
	next := tracker.releasing(p.client, time.Now())
	confirmed, err := release(ctx, l)
	if err != nil {
		return err
	}
	if !confirmed {
		t.mu.Lock()
		t.unconfirmed++
		t.mu.Unlock()
	}
	if t.loop == handOffLoop && next != nil {
		select {
		case <-next:
		case <-acquiring.Done(): // the waiters have given up
		}
	}
	return held
}

func (t *contendedRun) recordGrant(p *contender, how grantKind, after, took time.Duration, used Counts, inTime bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.round.acquires.Add(took)
	switch how {
	case handedOff:
		t.round.handOffs.Add(after)
		if inTime {
			t.roundHandOffs++
		}
	case reacquired:
		t.round.reacquires.Add(after)
	case overlapped:
		t.overlaps++
	}
	if inTime {
		t.grants[p.client]++
	}
	t.counts = t.counts.Add(used)
	t.totalGrants++
}

// recordUnserved records the scheduled acquires of an open-loop round that no client
// started. Their latency is the wait until now, which is a lower bound.
func (t *contendedRun) recordUnserved(start, until time.Time) {
	end := time.Now()
	wanted := int64(math.Ceil(until.Sub(start).Seconds()*t.rate - 1e-6))
	t.offered += wanted
	for n := t.arrival.Load(); n < wanted; n++ {
		t.unserved++
		t.all.acquires.Add(end.Sub(start) - time.Duration(float64(n)/t.rate*float64(time.Second)))
	}
}

// sleep waits for d or until ctx is done.
func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
