package tune

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/subjects"
)

// Config configures Run. TTLs, Renewals, Clients and Profiles span the grid and are
// required; other fields have defaults.
type Config struct {
	// BackendName labels the cells, and names the backend that live measurements open.
	BackendName string
	// Backend is the store whose latency is measured and simulated. If it is nil, Model is
	// simulated instead.
	Backend backend.Instance
	Model   StoreModel

	TTLs     []time.Duration
	Renewals []Renewal
	Clients  []int
	Profiles []Profile

	// Episodes is the number of partitions, pauses, suspends and request losses of each
	// size to simulate per cell. Default 1,000.
	Episodes int
	// Trials is the number of holders to crash per cell. Default 2,000.
	Trials int
	// Live is the number of settings, shortest TTL first, that are also measured on the
	// real store. They are compared with predictions for the calm profile.
	Live int
	// LiveTrials is the number of holders to crash per live cell. Default 50.
	LiveTrials int
	// RoundTrips is the number of reads, and of writes, used for calibration. Default
	// 2,000.
	RoundTrips int
	// Prices, if set, add the monthly cost of a lock.
	Prices Prices
	// Budget is the acceptable rate of false failovers. Default one a month.
	Budget Frequency
	// Seed seeds the simulator.
	Seed uint64
	// Workers is the number of cells simulated concurrently. Default runtime.NumCPU.
	Workers int
	// MaxDuration rejects a grid that is estimated to take longer to simulate. Default
	// 30m.
	MaxDuration time.Duration
	// Progress, if set, receives the current step. It is not called concurrently.
	Progress func(done, total int, what string)
}

// Defaults of Config.
const (
	DefaultEpisodes    = 1000
	DefaultTrials      = 2000
	DefaultLiveTrials  = 50
	defaultRoundTrips  = 2000
	DefaultMaxDuration = 30 * time.Minute
)

// defaultBudget is one false failover a month.
const defaultBudget = Frequency(1.0 / hoursPerMonth)

// Renewal is a renewal interval, either fixed or a fraction of the TTL.
type Renewal struct {
	// The interval is Every or, if that is 0, Numerator/Denominator of the TTL.
	Numerator, Denominator int64
	Every                  time.Duration
}

// ParseRenewal parses a fraction such as "1/3" or a duration such as "2s".
func ParseRenewal(text string) (Renewal, error) {
	part, parts, isFraction := strings.Cut(text, "/")
	if !isFraction {
		d, err := time.ParseDuration(text)
		if err != nil || d <= 0 {
			return Renewal{}, fmt.Errorf("%q is neither a fraction of the ttl such as 1/3 nor a time such as 2s", text)
		}
		return Renewal{Every: d}, nil
	}
	n, errN := strconv.ParseInt(part, 10, 32)
	of, errOf := strconv.ParseInt(parts, 10, 32)
	if errN != nil || errOf != nil || n < 1 || of < 1 {
		return Renewal{}, fmt.Errorf("%q is not a fraction such as 1/3", text)
	}
	return Renewal{Numerator: n, Denominator: of}, nil
}

// interval returns the renewal interval for a TTL.
func (r Renewal) interval(ttl time.Duration) time.Duration {
	if r.Every > 0 {
		return r.Every
	}
	return time.Duration(int64(ttl) / r.Denominator * r.Numerator)
}

// String formats r for ParseRenewal.
func (r Renewal) String() string {
	if r.Every > 0 {
		return r.Every.String()
	}
	return fmt.Sprintf("%d/%d", r.Numerator, r.Denominator)
}

func (c Config) withDefaults() Config {
	set := func(n *int, value int) {
		if *n == 0 {
			*n = value
		}
	}
	set(&c.Episodes, DefaultEpisodes)
	set(&c.Trials, DefaultTrials)
	set(&c.LiveTrials, DefaultLiveTrials)
	set(&c.RoundTrips, defaultRoundTrips)
	set(&c.Workers, runtime.NumCPU())
	if c.Budget == 0 {
		c.Budget = defaultBudget
	}
	if c.MaxDuration == 0 {
		c.MaxDuration = DefaultMaxDuration
	}
	if c.Progress == nil {
		c.Progress = func(int, int, string) {}
	}
	return c
}

// setting is one point of the grid.
type setting struct {
	ttl, renew time.Duration
	clients    int
	profile    Profile
}

func (s setting) name() string {
	return fmt.Sprintf("sweep/ttl=%s/renew=%s/clients=%d/profile=%s", s.ttl, s.renew, s.clients, s.profile.Name)
}

