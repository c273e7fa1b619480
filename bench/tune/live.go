package tune

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/subjects/reference"
)

// liveCells returns the settings to measure live, shortest TTL first. They use the calm
// profile because live measurements inject no faults.
func (c Config) liveCells(cells []setting) []setting {
	var all []setting
	for _, s := range cells {
		s.profile = Profile{Name: "calm"}
		if !slices.Contains(all, s) {
			all = append(all, s)
		}
	}
	slices.SortStableFunc(all, func(a, b setting) int {
		return cmp.Or(cmp.Compare(a.ttl, b.ttl), cmp.Compare(a.clients, b.clients))
	})
	return all[:min(c.Live, len(all))]
}

// measureLive inserts each live cell after its prediction. Failures become notes, since
// the predictions are valid without them.
func (c Config) measureLive(ctx context.Context, r *result.Result, cells []setting) {
	var measured []result.Cell
	for i, s := range cells {
		if ctx.Err() != nil {
			r.Incomplete = true
			r.Notef("interrupted: %d of %d cells were measured live", i, len(cells))
			break
		}
		at := slices.IndexFunc(r.Cells, func(cell result.Cell) bool { return cell.Name == s.name() })
		if at < 0 {
			continue // interrupted before it was predicted
		}
		c.Progress(i, len(cells), "measuring live, ttl "+s.ttl.String())
		live, err := c.live(ctx, s, r.Cells[at])
		if err != nil {
			r.Incomplete = true
			r.Notef("%s could not be measured live: %v", s.name(), err)
			continue
		}
		r.Cells = slices.Insert(r.Cells, at+1, live)
		measured = append(measured, live)
	}
	if len(measured) > 0 {
		r.Notes = append(r.Notes, accuracyNote(c.BackendName, measured))
	}
}

// ratioSuffix ends the names of metrics that compare a prediction with a measurement.
const ratioSuffix = ", predicted/measured"

// live measures one setting on the real store and compares it with its prediction.
func (c Config) live(ctx context.Context, s setting, predicted result.Cell) (_ result.Cell, err error) {
	candidate, closeAll, err := bench.OpenCandidate(ctx, c.BackendName, reference.Name, s.settings())
	if err != nil {
		return result.Cell{}, err
	}
	defer func() { err = errors.Join(err, closeAll()) }()
	failovers, err := bench.MeasureFailover(ctx, bench.FailoverConfig{
		Candidate: candidate, Failures: []bench.Failure{bench.Crash}, Trials: c.LiveTrials, Waiters: s.clients - 1,
		Parallel: max(1, maxConnections/s.clients),
	})
	if err != nil {
		return result.Cell{}, err
	}
	if len(failovers.Cells) == 0 {
		return result.Cell{}, errors.Join(errors.New("no failover was seen"), context.Cause(ctx))
	}
	seen := failovers.Cells[0]
	cell := result.Cell{Name: s.name() + "/live", Labels: s.labels(c.BackendName, result.SourceMeasured), Notes: seen.Notes}
	for _, name := range []string{result.FailoverName, result.DetectName, result.AcquireName, result.ResumeName} {
		cell.AddDistribution(seen.Distribution(name))
	}
	addP99(&cell, s.ttl)
	for _, name := range []string{result.FailoverName, result.DetectName, result.AcquireName} {
		addRatios(&cell, name, predicted)
	}
	requests, err := bench.MeasureRequestRate(ctx, candidate, s.clients)
	if err != nil {
		return result.Cell{}, err
	}
	cell.Metrics = append(cell.Metrics, result.Metric{Name: result.RequestsName, Unit: "requests", Value: requests, Better: result.LowerIsBetter})
	if requests > 0 {
		cell.Metrics = append(cell.Metrics, result.Metric{Name: result.RequestsName + ratioSuffix, Unit: "x", Value: predicted.Value(result.RequestsName) / requests})
	}
	return cell, nil
}

// maxConnections roughly limits the clients that are connected at once.
const maxConnections = 60

// addRatios adds the ratios of predicted to measured quantiles to c. Their intervals
// reflect only the live samples, which are far fewer.
func addRatios(c *result.Cell, name string, prediction result.Cell) {
	predicted, _ := prediction.Distribution(name)
	live, _ := c.Distribution(name)
	for _, fraction := range []float64{0.5, 0.9, 0.99} {
		p, ok := predicted.Quantile(fraction)
		l, seen := live.Quantile(fraction)
		if !ok || !seen || l.Value <= 0 {
			continue
		}
		m := result.Metric{Name: fmt.Sprintf("%s p%g%s", name, 100*fraction, ratioSuffix), Unit: "x", Value: float64(p.Value) / float64(l.Value)}
		if l.Low > 0 {
			m.Low, m.High = float64(p.Value)/float64(l.High), float64(p.Value)/float64(l.Low)
		}
		c.Metrics = append(c.Metrics, m)
	}
}

// accuracyNote summarizes how the predictions compare with the live cells.
func accuracyNote(backend string, cells []result.Cell) string {
	var parts []string
	for _, m := range []struct{ metric, says string }{
		{result.FailoverName + " p50" + ratioSuffix, "the median failover"},
		{result.FailoverName + " p99" + ratioSuffix, "the p99 failover"},
		{result.RequestsName + ratioSuffix, "the requests"},
	} {
		low, high, n := 0.0, 0.0, 0
		for _, c := range cells {
			if ratio, ok := c.Metric(m.metric); ok {
				if n == 0 {
					low, high = ratio.Value, ratio.Value
				}
				low, high, n = min(low, ratio.Value), max(high, ratio.Value), n+1
			}
		}
		if n > 0 {
			parts = append(parts, fmt.Sprintf("%s at %s of what was measured", m.says, ratioRange(low, high)))
		}
	}
	where := "in the cell that was"
	if len(cells) > 1 {
		where = fmt.Sprintf("in the %d cells that were", len(cells))
	}
	return fmt.Sprintf("%s measured live on %s the simulator predicted %s", where, backend, joinWithAnd(parts))
}

func ratioRange(low, high float64) string {
	if a, b := fmt.Sprintf("%.2f", low), fmt.Sprintf("%.2f", high); a != b {
		return a + " to " + b
	}
	return fmt.Sprintf("%.2f", low)
}
