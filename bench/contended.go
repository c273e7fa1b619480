package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/lock"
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

// contendedRounds is enough rounds for a confidence interval.
const contendedRounds = 10

// rounds returns the number of rounds. A hand-off loop with polling waiters has only one,
// since the end of a round would cut off slow hand-offs. Long warm-ups reduce the number.
func (t *contendedRun) rounds() time.Duration {
	if t.loop == handOffLoop && t.poll > 0 {
		return 1
	}
	settling := t.warmUp()
	if settling == 0 {
		return contendedRounds
	}
	if t.loop == closedLoop { // fairness is noise unless each client gets several grants per round
		return min(max(t.c.Duration/(2*settling), 1), contendedRounds)
	}
	return min(max(3*t.c.Duration/settling, 1), contendedRounds)
}

// warmUp returns the unrecorded time at the start of a round, enough for each client to
// hold a lock once. All clients arrive together at the start, which is not the steady
// state. Open loops, polling waiters and two clients per lock need no warm-up.
func (t *contendedRun) warmUp() time.Duration {
	each := len(t.clients) / len(t.names)
	if t.loop == openLoop || t.poll > 0 || each <= 2 {
		return 0
	}
	if t.wantHandOffs > 0 { // so few hand-offs are measured that a slow first pass would affect all of them
		return time.Duration(each) * t.c.Hold * 3
	}
	return time.Duration(each) * t.c.Hold * 5 / 4
}

// contender is a goroutine of one client that competes for some of the locks.
type contender struct {
	client int
	locks  []int
	random *rand.Rand
}

// contenders returns one contender per client or, in a hand-off loop, one per client and
// lock.
func (t *contendedRun) contenders() []*contender {
	var all []*contender
	every := make([]int, len(t.names))
	for i := range every {
		every[i] = i
	}
	groups := [][]int{every}
	if t.loop == handOffLoop {
		groups = slices.Collect(slices.Chunk(every, 1))
	}
	for client := range t.clients {
		for i, locks := range groups {
			all = append(all, &contender{client, locks, rand.New(rand.NewPCG(uint64(client), uint64(i)<<32|rand.Uint64()>>32))})
		}
	}
	return all
}

// jitter returns a random duration between d/2 and 3d/2.
func (p *contender) jitter(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return d/2 + time.Duration(p.random.Int64N(int64(d)+1))
}

// hold returns how long to hold a lock. If waiters poll, it adds a random part of the poll
// interval so that releases do not fall at a fixed phase of the poll.
func (t *contendedRun) hold(p *contender) time.Duration {
	d := p.jitter(t.c.Hold)
	if t.loop == handOffLoop && t.poll > 0 {
		d += time.Duration(p.random.Int64N(int64(t.poll)))
	}
	return d
}

// overlapRounds is how many round lengths to wait for the first hand-off after two clients
// held the lock at once. Such a lock may never hand off.
const overlapRounds = 10