func (s setting) labels(backend, source string) []result.Label {
	return []result.Label{
		{Key: "backend", Value: backend}, {Key: "ttl", Value: s.ttl.String()}, {Key: "renew", Value: s.renew.String()},
		{Key: "clients", Value: strconv.Itoa(s.clients)}, {Key: "profile", Value: s.profile.Name},
		{Key: result.SourceLabel, Value: source},
	}
}

func (s setting) settings() subjects.Settings {
	return bench.WithDefaults(subjects.Settings{TTL: s.ttl, RenewEvery: s.renew})
}

// Validate checks c without starting anything.
func (c Config) Validate() error {
	_, err := c.withDefaults().grid()
	return err
}

// maxCells limits the size of a grid, regardless of MaxDuration.
const maxCells = 10_000

// grid returns the distinct settings, grouped by profile.
func (c Config) grid() ([]setting, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	var cells []setting
	for _, profile := range c.Profiles {
		for _, clients := range c.Clients {
			for _, ttl := range c.TTLs {
				for _, renewal := range c.Renewals {
					s := setting{ttl, renewal.interval(ttl), clients, profile}
					if err := s.validate(renewal); err != nil {
						return nil, err
					}
					if !slices.Contains(cells, s) {
						cells = append(cells, s)
					}
				}
			}
		}
	}
	return cells, nil
}

func (c Config) validate() error {
	for _, list := range []struct {
		name string
		n    int
	}{{"ttl", len(c.TTLs)}, {"renewal", len(c.Renewals)}, {"number of clients", len(c.Clients)}, {"profile", len(c.Profiles)}} {
		if list.n == 0 {
			return fmt.Errorf("at least one %s is required", list.name)
		}
	}
	if n := len(c.TTLs) * len(c.Renewals) * len(c.Clients) * len(c.Profiles); n > maxCells {
		return fmt.Errorf("the grid has %d cells; at most %d are allowed", n, maxCells)
	}
	for i, p := range c.Profiles {
		if err := p.validate(); err != nil {
			return fmt.Errorf("profile: %w", err)
		}
		for _, other := range c.Profiles[:i] {
			if other.Name == p.Name && other != p {
				return fmt.Errorf("two profiles are named %s; rename one with name=", p.Name)
			}
		}
	}
	for _, n := range []struct {
		name  string
		value int
	}{{"episodes", c.Episodes}, {"trials", c.Trials}, {"live trials", c.LiveTrials}, {"workers", c.Workers}} {
		if n.value < 1 {
			return fmt.Errorf("%s %d must be at least 1", n.name, n.value)
		}
	}
	switch {
	case c.Trials < minP99Trials:
		return fmt.Errorf("trials %d must be at least %d: a p99 needs that many", c.Trials, minP99Trials)
	case c.Episodes > maxEpisodes:
		return fmt.Errorf("episodes %d must be at most %d", c.Episodes, maxEpisodes)
	case c.RoundTrips < 100:
		return fmt.Errorf("%d round trips are too few to calibrate with; at least 100", c.RoundTrips)
	case c.Budget < 0:
		return errors.New("the budget of false failovers must be more than 0")
	case c.Live < 0:
		return fmt.Errorf("live %d must not be negative", c.Live)
	case c.Live > 0 && c.Backend == nil:
		return errors.New("nothing can be measured live on a simulated store")
	}
	return c.Prices.validate()
}

// maxEpisodes limits Config.Episodes, minP99Trials is the fewest samples that bound a p99,
// and requestHours is how long requests are counted.
const (
	maxEpisodes  = 1_000_000
	minP99Trials = 368
	requestHours = 24
)

// maxTTL catches typos.
const maxTTL = 24 * time.Hour

func (s setting) validate(r Renewal) error {
	switch {
	case s.ttl < 10*time.Millisecond || s.ttl > maxTTL || s.ttl%time.Millisecond != 0:
		return fmt.Errorf("ttl %s must be whole milliseconds from 10ms to %s", s.ttl, maxTTL)
	case s.renew > s.ttl/3:
		return fmt.Errorf("renew %s with ttl %s: the lock allows at most a third of the ttl, %s; a fraction such as 1/3 fits every ttl", r, s.ttl, s.ttl/3)
	case s.renew < time.Millisecond:
		return fmt.Errorf("renew %s with ttl %s is %s, and must be at least 1ms", r, s.ttl, s.renew)
	case s.clients < 2 || s.clients > 1000:
		return fmt.Errorf("clients %d must be between 2 and 1000: a failover needs a waiter", s.clients)
	}
	return nil
}

