package bench

// This file has the Acquire benchmark: its configuration, the loop over the cells of its result,
// and the measurement of the cases in which no client waits for another. The cases in which clients
// compete are measured in contended.go.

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
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// A Case is a situation in which [Acquire] measures the time to get a lock.
type Case string

const (
	// Uncontended times the acquire of a free lock whose last holder was another client.
	Uncontended Case = "uncontended"
	// Reacquire times the acquire of a lock that the same client has just released; see reacquire.go.
	Reacquire Case = "reacquire"
	// FirstUse times the acquire of a lock that nobody has held before.
	FirstUse Case = "first-use"
	// HandOff passes a lock among clients that are all waiting for it. It times the interval from
	// one client's call of release to the grant to the next client.
	HandOff Case = "hand-off"
	// Burst makes all clients ask for one free lock at the same moment, and times each acquire.
	Burst Case = "burst"
)

// Cases lists all cases.
func Cases() []Case { return []Case{Uncontended, Reacquire, FirstUse, HandOff, Burst} }

// contended reports whether clients compete for the same lock in case c.
func (c Case) contended() bool { return c == HandOff || c == Burst }

// AcquireConfig configures Acquire. Only Target is required.
type AcquireConfig struct {
	Target
	// Cases lists the cases to measure. The default is all cases except FirstUse.
	Cases []Case
	// Clients lists the numbers of clients with which to measure HandOff and Burst. The default is
	// DefaultClients.
	Clients []int
	// Rates lists the rates, in acquires per second, at which to measure Uncontended, Reacquire and
	// FirstUse. By default the rate is low enough that the acquires do not compete for the server.
	Rates []float64
	// Faults lists sets of faults; see [Conditions]. Each case is measured once under each set. The
	// default is one measurement without faults.
	Faults []fault.Plan
	// Samples is the number of samples to take for each cell. Zero means DefaultSamples.
	Samples int
	// Duration is the time after which a cell ends even if it has fewer samples. Zero means
	// DefaultAcquireDuration. Under a recurring partition, a cell may last longer, so that it
	// covers the time from one partition to the next.
	Duration time.Duration
	// Cost counts all requests for each grant, and the round trips, as [Peers] does.
	Cost bool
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
	c.Faults = conditions(c.Faults).orNone()
	c.Samples = cmp.Or(c.Samples, DefaultSamples)
	c.Duration = cmp.Or(c.Duration, DefaultAcquireDuration)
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
		// A partition in a benchmark recurs at an interval of PartitionPeriod times its own length.
		// At the rate r, it takes c.Samples/r seconds to collect the samples. That time must be at
		// least one such interval, because otherwise all samples might fall between two partitions.
		for _, f := range c.Faults {
			if need := math.Ceil(r * (PartitionPeriod * size(f, fault.Partition)).Seconds()); float64(c.Samples) < need {
				return fmt.Errorf("at rate %v it takes %.0f samples to be sure to meet a partition of %s",
					r, need, size(f, fault.Partition))
			}
		}
	}
	return cmp.Or(
		checkKnown("case", c.Cases, Cases()),
		checkDistinct("case", c.Cases),
		checkDistinct("clients", c.Clients),
		checkDistinct("rate", c.Rates),
		validateEffort(c.Samples, c.Duration),
		conditions(c.Faults).validate(),
		c.Target.Validate(),
	)
}

// checkKnown returns an error if a value in the first list is not in the second. The noun names the
// values in the error message, as in "unknown case".
func checkKnown[T ~string](noun string, given, all []T) error {
	for _, x := range given {
		if !slices.Contains(all, x) {
			return fmt.Errorf("unknown %s %q; available: %s",
				noun, x, strings.ReplaceAll(strings.Trim(fmt.Sprint(all), "[]"), " ", ", "))
		}
	}
	return nil
}

// checkDistinct returns an error if the list has a value twice. The noun names the
// values in the error message, as in "rate 5 is given twice".
func checkDistinct[T comparable](noun string, list []T) error {
	for i, x := range list {
		if slices.Contains(list[:i], x) {
			return fmt.Errorf("%s %v is given twice", noun, x)
		}
	}
	return nil
}

// validateEffort checks the number of samples n and the time limit d of a cell.
func validateEffort(n int, d time.Duration) error {
	if n < result.MinSamples || n > maxSamples {
		return fmt.Errorf("samples %d is not between %d, which a median needs, and %s", n, result.MinSamples, humanize.Count(maxSamples))
	}
	if d <= 0 || d > 24*time.Hour {
		return fmt.Errorf("duration %s is not between 0 and 24h", d)
	}
	return nil
}

