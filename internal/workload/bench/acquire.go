package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// Case is a situation in which Acquire measures.
type Case string

const (
	// Uncontended acquires a free lock that another client held last.
	Uncontended Case = "uncontended"
	// Reacquire acquires a free lock that this client held last.
	Reacquire Case = "reacquire"
	// FirstUse acquires a lock that nobody has held.
	FirstUse Case = "first-use"
	// HandOff passes a lock along a standing queue, and times from the call of a release to the next grant.
	HandOff Case = "hand-off"
	// Burst lets all clients acquire one free lock at the same moment, and times each acquire.
	Burst Case = "burst"
)

// Cases lists all cases.
func Cases() []Case { return []Case{Uncontended, Reacquire, FirstUse, HandOff, Burst} }

func (c Case) contended() bool { return c == HandOff || c == Burst }

// AcquireConfig configures Acquire. Only Target is required.
type AcquireConfig struct {
	Target
	// Cases defaults to all but FirstUse.
	Cases []Case
	// Clients lists the numbers of clients for HandOff and Burst. The default is DefaultClients.
	Clients []int
	// Rates lists the acquires per second of the other cases. By default the rate is low enough that acquires
	// do not compete for the server.
	Rates []float64
	// Faults lists the plans to measure under, one after another; see [Conditions].
	Faults []fault.Plan
	// Samples is the number of samples for each cell, by default DefaultSamples. Duration is the time after which
	// a cell makes do with fewer, by default DefaultAcquireDuration.
	Samples  int
	Duration time.Duration
}

// Defaults and limits of AcquireConfig.
const (
	DefaultClients         = 8
	DefaultAcquireDuration = 20 * time.Second
	maxClients             = 255
	maxSamples             = 1_000_000
	minRate, maxRate       = 0.01, 100_000
)

func (c AcquireConfig) withDefaults() AcquireConfig {
	if len(c.Cases) == 0 {
		c.Cases = []Case{Uncontended, Reacquire, HandOff, Burst}
	}
	if len(c.Clients) == 0 {
		c.Clients = []int{DefaultClients}
	}
	c.Faults, c.Samples, c.Duration = conditions(c.Faults).orNone(), cmp.Or(c.Samples, DefaultSamples), cmp.Or(c.Duration, DefaultAcquireDuration)
	return c
}

// Validate checks c without starting a server.
func (c AcquireConfig) Validate() error {
	c = c.withDefaults()
	for _, n := range c.Clients {
		if n < 2 || n > maxClients {
			return fmt.Errorf("clients %d is not between 2 and %d", n, maxClients)
		}
	}
	for _, r := range c.Rates {
		if !(r >= minRate && r <= maxRate) {
			return fmt.Errorf("rate %v is not between %v and %v", r, minRate, maxRate)
		}
		for _, f := range c.Faults {
			if need := math.Ceil(r * (PartitionPeriod * size(f, fault.Partition)).Seconds()); float64(c.Samples) < need {
				return fmt.Errorf("at rate %v it takes %.0f samples to be sure to meet a partition of %s", r, need, size(f, fault.Partition))
			}
		}
	}
	return cmp.Or(
		known("case", c.Cases, Cases()), distinct("case", c.Cases), distinct("clients", c.Clients), distinct("rate", c.Rates),
		validateEffort("samples", c.Samples, c.Duration), conditions(c.Faults).validate(), c.Target.Validate())
}

func known[T ~string](what string, given, all []T) error {
	for _, x := range given {
		if !slices.Contains(all, x) {
			return fmt.Errorf("unknown %s %q; available: %s", what, x, strings.ReplaceAll(strings.Trim(fmt.Sprint(all), "[]"), " ", ", "))
		}
	}
	return nil
}

func distinct[T comparable](what string, list []T) error {
	for i, x := range list {
		if slices.Contains(list[:i], x) {
			return fmt.Errorf("%s %v is given twice", what, x)
		}
	}
	return nil
}

func validateEffort(what string, n int, d time.Duration) error {
	if n < 1 || n > maxSamples {
		return fmt.Errorf("%s %d is not between 1 and %s", what, n, humanize.Count(maxSamples))
	}
	if d <= 0 || d > 24*time.Hour {
		return fmt.Errorf("duration %s is not between 0 and 24h", d)
	}
	return nil
}

// row is what one cell of Acquire measures.
type row struct {
	Case
	clients int     // if the case is contended
	rate    float64 // otherwise; 0 for the default
	faults  fault.Plan
}

func (c AcquireConfig) rows() (rows []row) {
	for _, k := range c.Cases {
		var variants []row
		switch {
		case k.contended():
			for _, n := range c.Clients {
				variants = append(variants, row{Case: k, clients: n})
			}
		case len(c.Rates) > 0:
			for _, rate := range c.Rates {
				variants = append(variants, row{Case: k, rate: rate})
			}
		default:
			variants = []row{{Case: k}}
		}
		for _, r := range variants {
			for _, r.faults = range c.Faults {
				rows = append(rows, r)
			}
		}
	}
	return rows
}