// Run simulates every cell of the grid, measures some of them live, and recommends a
// setting. If ctx is canceled, it returns the finished cells marked Incomplete, or an
// error if there are none.
func Run(ctx context.Context, c Config) (*result.Result, error) {
	c = c.withDefaults()
	cells, err := c.grid()
	if err != nil {
		return nil, err
	}
	r := result.New(result.Tune)
	model, err := c.model(ctx, r)
	if err != nil {
		return nil, err
	}
	if c.Prices.isSet() && model.Watch {
		return nil, fmt.Errorf("prices are for request units of DynamoDB, whose waiters poll; the waiters of %s are notified instead", c.BackendName)
	}
	grid := cells
	live := c.liveCells(cells)
	for _, s := range live {
		if !slices.Contains(cells, s) {
			cells = append(cells, s)
		}
	}
	work := c.predictions(cells, len(grid), model)
	if err := c.checkDuration(ctx, work); err != nil {
		return nil, err
	}
	start := time.Now()
	done := c.predictAll(ctx, work)
	c.addPredictions(r, cells, done, time.Since(start))
	if len(r.Cells) == 0 {
		return nil, errors.Join(errors.New("no cell was finished"), firstError(done), context.Cause(ctx))
	}
	if err := firstError(done); err != nil && ctx.Err() == nil {
		return nil, err
	}
	c.measureLive(ctx, r, live)
	c.addAdvice(r, grid)
	return r, nil
}

// model returns the store to simulate, calibrating it if there is a Backend.
func (c Config) model(ctx context.Context, r *result.Result) (StoreModel, error) {
	if c.Backend == nil {
		r.Notef("the store is simulated; without a profile's rtt it answers within 1 to 3 ms")
		return c.Model, nil
	}
	c.Progress(0, 1, "measuring the latency of "+redact.String(c.Backend.Describe()))
	calibration, err := calibrate(ctx, c.Backend, c.RoundTrips)
	if err != nil {
		return StoreModel{}, err
	}
	r.Notef("%s answered %d reads and %d compare-and-swaps in %s and %s (median), %s and %s (p99); the simulator draws from these",
		redact.String(c.Backend.Describe()), len(calibration.Reads), len(calibration.Writes),
		formatDuration(calibration.Reads[len(calibration.Reads)/2]), formatDuration(calibration.Writes[len(calibration.Writes)/2]),
		formatDuration(calibration.Reads[len(calibration.Reads)*99/100]), formatDuration(calibration.Writes[len(calibration.Writes)*99/100]))
	return calibration.Model(), nil
}

// cellResult is the outcome of simulating one cell.
type cellResult struct {
	p   *prediction
	err error
}

func firstError(done []cellResult) error {
	for _, d := range done {
		if d.err != nil {
			return d.err
		}
	}
	return nil
}