// A row holds the parameters of one cell of the result, such as "hand-off among 8 clients with a
// latency of 10ms".
type row struct {
	Case
	clients int        // number of competing clients; 0 unless the case is contended
	rate    float64    // acquires per second; 0 for the default rate, and if the case is contended
	faults  fault.Plan // the faults to measure under
}

// rows returns a row for each combination of parameters. A contended case is combined with each
// number of clients, and any other case with each rate. Each of these is then combined with each
// set of faults.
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

// labels returns the parameters of r as the labels of its cell.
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

// distribution returns the name under which the row's samples appear in the result.
func (r row) distribution() string {
	return cmp.Or(map[Case]string{HandOff: result.HandOffName, Release: result.ReleaseName}[r.Case], result.AcquireName)
}

// Acquire measures how long it takes to get a lock. The result has a cell for each combination of
// the parameters in c.
func Acquire(ctx context.Context, c AcquireConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c = c.withDefaults()
	b := newBenchmark(result.Acquire, c.Target)
	err := b.measureRows(ctx, c)
	return b.finish(ctx, err, acquireAnswer(b.Cells))
}

// acquireAnswer sums up the result, with a sentence about the first case that was measured, and
// perhaps another about HandOff.
func acquireAnswer(cells []result.Cell) string {
	if len(cells) == 0 {
		return ""
	}
	sentence := func(c Case) string {
		return map[Case]string{
			Uncontended: "Uncontended acquire", Reacquire: "Reacquire", FirstUse: "Acquire of a new lock",
			HandOff: "Hand-off", Burst: "Acquire in a burst",
		}[c] + ": " + summarizeSeries(cells, result.CaseLabel, string(c)) + "."
	}
	count := func(c Case) int {
		return len(slices.DeleteFunc(slices.Clone(cells), func(cell result.Cell) bool {
			return cell.Label(result.CaseLabel) != string(c)
		}))
	}
	first := Case(cells[0].Label(result.CaseLabel))
	// A case with only one cell has a short sentence, which leaves room for one about HandOff.
	if first != HandOff && count(first) == 1 && count(HandOff) > 0 {
		return sentence(first) + " " + sentence(HandOff)
	}
	return sentence(first)
}