func (c AcquireConfig) labels(r row) []result.Label {
	labels := []result.Label{{Key: result.CaseLabel, Value: string(r.Case)}}
	if r.clients > 0 {
		labels = append(labels, result.Label{Key: "clients", Value: strconv.Itoa(r.clients)})
	}
	if r.rate > 0 {
		labels = append(labels, result.Label{Key: "rate", Value: strconv.FormatFloat(r.rate, 'f', -1, 64)})
	}
	return append(labels, conditions(c.Faults).labels(r.faults)...)
}

// distribution returns the name of what the row times.
func (r row) distribution() string {
	if r.Case == HandOff {
		return result.HandOffName
	}
	return result.AcquireName
}

// Acquire measures how long it takes to get a lock.
func Acquire(ctx context.Context, c AcquireConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c = c.withDefaults()
	b := newBenchmark(result.Acquire, c.Target)
	err := b.acquire(ctx, c, func(r row, measure func(*tally) error) error {
		var t tally
		err := measure(&t)
		b.addCell(&t, r.distribution(), err != nil, slices.Concat(c.labels(r), leaseLabels(c.Target))...)
		return err
	})
	return b.finish(ctx, err, acquireAnswer(b.Cells))
}

// acquireAnswer summarizes the first case and, if there is no curve to describe, the hand-off.
func acquireAnswer(cells []result.Cell) string {
	if len(cells) == 0 {
		return ""
	}
	sentence := func(c Case) string {
		return map[Case]string{
			Uncontended: "Uncontended acquire", Reacquire: "Reacquire", FirstUse: "Acquire of a new lock",
			HandOff: "Hand-off", Burst: "Acquire in a burst",
		}[c] + ": " + curve(cells, result.CaseLabel, string(c)) + "."
	}
	count := func(c Case) int {
		return len(slices.DeleteFunc(slices.Clone(cells), func(cell result.Cell) bool { return cell.Label(result.CaseLabel) != string(c) }))
	}
	first := Case(cells[0].Label(result.CaseLabel))
	if first != HandOff && count(first) == 1 && count(HandOff) > 0 {
		return sentence(first) + " " + sentence(HandOff)
	}
	return sentence(first)
}