// roundOver reports whether the round has ended. With wantHandOffs set, it ends early once
// there are enough, and runs up to handOffTimeout late to get at least one.
func (t *contendedRun) roundOver(start, until time.Time) bool {
	now := time.Now()
	if t.wantHandOffs == 0 {
		return !now.Before(until)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.round.handOffs.TotalCount()
	return n >= t.wantHandOffs || n > 0 && now.After(until) || now.After(until.Add(t.handOffTimeout)) ||
		t.overlaps > 0 && now.Sub(start) > overlapRounds*until.Sub(start)
}

// twoWriteSamples is the number of samples that sampleTwoWrites takes after each round.
const twoWriteSamples = 20

// sampleTwoWrites measures the lower bound of a hand-off in which the next holder takes
// the lock itself: the releaser writes the record, and the next holder is notified and
// writes it again. All other clients watch the record, as waiters would.
func (t *contendedRun) sampleTwoWrites(ctx context.Context) error {
	if t.loop != handOffLoop || t.poll > 0 || t.clients[0].Store == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	key := t.names[0] + "-bound"
	releaser := t.clients[0].Store
	record, err := releaser.Get(ctx, key)
	revision := record.Revision
	if err != nil {
		if revision, err = releaser.CompareAndSwap(ctx, key, "", recordValue()); err != nil {
			return err
		}
	}
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	for _, c := range t.clients[2:] {
		others.Go(func() { watch(ctx, c.Store, key) })
	}
	t.twoWrites = nil
	for range twoWriteSamples {
		if err := sleep(ctx, t.c.Hold); err != nil {
			return err
		}
		took, next, err := swapTwice(ctx, releaser, t.clients[1].Store, key, revision)
		if err != nil {
			return err
		}
		t.twoWrites, revision = append(t.twoWrites, took), next
	}
	return nil
}

// watch follows the changes of key until ctx is done.
func watch(ctx context.Context, store lock.Store, key string) {
	var seen lock.Revision
	for ctx.Err() == nil {
		record, err := store.(lock.Watcher).Wait(ctx, key, seen)
		if err == nil {
			seen = record.Revision
		}
	}
}

// swapTwice times a write by one client followed by a write by another that watches the
// key.
func swapTwice(ctx context.Context, first, second lock.Store, key string, old lock.Revision) (took time.Duration, last lock.Revision, err error) {
	notified := make(chan error, 1)
	go func() {
		record, err := second.(lock.Watcher).Wait(ctx, key, old)
		if err == nil {
			last, err = second.CompareAndSwap(ctx, key, record.Revision, recordValue())
		}
		notified <- err
	}()
	start := time.Now()
	if _, err = first.CompareAndSwap(ctx, key, old, recordValue()); err != nil {
		return 0, "", err
	}
	err = <-notified
	return time.Since(start), last, err
}

// cell returns an empty cell with the run's name and labels.
func (t *contendedRun) cell(candidate Candidate) result.Cell {
	clients, locks := strconv.Itoa(len(t.clients)), strconv.Itoa(len(t.names))
	labels := []result.Label{{Key: "loop", Value: string(t.loop)}, {Key: "clients", Value: clients}, {Key: "locks", Value: locks}}
	hold := result.Label{Key: "hold", Value: t.c.Hold.String()}
	switch t.loop {
	case openLoop:
		rate := strconv.FormatFloat(t.rate, 'f', -1, 64)
		return candidate.cell("open/clients="+clients+"/locks="+locks+"/rate="+rate, append(labels, result.Label{Key: "rate", Value: rate}, hold)...)
	case handOffLoop:
		if t.poll > 0 {
			hold.Value += " and up to a poll"
		}
		return candidate.cell("hand-off/clients="+clients, append(labels, result.Label{Key: "think", Value: t.c.Think.String()}, hold)...)
	}
	return candidate.cell("contended/clients="+clients+"/locks="+locks, append(labels, result.Label{Key: "think", Value: t.c.Think.String()}, hold)...)
}

// result summarizes the completed rounds.
func (t *contendedRun) summarize(candidate Candidate) result.Cell {
	c := t.cell(candidate)
	c.AddDistribution(t.all.handOffs.Distribution(result.HandOffName))
	c.AddDistribution(t.all.reacquires.Distribution(result.ReacquiredName))
	if t.loop != handOffLoop { // in a hand-off loop, acquire latency is mostly the others' hold time
		c.AddDistribution(t.all.acquires.Distribution("acquire"))
	}
	c.AddDistribution(t.baseline.Distribution("raw CAS"))
	t.addRatios(&c)
	if t.totalGrants == 0 || t.elapsed <= 0 {
		return c
	}
	handed, reacquires := t.all.handOffs.TotalCount(), t.all.reacquires.TotalCount()
	c.Metrics = append(c.Metrics,
		result.Metric{Name: result.HandOffCountName, Unit: "grants", Value: float64(handed)},
		result.Metric{Name: result.ReacquiredCountName, Unit: "grants", Value: float64(reacquires)},
		result.Metric{Name: "grants", Unit: "grants", Value: float64(t.totalGrants)})
	if t.loop == handOffLoop {
		if t.clients[0].Counts != nil && t.roundHandOffs > 0 {
			c.Metrics = append(c.Metrics, result.Metric{Name: "requests/hand-off", Unit: "requests", Value: float64(t.roundCounts.Requests) / float64(t.roundHandOffs), Better: result.LowerIsBetter})
		}
		t.addNotes(&c)
		return c
	}
	inTime := 0.0
	for _, n := range t.grants {
		inTime += n
	}
	throughput := inTime / t.elapsed.Seconds()
	c.Metrics = append(c.Metrics, result.Metric{Name: "throughput", Unit: "ops/s", Value: throughput, Better: result.HigherIsBetter})
	if t.clients[0].Counts != nil {
		addCounts(&c, t.counts, t.totalGrants)
	}
	if len(t.grants) > 1 && inTime > 0 {
		c.Metrics = append(c.Metrics, result.Metric{Name: "fairness", Unit: "Jain", Value: result.Jain(t.grants), Better: result.HigherIsBetter})
	}
	t.addNotes(&c)
	if 10*reacquires > handed+reacquires {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"of %d releases with waiters, the releaser reacquired the lock after %d, so the remaining hand-offs are biased; use the hand-off cell instead",
			handed+reacquires, reacquires))
	}
	if t.loop == openLoop {
		t.checkOfferedRate(&c, throughput)
	}
	return c
}

