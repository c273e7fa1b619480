package bench

// This file measures the rounds of Peers.
//
// Samples that are taken close together are not independent: they share the state of the host, and the luck of
// their processes, such as the layout of memory. So a round starts new clients for every lock, and gives one value
// for each figure. Only these values are compared (rating.go).

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// A contender is one of the locks of Peers, with what has been measured of it.
type contender struct {
	Target
	name   string
	tracks map[Case]*track
}

// A track collects what all rounds have measured of one lock in one case.
type track struct {
	// total has the samples of all rounds.
	total tally
	// rounds has the figures of each round, by the name of their metric. A round may lack some.
	rounds []map[string]float64
	// unseen is set if the requests could not all be seen in some round.
	unseen bool
	// overloaded is set if the host stalled too much in all rounds together.
	overloaded bool
}

// add records the tally of the next round.
func (s *track) add(t *tally) {
	figures := map[string]float64{}
	for _, m := range slices.Concat(t.metrics, t.cost.metrics()) {
		figures[m.Name] = m.Value
	}
	if len(t.samples) > 0 {
		figures[result.MedianName] = max(stats.Median(t.samples), float64(time.Microsecond)) // it will be a divisor
	}
	s.rounds = append(s.rounds, figures)
	s.unseen = s.unseen || t.cost != nil && t.cost.unknown
	all := &s.total
	all.samples = append(all.samples, t.samples...)
	all.stuck += t.stuck
	all.stuckAfter = max(all.stuckAfter, t.stuckAfter)
	all.overlaps += t.overlaps
	all.unchecked = cmp.Or(all.unchecked, t.unchecked)
	all.piped = all.piped || t.piped
	all.elapsed += t.elapsed
	all.stalled += t.stalled
	s.overloaded = all.overloaded()
}

// values returns the values of a metric, from the rounds that have one.
func (s *track) values(metric string) (values []float64) {
	for _, figures := range s.rounds {
		if v, ok := figures[metric]; ok && (metric == result.MedianName || !s.unseen) {
			values = append(values, v)
		}
	}
	return values
}

// An entrant is a contender whose clients are running.
type entrant struct {
	*acquirer
	*contender
}

// measureRound measures round number n, counted from 0. Every second round takes the locks in reverse order.
func (p *comparison) measureRound(ctx context.Context, n int) error {
	order := slices.Clone(p.contenders)
	if n%2 == 1 {
		slices.Reverse(order)
	}
	together := len(order)
	if scenario.Simulated(p.c.Backend) {
		together = 1 // a simulated world has one lock, and no host that could change its speed
	}
	for group := range slices.Chunk(order, together) {
		if err := p.enter(ctx, n, group, nil); err != nil {
			return err
		}
	}
	return nil
}

// enter starts the clients of the waiting contenders, one contender after another. When all are running, it
// measures them.
func (p *comparison) enter(ctx context.Context, round int, waiting []*contender, running []entrant) error {
	if len(waiting) == 0 {
		return p.measureCases(running)
	}
	t, n := waiting[0].Target, 2
	t.round = round
	if slices.ContainsFunc(p.c.Cases, Case.contended) {
		n = p.c.Clients
	}
	return p.run(ctx, t, n, conditions{p.c.Faults}.skewed(n), func(s *session) error {
		a := &acquirer{session: s, samples: p.c.roundSamples(), duration: p.c.roundDuration()}
		if err := cmp.Or(s.supported(p.c.Faults...), a.warmUp(p.c.roundWarmUp())); err != nil {
			return err
		}
		return p.enter(ctx, round, waiting[1:], append(running, entrant{a, waiting[0]}))
	})
}

// roundWarmUp returns the number of acquires and releases after which the warm-up of a round ends early. Clients
// that are slow at first, as in a JVM, get most of warmUpTime, and fast ones do not make each round long. A gate
// has less, because two versions of one program are equally cold, and its time is better spent on more rounds.
func (c PeersConfig) roundWarmUp() int {
	const usual, inGate = 150, 30
	if c.MaxRegression > 0 {
		return inGate
	}
	return usual
}

