package bench

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
)

// peerResult is what one measure gave of one peer. Its series have a sample for
// each round, in the order of the rounds, so that two peers' samples of one round
// can be divided.
type peerResult struct {
	series []series
	// times are all single times of the first series, or distribution has them.
	times        []time.Duration
	distribution histogram
	// extra are figures that are not compared with ours.
	extra []Metric
	notes []string
	err   error
}

// overlapped notes how often two clients held the lock at once.
func (o *peerResult) overlapped(times int64) {
	o.extra = append(o.extra, Metric{Name: "held by two", Unit: "times", Value: float64(times), Better: LowerIsBetter})
	if times > 0 {
		o.notes = append(o.notes, "two held the lock at once "+humanize.Counted(times, "time")+"; its hand-off is that of the other times")
	}
}

// slowestFailover is the longest of some failovers, in parts of the lease.
func slowestFailover(parts []float64) Metric {
	return Metric{Name: "slowest failover/ttl", Unit: "x", Value: slices.Max(parts), Better: LowerIsBetter}
}

type series struct {
	name    string
	samples []float64
	// unit is "ns", or "x" for parts of the lease.
	unit string
	// compared: the cell says how many times ours is that of the peer.
	compared bool
	// waits: it is how long a client waits that polls or is told.
	waits bool
}

// cells makes one cell of each peer's result. It says how many times ours, with
// the same kind of settings, is that of the peer, round by round.
func (r *peersRun) cells() []Cell {
	var cells []Cell
	for i, p := range r.s.Peers {
		o := r.results[i]
		cell := Cell{
			Name:   r.s.Name + "/" + r.measure + "/lock=" + p.Name + "/settings=" + string(p.Preset),
			Labels: r.labels(p),
			Notes:  slices.Concat(p.Notes, o.notes),
		}
		if o.err != nil {
			cell.Metrics = o.extra
			cell.Notes = append(cell.Notes, "not measured: "+redact.String(o.err.Error()))
			cells = append(cells, cell)
			continue
		}
		for _, x := range o.series {
			cell.Metrics = append(cell.Metrics, medianMetric(x.name, x.unit, x.samples))
		}
		cell.Metrics = append(cell.Metrics, o.extra...)
		compared, why := r.ratios(i)
		cell.Metrics = append(cell.Metrics, compared...)
		if why != "" {
			cell.Notes = append(cell.Notes, why)
		}
		if len(o.series) > 0 {
			cell.addDistribution(distribution(o.series[0].name, o.times))
		}
		if o.distribution.Histogram != nil {
			cell.addDistribution(o.distribution.describe(o.series[0].name))
		}
		cells = append(cells, cell)
	}
	return cells
}

func (r *peersRun) labels(p Peer) []Label {
	poll := "watch"
	if p.Settings.PollEvery > 0 {
		poll = p.Settings.PollEvery.String()
	}
	all := []Label{
		{"server", r.s.Name}, {"measure", r.measure}, {"lock", p.Name}, {"settings", string(p.Preset)},
		{"ttl", p.Settings.TTL.String()}, {"renew", p.Settings.RenewEvery.Round(time.Millisecond).String()}, {"poll", poll},
	}
	if p.Module != "" {
		all = append(all, Label{"module", p.Module})
	}
	return all
}

// ratios are ours / peer of the peer i, or nothing if it is ours. A time that
// is mostly the sleep between two looks is not divided by one that is work: the
// ratio would be another on every machine, and with every poll. why says so.
func (r *peersRun) ratios(i int) (all []Metric, why string) {
	peer := r.s.Peers[i]
	name := peer.oursBeside()
	ours := slices.IndexFunc(r.s.Peers, func(p Peer) bool { return p.Name == name && p.Preset == peer.Preset })
	if peer.Name == Ours || ours == i || ours < 0 || r.results[ours].err != nil {
		return nil, ""
	}
	us := r.s.Peers[ours]
	for k, x := range r.results[i].series {
		if !x.compared {
			continue
		}
		if x.waits && (us.Settings.PollEvery > 0) != (peer.Settings.PollEvery > 0) {
			why = "no ratio of the " + x.name + ": one of the two waits to be told and the other looks from time to time, so it would be of a processor and a timer"
			continue
		}
		var samples []float64
		mine := r.results[ours].series[k].samples
		for round := range min(len(mine), len(x.samples)) {
			samples = append(samples, mine[round]/x.samples[round])
		}
		all = append(all, medianMetric(Ours+"/peer "+x.name, "x", samples))
	}
	return all, why
}

// medianMetric is the median of samples with its confidence interval, where there
// are enough of them. All our metrics are better if they are lower.
func medianMetric(name, unit string, samples []float64) Metric {
	m := Metric{Name: name, Unit: unit, Better: LowerIsBetter, Samples: samples}
	if len(samples) > 0 {
		m.Value = Median(samples)
		m.Low, m.High = MedianInterval(samples)
	}
	return m
}