// predictAll simulates the cells concurrently and waits for them.
func (c Config) predictAll(ctx context.Context, work []predictConfig) []cellResult {
	results := make([]cellResult, len(work))
	next, finished := 0, 0
	var mu sync.Mutex
	var workers sync.WaitGroup
	for range min(c.Workers, len(work)) {
		workers.Go(func() {
			for {
				mu.Lock()
				i := next
				next++
				mu.Unlock()
				if i >= len(work) {
					return
				}
				p, err := predict(ctx, work[i])
				results[i] = cellResult{p, err}
				mu.Lock()
				finished++
				c.Progress(finished, len(work), "simulating")
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return results
}

// predictions returns the simulations to run. Cells after the first n exist only for
// comparison with live measurements, and skip false failovers.
func (c Config) predictions(cells []setting, n int, model StoreModel) []predictConfig {
	var all []predictConfig
	for i, s := range cells {
		p := predictConfig{
			Settings: s.settings(), Clients: s.clients, Profile: s.profile, Store: model,
			Episodes: c.Episodes, Budget: c.Budget, Hours: requestHours, Trials: c.Trials, Seed: c.Seed,
		}
		if i >= n {
			p.Episodes = 0
		}
		all = append(all, p)
	}
	return all
}

// addPredictions adds a cell to r for each finished prediction.
func (c Config) addPredictions(r *result.Result, cells []setting, done []cellResult, took time.Duration) {
	virtual := 0.0
	missing := 0
	for i, s := range cells {
		if done[i].err != nil {
			missing++
			continue
		}
		virtual += done[i].p.Virtual.Hours()
		r.Cells = append(r.Cells, c.cell(s, done[i].p))
	}
	if missing > 0 {
		r.Incomplete = true
		r.Notef("interrupted: %d of %d cells were predicted", len(cells)-missing, len(cells))
	}
	r.Notef("simulated %s h in %s, %s h per second", formatNumber(virtual), formatDuration(took), formatNumber(virtual/took.Seconds()))
}

// cell summarizes one prediction.
func (c Config) cell(s setting, p *prediction) result.Cell {
	cell := result.Cell{Name: s.name(), Labels: s.labels(c.BackendName, result.SourcePredicted)}
	if whole := s.profile.String(); whole != s.profile.Name { // a custom profile
		cell.Notes = append(cell.Notes, "profile "+whole)
	}
	for _, part := range []struct {
		name string
		of   func(failoverTimes) time.Duration
	}{
		{result.FailoverName, failoverTimes.Failover},
		{result.DetectName, func(f failoverTimes) time.Duration { return f.Detect }},
		{result.AcquireName, func(f failoverTimes) time.Duration { return f.Acquire }},
		{result.ResumeName, func(f failoverTimes) time.Duration { return f.Resume }},
	} {
		cell.AddDistribution(result.NewDistribution(part.name, p.times(part.of)))
	}
	addP99(&cell, s.ttl)
	add := func(name, unit string, value float64, better result.Direction) {
		cell.Metrics = append(cell.Metrics, result.Metric{Name: name, Unit: unit, Value: value, Better: better})
	}
	if p.Episodes > 0 || s.profile.faultFree() {
		for _, e := range []struct {
			name string
			rateEstimate
		}{{result.FalseFailoversName, p.FalseFailovers}, {result.TwiceAsOftenName, p.TwiceAsOften}, {result.TwiceAsLongName, p.TwiceAsLong}} {
			cell.Metrics = append(cell.Metrics, result.Metric{Name: e.name, Unit: "1/h", Value: float64(e.Rate),
				Low: float64(e.Low), High: float64(e.High), Better: result.LowerIsBetter})
		}
		add("episodes", "episodes", float64(p.Episodes), "")
		add("leases lost in them", "leases", float64(p.Lost), "")
	}
	both := p.Holder.Add(p.Waiters)
	hourly := func(n int64) float64 { return float64(n) / p.Observed.Hours() }
	add(result.RequestsName, "requests", hourly(both.Requests), result.LowerIsBetter)
	add("requests of the holder", "requests", hourly(p.Holder.Requests), result.LowerIsBetter)
	add("requests of those who wait", "requests", hourly(p.Waiters.Requests), result.LowerIsBetter)
	if both.Waits > 0 {
		add("wake-ups of those who wait", "1/h", hourly(both.Waits), result.LowerIsBetter)
	} else {
		units := p.Units.per(p.Observed)
		add(result.ReadUnitsName, "units", units.Read, result.LowerIsBetter)
		add(result.WriteUnitsName, "units", units.Write, result.LowerIsBetter)
		if c.Prices.isSet() {
			add(result.CostName, c.Prices.currency(), c.Prices.perMonth(units), result.LowerIsBetter)
		}
	}
	if n := len(p.Failovers); n < c.Trials {
		cell.Notes = append(cell.Notes, fmt.Sprintf("%d failovers of %d trials: holders lost their leases before the injected crash", n, c.Trials))
	}
	return cell
}

// addP99 adds the p99 failover to c, as a duration and as a fraction of the TTL.
func addP99(c *result.Cell, ttl time.Duration) {
	d, _ := c.Distribution(result.FailoverName)
	q, ok := d.Quantile(0.99)
	if !ok {
		return
	}
	fraction := func(ns int64) float64 { return float64(ns) / float64(ttl) }
	c.Metrics = append(c.Metrics,
		result.Metric{Name: result.FailoverP99Name, Unit: "ns", Value: float64(q.Value), Low: float64(q.Low), High: float64(q.High), Better: result.LowerIsBetter},
		result.Metric{Name: "failover p99/ttl", Unit: "x", Value: fraction(q.Value), Low: fraction(q.Low), High: fraction(q.High), Better: result.LowerIsBetter})
}

// times returns one part of each failover.
func (p *prediction) times(part func(failoverTimes) time.Duration) []time.Duration {
	all := make([]time.Duration, len(p.Failovers))
	for i, f := range p.Failovers {
		all[i] = part(f)
	}
	return all
}

// cellOption converts a predicted cell to an option. ok is false if it has no p99
// failover.
func cellOption(c result.Cell) (o option, ok bool) {
	ttl, err := time.ParseDuration(c.Label("ttl"))
	renew, renewErr := time.ParseDuration(c.Label("renew"))
	p99, ok := c.Metric(result.FailoverP99Name)
	estimate := func(name string) rateEstimate {
		m, _ := c.Metric(name)
		return rateEstimate{Frequency(m.Value), Frequency(m.Low), Frequency(m.High)}
	}
	return option{
		ttl: ttl, renew: renew, failover: time.Duration(p99.Value), requests: c.Value(result.RequestsName),
		falseFailovers: estimate(result.FalseFailoversName), twiceAsOften: estimate(result.TwiceAsOftenName), twiceAsLong: estimate(result.TwiceAsLongName),
	}, ok && err == nil && renewErr == nil
}

// addAdvice marks the Pareto front and recommends a setting, separately for each profile
// and number of clients, since the user cannot choose those.
func (c Config) addAdvice(r *result.Result, grid []setting) {
	if c.Prices.isSet() {
		r.Notef("prices of %s: %v %s per million write units, %v per million read units", c.Prices.Date,
			c.Prices.WritePerMillion, c.Prices.currency(), c.Prices.ReadPerMillion)
	}
	var advice []string
	for _, profile := range c.Profiles {
		for _, clients := range c.Clients {
			var cells []*result.Cell
			var options []option
			for _, s := range grid {
				if s.profile != profile || s.clients != clients {
					continue
				}
				at := slices.IndexFunc(r.Cells, func(cell result.Cell) bool { return cell.Name == s.name() })
				if at < 0 {
					continue
				}
				if o, ok := cellOption(r.Cells[at]); ok {
					cells = append(cells, &r.Cells[at])
					options = append(options, o)
				}
			}
			best := frontIndices(options)
			for i, cell := range cells {
				on := 0.0
				if slices.Contains(best, i) {
					on = 1
				}
				cell.Metrics = append(cell.Metrics, result.Metric{Name: result.OnFrontName, Value: on})
			}
			line := fmt.Sprintf("profile %s (assumed: %s), %d clients: %s.", profile.Name, profile.assumptions(), clients, advise(options, c.Budget))
			if !slices.Contains(advice, line) {
				advice = append(advice, line)
			}
		}
	}
	r.Advice = strings.Join(advice, "\n")
}

// checkDuration rejects a grid that would exceed MaxDuration, extrapolating from a short
// simulation of the first cell.
func (c Config) checkDuration(ctx context.Context, work []predictConfig) error {
	c.Progress(0, len(work), "estimating")
	probe := work[0]
	probe.Episodes, probe.Hours, probe.Trials = min(probe.Episodes, 10), 1, min(probe.Trials, 20)
	start := time.Now()
	if _, err := predict(ctx, probe); err != nil {
		return err
	}
	perRequest := time.Since(start).Seconds() / probe.estimatedOps()
	total := 0.0
	for _, p := range work {
		total += p.estimatedOps()
	}
	// Cap the estimate so that it fits a time.Duration.
	expected := min(total*perRequest/float64(min(c.Workers, len(work))), 1e8)
	if d := time.Duration(expected * float64(time.Second)); d > c.MaxDuration {
		return fmt.Errorf("%d cells of %d episodes would take about %s to simulate, more than %s: give fewer values or episodes, or raise the limit",
			len(work), c.Episodes, d.Round(max(time.Second, min(time.Minute, d/100))), c.MaxDuration)
	}
	return nil
}

// estimatedOps estimates the number of requests and wake-ups simulated for a cell.
func (c predictConfig) estimatedOps() float64 {
	s := c.Settings
	renewals := float64(time.Hour) / float64(s.RenewEvery)
	waiting := float64(c.Clients-1) * float64(time.Hour) / float64(min(s.PollEvery, s.RenewEvery))
	trials := float64(c.Trials) * (restartTTLs + 3) * s.TTL.Hours()
	alone := 2 * float64(len(c.hazards())*c.Episodes) * (quietTTLs + 1) * s.TTL.Hours()
	return alone*renewals + (c.observationTime().Hours()+trials)*(renewals+waiting)
}