// measureCases adds a round to each track of the entrants, apart from that of failovers.
func (p *comparison) measureCases(all []entrant) error {
	if slices.Contains(p.c.Cases, Uncontended) || slices.Contains(p.c.Cases, Release) {
		if err := interleave(all, row{Case: Uncontended, faults: p.c.Faults}); err != nil {
			return err
		}
	}
	for _, k := range p.c.Cases {
		if !k.contended() {
			continue
		}
		for _, e := range all {
			t := tally{cost: new(cost)}
			err := e.measure(row{Case: k, clients: p.c.Clients, faults: p.c.Faults}, &t)
			e.tracks[k].add(&t)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// interleave measures the cases Uncontended and Release. The entrants take turns with every acquire, so that each
// change in the speed of the host reaches them all.
func interleave(all []entrant, r row) error {
	steady, recurring := split(r.faults)
	var ends []func()
	defer func() {
		for _, end := range slices.Backward(ends) {
			end()
		}
	}()
	var lanes []*lane
	for _, e := range all {
		end, err := e.beginSteady(r, steady)
		if err != nil {
			return err
		}
		ends = append(ends, end)
		heal, err := e.disturb(recurring)
		if err != nil {
			return err
		}
		l := &lane{entrant: e, from: e.Now(), acquires: tally{cost: new(cost)}}
		ends, lanes = append(ends, heal, l.finish, e.startStopwatch(&l.acquires), e.startStopwatch(&l.releases)), append(lanes, l)
	}
	first := lanes[0]
	w := first.newWindow(first.samples, time.Duration(len(lanes))*first.duration, r.faults)
	for left := first.samples; left > 0 && first.Err() == nil && first.Now() < w.most; left-- {
		for _, l := range lanes {
			if !l.takeTurn() {
				return l.Err()
			}
		}
		if rest := w.least - first.Now(); rest > 0 {
			first.Sleep(rest / time.Duration(left)) // to cover the time from one partition to the next
		}
	}
	return first.Err()
}

// A lane has one entrant's share of an interleaved measurement.
type lane struct {
	entrant
	// from is when the measurement began.
	from               time.Duration
	acquires, releases tally
	locks              []string
	// requests has the number of requests of each acquire.
	requests []float64
}

// In a lane, one client is the previous holder of each lock, and the other is timed.
const timedClient, previousClient = 0, 1

// takeTurn times an acquire and a release, and reports whether the lock was granted. The previous holder comes
// right before, because a store may forget a lock that has been free for long, which changes what an acquire does.
func (l *lane) takeTurn() bool {
	lock := l.NewLock()
	l.locks = append(l.locks, lock)
	times, _ := l.cycle(previousClient, lock, l.limit)
	from := l.Now()
	if times.Granted != 0 {
		times, _ = l.cycle(timedClient, lock, l.limit)
	}
	l.addAcquire(times, &l.acquires)
	if times.Granted == 0 {
		return false
	}
	l.requests = append(l.requests, float64(l.observeAcquire(timedClient, from, times.Granted, l.acquires.cost)))
	if times.Released != 0 {
		l.releases.add(times.Released - times.Releasing)
	}
	return true
}

// finish counts the requests, checks the history, and adds the round to the entrant's tracks.
func (l *lane) finish() {
	t := &l.acquires
	if len(l.requests) > 0 {
		t.metrics = []result.Metric{{Name: result.RequestsName, Value: stats.Median(l.requests)}}
		t.cost.grants = len(l.requests)
		t.cost.requests = len(l.sentBy(timedClient, span{from: l.from, to: l.Now()}, t.cost))
	}
	t.checkExclusion(l.session, l.locks...)
	l.releases.overlaps, l.releases.unchecked, l.releases.piped = t.overlaps, t.unchecked, t.piped
	for k, t := range map[Case]*tally{Uncontended: t, Release: &l.releases} {
		if s := l.tracks[k]; s != nil {
			s.add(t)
		}
	}
}

// measureFailovers replaces the track of failovers with one of the given number of rounds.
//
// A failover takes about a ttl whatever the speed of the host, and each has a new holder. So to save time, those
// of all rounds are measured in one go, and then dealt to the rounds at random. In the order of their arrival,
// the short ones would be together.
func (p *comparison) measureFailovers(ctx context.Context, rounds int) error {
	for i, x := range p.contenders {
		p.c.progress(rowStep(i, len(p.contenders), "failover of "+x.name, 0))
		f := FailoverConfig{
			Target:   x.Target,
			Failures: []fault.Effect{fault.Crash},
			Faults:   []fault.Plan{p.c.Faults},
			Samples:  rounds * max(roundFailovers, p.c.roundSamples()/acquiresPerFailover),
		}
		p.Cells = nil
		err := p.failover(ctx, f, func(fault.Effect, fault.Plan) []result.Label { return p.labels(x, Crash) })
		for _, cell := range p.Cells {
			p.failovers[x] = cell
			x.tracks[Crash] = deal(cell, rounds, rand.New(rand.NewPCG(uint64(i), 0)))
		}
		if err != nil {
			return fmt.Errorf("failover of %s: %w", x.name, err)
		}
	}
	return nil
}

// deal divides the samples of a cell among rounds, at random.
func deal(c result.Cell, rounds int, random *rand.Rand) *track {
	samples := slices.Clone(c.Distribution().Samples)
	random.Shuffle(len(samples), func(i, j int) { samples[i], samples[j] = samples[j], samples[i] })
	s := new(track)
	for i := range rounds {
		s.add(&tally{samples: samples[i*len(samples)/rounds : (i+1)*len(samples)/rounds]})
	}
	s.overloaded = c.Overloaded
	return s
}