// acquire starts the clients, and calls each for every row with the function that measures it.
func (b *benchmark) acquire(ctx context.Context, c AcquireConfig, each func(r row, measure func(*tally) error) error) error {
	n, rows := 2, c.rows()
	for _, r := range rows {
		n = max(n, r.clients)
	}
	return b.run(ctx, c.Target, n, conditions(c.Faults).skewed(n), func(s *session) error {
		a := &acquirer{session: s, samples: c.Samples, duration: c.Duration}
		if err := cmp.Or(s.supported(slices.Concat(c.Faults...)...), a.warmUp()); err != nil {
			return err
		}
		for i, r := range rows {
			c.progress("%d of %d: %s", i+1, len(rows), cellName(c.labels(r)))
			if err := each(r, func(t *tally) error { return a.measure(r, t) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// acquirer measures the rows of Acquire, one after another.
type acquirer struct {
	*session
	samples  int
	duration time.Duration
	// idleCycle is the time of an acquire and release without faults, and currentCycle that under the current ones.
	idleCycle, currentCycle time.Duration
	limit                   time.Duration // for one call
}

// The clients cycle for warmUpTime before anything is timed, so that a JIT compiler has seen their code.
const (
	warmUpTime   = time.Second
	warmUpCycles = 10 // between looks at the time
)

func (a *acquirer) warmUp() (err error) {
	for end := a.Now() + min(warmUpTime, a.duration); err == nil && (a.idleCycle == 0 || a.Now() < end); {
		a.idleCycle, err = a.cycleTime(warmUpCycles)
	}
	return err
}

func (a *acquirer) measure(r row, t *tally) (err error) {
	var turns []turn
	if !r.contended() {
		if turns, err = a.prepare(r); err != nil {
			return err
		}
	}
	steady, recurring := split(r.faults)
	end, err := a.disturb(steady)
	if err != nil {
		return err
	}
	defer end()
	a.currentCycle = a.idleCycle
	if len(steady) > 0 {
		if a.currentCycle, err = a.cycleTime(3); err != nil {
			return err
		}
	}
	a.limit = a.callLimit() + PartitionPeriod*size(r.faults, fault.Partition) + time.Duration(r.clients)*(a.currentCycle+a.PollEvery)
	if !r.contended() {
		a.countRequests(turns[0], t)
	}
	heal, err := a.disturb(recurring)
	if err != nil {
		return err
	}
	defer heal()
	defer a.timing(t)()
	w := a.newWindow(t.count()+a.samples, a.duration, r.faults)
	switch r.Case {
	case HandOff:
		a.handOffs(r.clients, w, t)
	case Burst:
		a.bursts(r.clients, w, t)
	default:
		err = a.paced(r, turns[1:], w, t)
	}
	return cmp.Or(a.Err(), err)
}

// turn is one acquire of an uncontended case.
type turn struct {
	client int
	lock   string
}

// prepare returns a turn for each sample and one more, or as many as it has time for. Each has a new lock, since
// a client may remember what happened to an old one.
func (a *acquirer) prepare(r row) (turns []turn, err error) {
	failures := 0
	for end := a.Now() + a.duration/2; len(turns) <= a.samples && (len(turns) < 2 || a.Now() < end || r.rate > 0); {
		next := turn{len(turns) % 2, a.NewLock()}
		if last, used := map[Case]int{Uncontended: 1 - next.client, Reacquire: next.client}[r.Case]; used {
			_, err = a.cycle(last, next.lock, a.callLimit())
		}
		if err == nil {
			turns = append(turns, next)
			continue
		}
		failures++
		if failures > 2 {
			return nil, fmt.Errorf("even without faults: %w", err)
		}
	}
	return turns, nil
}

// countRequests counts the requests of one acquire, which has the server to itself.
func (a *acquirer) countRequests(x turn, t *tally) {
	from := a.Now()
	times, _ := a.cycle(x.client, x.lock, a.limit)
	requests := slices.DeleteFunc(a.Requests(x.client, from), func(r wire.Request) bool { return r.Sent > times.Granted })
	if len(requests) > 0 {
		t.metrics = append(t.metrics, result.Metric{Name: result.RequestsName, Unit: "requests",
			Value: float64(len(requests)), Better: result.LowerIsBetter})
	}
}

const (
	// minInterval is the least time between paced acquires by default, well above the precision of timers.
	minInterval = 5 * time.Millisecond
	// maxInFlight is how many paced acquires may overlap by default. With more, clients would open new
	// connections all the time: SDKs keep about ten.
	maxInFlight = 16
)

// paced measures an uncontended case in an open loop: each acquire has a lock of its own, and begins on
// schedule even if earlier ones have not returned. A closed loop would sample an outage only once.
func (a *acquirer) paced(r row, turns []turn, w window, t *tally) error {
	interval := max(minInterval, 2*a.idleCycle, a.currentCycle/maxInFlight)
	if slices.ContainsFunc(a.target.Backends, func(k backend.Kind) bool { return k.Name == a.target.Backend && k.OneRecord }) {
		interval = max(interval, 2*a.currentCycle) // acquires that overlap would not be uncontended
	}
	n := len(turns)
	if r.rate > 0 {
		interval = time.Duration(float64(time.Second) / r.rate)
	} else {
		interval = max(interval, (w.least-a.Now())/time.Duration(n))
	}
	stopBaseline, err := a.startBaseline(r, interval)
	if err != nil {
		return err
	}
	var joins []func()
	var locks []string
	for i, start := 0, a.Now(); i < n && a.Sleep(start+time.Duration(i)*interval-a.Now()) && a.Now() < w.most; i++ {
		locks = append(locks, turns[i].lock)
		joins = append(joins, a.Go(func() {
			times, _ := a.cycle(turns[i].client, turns[i].lock, a.limit)
			a.addAcquire(times, t)
		}))
	}
	for _, join := range joins {
		join()
	}
	if writes, acquires := roundMedians(stopBaseline()), roundMedians(t.samples); writes != nil && acquires != nil && t.stuck == 0 {
		for i := range acquires {
			acquires[i] /= writes[i]
		}
		t.metrics = append(t.metrics, result.MedianMetric(result.BaselineRatioName, "x", acquires))
	}
	t.check(a.session, locks...)
	return nil
}

// addAcquire adds the time of an acquire, which may not have been granted.
func (a *acquirer) addAcquire(times executor.Times, t *tally) {
	switch {
	case times.Granted != 0:
		t.add(times.Granted - times.Asked)
		t.update(func() { t.piped = t.piped || times.Piped })
	case a.Err() == nil:
		t.addStuck(a.limit)
	}
}

// startBaseline begins to time raw conditional writes, one halfway between every two acquires and through the
// same proxy. There are none if the backend has no baseline, or if faults could make one fail.
func (a *acquirer) startBaseline(r row, interval time.Duration) (stop func() []time.Duration, err error) {
	none := func() []time.Duration { return nil }
	if has(r.faults, fault.Partition, fault.PacketLoss) || r.rate > 0 {
		return none, nil
	}
	write, hangUp, err := a.Baseline()
	if errors.Is(err, errors.ErrUnsupported) {
		return none, nil
	}
	if err != nil {
		return nil, fmt.Errorf("baseline: %w", err)
	}
	var t tally
	stopped := false // guarded by t.mu
	join := a.Go(func() {
		for next, goOn := a.Now()+interval/2, true; goOn && a.Sleep(next-a.Now()); {
			start := a.Now()
			if write() != nil {
				return
			}
			t.add(a.Now() - start)
			next += (a.Now() - next).Truncate(interval) + interval
			t.update(func() { goOn = !stopped })
		}
	})
	return func() []time.Duration {
		t.update(func() { stopped = true })
		join()
		hangUp()
		return t.samples
	}, nil
}
