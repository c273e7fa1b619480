package tune

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/bench/result"
)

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
		{"detect", func(f failoverTimes) time.Duration { return f.Detect }},
		{"acquire", func(f failoverTimes) time.Duration { return f.Acquire }},
		{"resume", func(f failoverTimes) time.Duration { return f.Resume }},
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