// addRatios divides CPU-bound latencies by the baseline and, if waiters poll, the hand-off
// by the poll interval.
func (t *contendedRun) addRatios(c *result.Cell) {
	if t.poll > 0 {
		d, _ := c.Distribution(result.HandOffName)
		if q, ok := d.Quantile(0.5); ok && t.loop == handOffLoop {
			poll := float64(t.poll)
			c.Metrics = append(c.Metrics, result.Metric{Name: "hand-off/poll", Unit: "x", Value: float64(q.Value) / poll,
				Low: float64(q.Low) / poll, High: float64(q.High) / poll, Better: result.LowerIsBetter})
		}
		return
	}
	if t.loop == handOffLoop {
		addRatio(c, "hand-off/CAS", t.handOffRatios)
		addRatio(c, "hand-off/two writes", t.twoWriteRatios)
	} else if t.c.Hold == 0 {
		addRatio(c, "acquire/CAS", t.acquireRatios)
	}
}

func (t *contendedRun) addNotes(c *result.Cell) {
	noteUnconfirmed(c, t.unconfirmed)
	if t.overlaps > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d times the lock was granted while another client held it", t.overlaps))
	}
	if t.abandoned > 0 && t.loop == handOffLoop {
		c.Notes = append(c.Notes, fmt.Sprintf("%d clients were still waiting after the end of a round", t.abandoned))
	} else if t.abandoned > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"%d acquires were canceled after the end of a round; their recorded latency is a lower bound", t.abandoned))
	}
}

// checkOfferedRate reports the offered rate of an open loop, and adds notes if the
// latencies are unreliable because the lock was overloaded or timers fired late.
func (t *contendedRun) checkOfferedRate(c *result.Cell, throughput float64) {
	offered := float64(t.offered) / t.elapsed.Seconds()
	c.Metrics = append(c.Metrics, result.Metric{Name: "offered", Unit: "ops/s", Value: offered})
	c.AddDistribution(t.wakeUps.Distribution("wake-up"))
	if throughput < 0.95*offered {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"%.4g acquires per second were offered and %.4g achieved: the lock is overloaded, so latency grows with the duration of the run",
			offered, throughput))
	}
	if t.unserved > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"%d of %d acquires were not started before the end of a round; their recorded latency is a lower bound",
			t.unserved, t.offered))
	}
	if late, ok := c.Distribution("wake-up"); ok {
		acquire, _ := c.Distribution("acquire")
		l, _ := late.Quantile(0.5)
		if a, _ := acquire.Quantile(0.5); 4*l.Value > a.Value {
			c.Notes = append(c.Notes, fmt.Sprintf(
				"half of the idle clients woke up more than %s after an acquire was due, which counts as latency: the machine is too busy or the rate too high for more precision",
				time.Duration(l.Value).Round(time.Microsecond)))
		}
	}
}