// measureRows starts the clients, and adds a cell for every row of c.
func (b *benchmark) measureRows(ctx context.Context, c AcquireConfig) error {
	n := 2 // the number of clients; the uncontended cases need two
	rows := c.rows()
	for _, r := range rows {
		n = max(n, r.clients)
	}
	return b.run(ctx, c.Target, n, conditions(c.Faults).skewed(n), func(s *session) error {
		a := &acquirer{session: s, samples: c.Samples, duration: c.Duration}
		if err := cmp.Or(s.supported(slices.Concat(c.Faults...)...), a.warmUp(math.MaxInt)); err != nil {
			return err
		}
		for i, r := range rows {
			c.progress(rowStep(i, len(rows), cellName(c.labels(r)), conditions(c.Faults).rowLimit(c.Duration)))
			var t tally
			if c.Cost {
				t.cost = new(cost)
			}
			err := a.measure(r, &t)
			b.addCell(&t, r.distribution(), err != nil, slices.Concat(c.labels(r), leaseLabels(c.Target))...)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// An acquirer measures the rows of Acquire, one after another.
type acquirer struct {
	*session
	// samples is the number of samples to take for each row.
	samples int
	// duration is the time after which a row ends even if it has fewer samples.
	duration time.Duration
	// idleCycle is the median time of an acquire and release without faults.
	idleCycle time.Duration
	// currentCycle is the median time of an acquire and release under the current row's faults. It
	// is measured before the row's partitions, if any, begin.
	currentCycle time.Duration
	// limit is how long to wait for one call of a client in the current row.
	limit time.Duration
}

const (
	// warmUpTime is how long the clients acquire and release locks before anything is timed. It
	// gives a JIT compiler, such as that of a JVM, time to optimize their code.
	warmUpTime = time.Second
	// warmUpCycles is how many times the method warmUp acquires and releases a lock before it
	// checks again whether warmUpTime has passed.
	warmUpCycles = 10
)

// warmUp exercises the clients with at most that many acquires and releases, and sets a.idleCycle from the last.
func (a *acquirer) warmUp(cycles int) (err error) {
	end := a.Now() + min(warmUpTime, a.duration)
	for ; err == nil && cycles > 0 && (a.idleCycle == 0 || a.Now() < end); cycles -= warmUpCycles {
		a.idleCycle, err = a.cycleTime(warmUpCycles)
	}
	return err
}

// measure takes the samples of one row, and adds them to t.
func (a *acquirer) measure(r row, t *tally) (err error) {
	// Prepare the locks first, so that the faults do not slow the preparation down.
	var turns []turn
	if !r.contended() {
		if turns, err = a.prepare(r); err != nil {
			return err
		}
	}

	steady, recurring := split(r.faults)
	end, err := a.beginSteady(r, steady)
	if err != nil {
		return err
	}
	defer end()
	switch {
	case r.contended():
	case t.cost != nil:
		a.countRoundTrips(a.turnsToCount(r, turns), t.cost)
	default:
		a.countRequests(a.turnsToCount(r, turns), t)
	}

	// Start the recurring partitions last, because they would have distorted a.currentCycle and the
	// count of requests. Then take the samples.
	heal, err := a.disturb(recurring)
	if err != nil {
		return err
	}
	defer heal()
	defer a.startStopwatch(t)()
	w := a.newWindow(t.count()+a.samples, a.duration, r.faults)
	var sp span
	switch r.Case {
	case HandOff:
		sp = a.handOffs(r.clients, w, t)
	case Burst:
		sp = a.bursts(r.clients, w, t)
	default:
		sp, err = a.measurePaced(r, turns[countedTurns:], w, t)
	}
	if t.cost != nil {
		a.countPerGrant(sp, t.cost)
	}
	return cmp.Or(a.Err(), err)
}

// beginSteady starts the faults of r that last for the whole measurement, such as latency. It sets a.currentCycle
// and a.limit for them, and returns the function that ends them.
func (a *acquirer) beginSteady(r row, steady fault.Plan) (end func(), err error) {
	if end, err = a.disturb(steady); err != nil {
		return nil, err
	}
	a.currentCycle = a.idleCycle
	if len(steady) > 0 {
		if a.currentCycle, err = a.cycleTime(3); err != nil {
			end()
			return nil, err
		}
	}
	// Set the time limit for a call. Begin with the limit for acquiring a free lock. Add time for a
	// partition to end, and for every competing client to have the lock once.
	a.limit = a.callLimit() +
		PartitionPeriod*size(r.faults, fault.Partition) +
		time.Duration(r.clients)*(a.currentCycle+a.PollEvery)
	return end, nil
}

// A turn, in this file, is one planned acquire in an uncontended case. It names the client that
// makes the acquire, and the lock.
type turn struct {
	client int
	lock   string
}

// prepare returns the turns of an uncontended row: one for each sample, and countedTurns more
// for counting requests. Each turn has a new lock, so that the turns cannot affect each other. For
// example, a client that remembered a lock from an earlier turn might acquire that lock faster.
//
// Preparing a turn may take an acquire and release, which can be slow. So the method stops after
// half of a.duration, and returns the turns that it has by then. It always prepares enough for one
// sample. If the user has set a rate, it prepares all turns, however long that takes.
func (a *acquirer) prepare(r row) (turns []turn, err error) {
	failures := 0
	for end := a.Now() + a.duration/2; len(turns) < countedTurns+a.samples && (len(turns) <= countedTurns || a.Now() < end || r.rate > 0); {
		next := turn{len(turns) % 2, a.NewLock()}
		// Use the lock once, so that it has a previous holder: the other client for Uncontended,
		// and the same client for Reacquire. FirstUse needs an unused lock.
		if last, used := map[Case]int{Uncontended: 1 - next.client, Reacquire: next.client}[r.Case]; used {
			_, err = a.cycle(last, next.lock, a.callLimit())
		}
		if err == nil {
			turns = append(turns, next)
			continue
		}
		// Try again with a new lock, but give up at the third failure.
		failures++
		if failures > 2 {
			return nil, fmt.Errorf("even without faults: %w", err)
		}
	}
	return turns, nil
}

// countRequests acquires and releases the lock of each turn, and counts the requests that the client
// sent up to the grant. It adds the median to t as a metric, unless that is 0. No other acquire may be
// in progress, because its requests would be counted too.
func (a *acquirer) countRequests(turns []turn, t *tally) {
	var counts []float64
	for _, x := range turns {
		from := a.Now()
		times, _ := a.cycle(x.client, x.lock, a.limit)
		requests := slices.DeleteFunc(a.Requests(x.client, from), func(r wire.Request) bool { return r.Sent > times.Granted })
		counts = append(counts, float64(len(requests)))
	}
	if stats.Median(counts) > 0 {
		t.metrics = append(t.metrics, result.MedianMetric(result.RequestsName, "requests", counts))
	}
}

const (
	// minInterval is the shortest time between the starts of two acquires, unless the user sets a
	// rate. It is well above the precision of timers, so that the schedule can be kept.
	minInterval = 5 * time.Millisecond
	// maxInFlight is about how many acquires may be in progress at once, unless the user sets a
	// rate. Two clients share the acquires, and a store's SDK typically keeps a pool of about ten
	// connections for each client. More acquires would exhaust the pools, and the clients would
	// keep opening new connections.
	maxInFlight = 16
)

// measurePaced measures an uncontended case. Each acquire has a lock that no other is using, and starts
// on a fixed schedule even if earlier acquires have not returned.
//
// The schedule makes an outage affect its fair share of the samples. If each acquire waited for the
// previous one, even a long outage would delay only one acquire. One slow sample among many would
// not show in the median or the 99th percentile.
func (a *acquirer) measurePaced(r row, turns []turn, w window, t *tally) (span, error) {
	// Choose the time between the starts of two acquires. Without faults, each lock should be
	// released well before the next acquire starts. If faults slow the acquires down, up to about
	// maxInFlight of them may overlap.
	interval := max(minInterval, 2*a.idleCycle, a.currentCycle/maxInFlight)
	if slices.ContainsFunc(a.target.Backends, func(k backend.Kind) bool {
		return k.Name == a.target.Backend && k.OneRecord
	}) {
		// This backend keeps all locks in one record, so even acquires of different locks would
		// contend if they overlapped.
		interval = max(interval, 2*a.currentCycle)
	}
	n := len(turns)
	if r.rate > 0 {
		interval = time.Duration(float64(time.Second) / r.rate)
	} else {
		// If there is a recurring partition, the measurement must last until w.least, so that it
		// covers the whole time from one partition to the next. Spread the acquires over that time.
		interval = max(interval, (w.least-a.Now())/time.Duration(n))
	}
	recent := a.newRecentTurns(r, turns, interval)
	stopBaseline, err := a.startBaseline(r, interval, t.cost != nil)
	if err != nil {
		return span{}, err
	}

	// Start the acquires on schedule until the turns or the time run out, and wait for them.
	var joins []func()
	var locks []string
	endSpan := a.beginSpan(t)
	for i, start := 0, a.Now(); i < n && a.Sleep(start+time.Duration(i)*interval-a.Now()) && a.Now() < w.most; i++ {
		x := recent.takeOr(turns[i])
		locks = append(locks, x.lock)
		joins = append(joins, a.Go(func() {
			times, err := a.cycle(x.client, x.lock, a.limit)
			a.addAcquire(times, t)
			if err == nil {
				recent.put(x)
			}
		}))
	}
	for _, join := range joins {
		join()
	}
	sp := endSpan()

	// Report the time of an acquire as a multiple of the time of a raw write (see startBaseline),
	// unless an acquire was not granted in time. The host's speed may change during the run, so
	// compare each acquire with writes from about the same time: split both into ten consecutive
	// parts, and divide the medians of corresponding parts.
	writes := roundMedians(stopBaseline())
	acquires := roundMedians(t.samples)
	if writes != nil && acquires != nil && t.stuck == 0 {
		for i := range acquires {
			acquires[i] /= writes[i]
		}
		t.metrics = append(t.metrics, result.MedianMetric(result.BaselineRatioName, "x", acquires))
	}
	t.checkExclusion(a.session, locks...)
	return sp, nil
}

// addAcquire adds the duration of an acquire to t. An acquire that was not granted within a.limit
// gives no sample. t counts it separately, as "stuck", unless the run has been interrupted.
func (a *acquirer) addAcquire(times executor.Times, t *tally) {
	switch {
	case times.Granted != 0:
		t.add(times.Granted - times.Asked)
		t.update(func() { t.piped = t.piped || times.Piped })
	case a.Err() == nil:
		t.addStuck(a.limit)
	}
}

// startBaseline starts to time raw conditional writes to the store, which use no lock library.
// Their time is the baseline with which acquires are compared. The writes are the given interval
// apart, and fall halfway between the starts of the acquires. They use the same proxy as client 0.
// The returned function ends the writes and returns their durations.
//
// No writes are made if the backend does not offer them, if a fault could make a write fail, if the
// user has set the rate, or if they would be counted among the lock's requests.
func (a *acquirer) startBaseline(r row, interval time.Duration, counting bool) (stop func() []time.Duration, err error) {
	none := func() []time.Duration { return nil }
	if has(r.faults, fault.Partition, fault.PacketLoss) || r.rate > 0 || counting {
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
			// Move to the next scheduled time in the future, skipping any that a slow write has
			// missed.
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
