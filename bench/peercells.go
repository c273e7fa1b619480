package bench

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
)

// peerResult is one benchmark of one peer. Its series have one sample per round, in order,
// so that two peers can be compared round by round.
type peerResult struct {
	series []series
	// The individual latencies of the first series are in either times or distribution.
	times        []time.Duration
	distribution result.Histogram
	// extra are metrics that are not compared with the reference lock's.
	extra []result.Metric
	notes []string
	err   error
}

// overlapped records how often two clients held the lock at once.
func (o *peerResult) overlapped(times int64) {
	o.extra = append(o.extra, result.Metric{Name: "held by two", Unit: "times", Value: float64(times), Better: result.LowerIsBetter})
	if times > 0 {
		o.notes = append(o.notes, "two clients held the lock at once "+humanize.Counted(times, "time")+"; these grants are not counted as hand-offs")
	}
}

// slowestFailover returns the largest of the failover/TTL ratios.
func slowestFailover(parts []float64) result.Metric {
	return result.Metric{Name: "slowest failover/ttl", Unit: "x", Value: slices.Max(parts), Better: result.LowerIsBetter}
}

type series struct {
	name    string
	samples []float64
	// unit is "ns", or "x" for a fraction of the TTL.
	unit string
	// compared is set if the cell reports the ratio reference/peer.
	compared bool
	// includesWait is set if the latency depends on whether waiters poll.
	includesWait bool
}

// cells returns one cell per peer, with its ratios to the reference lock of the same
// preset.
func (r *peersRun) cells() []result.Cell {
	var cells []result.Cell
	for i, p := range r.s.Peers {
		o := r.results[i]
		cell := result.Cell{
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
			cell.Metrics = append(cell.Metrics, result.MedianMetric(x.name, x.unit, x.samples))
		}
		cell.Metrics = append(cell.Metrics, o.extra...)
		compared, why := r.ratios(i)
		cell.Metrics = append(cell.Metrics, compared...)
		if why != "" {
			cell.Notes = append(cell.Notes, why)
		}
		if len(o.series) > 0 {
			cell.AddDistribution(result.NewDistribution(o.series[0].name, o.times))
		}
		if o.distribution.Histogram != nil {
			cell.AddDistribution(o.distribution.Distribution(o.series[0].name))
		}
		cells = append(cells, cell)
	}
	return cells
}

func (r *peersRun) labels(p Peer) []result.Label {
	poll := "watch"
	if p.Settings.PollEvery > 0 {
		poll = p.Settings.PollEvery.String()
	}
	all := []result.Label{
		{Key: "server", Value: r.s.Name}, {Key: "measure", Value: r.measure}, {Key: "lock", Value: p.Name}, {Key: "settings", Value: string(p.Preset)},
		{Key: "ttl", Value: p.Settings.TTL.String()}, {Key: "renew", Value: p.Settings.RenewEvery.Round(time.Millisecond).String()}, {Key: "poll", Value: poll},
	}
	if p.Module != "" {
		all = append(all, result.Label{Key: "module", Value: p.Module})
	}
	return all
}

// ratios returns reference/peer for peer i, or nothing if that is the reference lock. It
// does not divide a polling latency by a CPU-bound one, since the ratio would depend on
// the machine and the poll interval; why then explains the omission.
func (r *peersRun) ratios(i int) (all []result.Metric, why string) {
	peer := r.s.Peers[i]
	ours := slices.IndexFunc(r.s.Peers, func(p Peer) bool { return p.Name == ReferencePeer && p.Preset == peer.Preset })
	if peer.Name == ReferencePeer || ours < 0 || r.results[ours].err != nil {
		return nil, ""
	}
	us := r.s.Peers[ours]
	for k, x := range r.results[i].series {
		if !x.compared {
			continue
		}
		if x.includesWait && (us.Settings.PollEvery > 0) != (peer.Settings.PollEvery > 0) {
			why = "no " + x.name + " ratio: one lock watches and the other polls"
			continue
		}
		var samples []float64
		mine := r.results[ours].series[k].samples
		for round := range min(len(mine), len(x.samples)) {
			samples = append(samples, mine[round]/x.samples[round])
		}
		all = append(all, result.MedianMetric(ReferencePeer+"/peer "+x.name, "x", samples))
	}
	return all, why
}
