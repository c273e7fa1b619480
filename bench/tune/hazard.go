package tune

import (
	"context"
	"fmt"
	"math"
	"sort"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

// False failovers are too rare to count directly: weekly partitions give a dozen episodes
// in 2,000 simulated hours, and the few losses among them are noise. But the profile says
// how often each hazard occurs, so only the probability that it costs the lease needs
// simulating. Each trial starts with a partition, pause, suspend or lost request at a
// random phase of the renewal interval:
//
//	rate = sum over hazards of frequency × P(lease lost)
//
// Episode lengths are stratified: each doubling of the length is a separate hazard,
// sampled evenly. Overlapping episodes are ignored.

// hazard is one kind of fault with a narrow range of lengths.
type hazard struct {
	kind    fault.Kind // "" for unanswered requests
	length  Span
	calls   int  // consecutive unanswered requests
	late    bool // the requests are applied, but the responses time out
	perHour float64
	certain bool // assumed to cost the lease; not simulated

	episodes, lost int64
}

// rateEstimate is a rate with its 95% confidence interval.
type rateEstimate struct{ Rate, Low, High Frequency }

// Bursts of unanswered requests are simulated up to a length of maxBurst, and down to
// minBurstRate per hour (once in ten thousand years). Longer or rarer bursts are assumed
// to cost the lease.
const (
	maxBurst     = 24
	minBurstRate = 1e-8
)

// hazards returns the hazards that the profile implies for a holder.
func (c predictConfig) hazards() []hazard {
	var all []hazard
	for _, e := range c.Profile.episodes() {
		spans := e.Length.doublings()
		for _, s := range spans {
			all = append(all, hazard{kind: e.kind, length: s, perHour: 1 / e.Every.Hours() / float64(len(spans))})
		}
	}
	kept := 1 - float64(c.Profile.LossPPM)/million
	all = append(all, c.bursts(1-kept*kept, false)...)
	return append(all, c.bursts(fractionAbove(c.writes(), c.Settings.RequestTimeout), true)...)
}

// bursts returns the hazards of consecutive unanswered requests, given the fraction of
// requests that go unanswered. If more than a few percent are late, it overestimates the
// rate, because injected bursts run into natural ones.
func (c predictConfig) bursts(fraction float64, late bool) []hazard {
	if fraction == 0 {
		return nil
	}
	var all []hazard
	begin := float64(time.Hour) / float64(c.Settings.RenewEvery) * fraction // per hour
	for k := 1; begin >= minBurstRate && k <= maxBurst; k++ {
		all = append(all, hazard{calls: k, late: late, perHour: begin * (1 - fraction)})
		begin *= fraction
	}
	return append(all, hazard{perHour: begin, certain: true})
}

// writes returns the latency quantiles of a compare-and-swap.
func (c predictConfig) writes() []time.Duration {
	switch rtt := c.Profile.RTT; {
	case rtt.High > 0:
		return []time.Duration{rtt.Low, rtt.High}
	case len(c.Store.Writes) > 0:
		return c.Store.Writes
	}
	return []time.Duration{time.Millisecond, 3 * time.Millisecond}
}

// fractionAbove returns the probability of a latency above d, interpolating linearly in a
// table of evenly spaced quantiles.
func fractionAbove(table []time.Duration, d time.Duration) float64 {
	i := sort.Search(len(table), func(i int) bool { return table[i] > d })
	switch {
	case i == len(table):
		return 0
	case i == 0:
		return 1
	}
	steps := float64(len(table) - 1)
	within := float64(d-table[i-1]) / float64(table[i]-table[i-1])
	return 1 - (float64(i-1)+within)/steps
}

// maxPasses limits how often the episodes are repeated while the confidence interval
// contains the budget.
const maxPasses = 16

// predictLosses estimates the false failover rate, and its sensitivity to the profile.
func predictLosses(ctx context.Context, c predictConfig, p *prediction) error {
	if c.Episodes == 0 {
		return nil
	}
	var err error
	if p.hazards, err = c.simulateHazards(ctx, "hazard", p); err != nil {
		return err
	}
	p.FalseFailovers, p.TwiceAsOften = estimate(p.hazards, 1), estimate(p.hazards, 2)
	for _, h := range p.hazards {
		p.Episodes += h.episodes
		p.Lost += h.lost
	}
	longer := c
	for _, e := range []*Episodes{&longer.Profile.Partition, &longer.Profile.Pause, &longer.Profile.Suspend} {
		e.Length.Low, e.Length.High = 2*e.Length.Low, 2*e.Length.High
	}
	twice, err := longer.simulateHazards(ctx, "longer hazard", p)
	p.TwiceAsLong = estimate(twice, 1)
	return err
}

// simulateHazards simulates each hazard until the estimate is clearly above or below the
// budget, or for maxPasses.
func (c predictConfig) simulateHazards(ctx context.Context, part string, p *prediction) ([]hazard, error) {
	all := c.hazards()
	for pass := range maxPasses {
		widest := 0.0
		for _, h := range all {
			widest = max(widest, h.uncertainty())
		}
		for i := range all {
			h := &all[i]
			if h.certain || pass > 0 && h.uncertainty() < widest/4 {
				continue // more samples would barely narrow the interval
			}
			if err := c.simulateHazard(ctx, fmt.Sprintf("%s %d/%d", part, i, pass), h, p); err != nil {
				return nil, err
			}
		}
		if e := estimate(all, 1); e.High <= c.Budget || e.Low > c.Budget {
			break
		}
	}
	return all, nil
}

// estimate sums the hazards' rates, with the frequency of episodes multiplied by times. It
// combines their Wilson intervals by the MOVER method (G. Y. Zou and A. Donner, 2008).
func estimate(all []hazard, times float64) rateEstimate {
	rate, below, above := 0.0, 0.0, 0.0
	for _, h := range all {
		perHour := h.perHour
		if h.kind != "" {
			perHour *= times
		}
		fraction, low, high := h.lossProbability()
		rate += perHour * fraction
		below += square(perHour * (fraction - low))
		above += square(perHour * (high - fraction))
	}
	return rateEstimate{Frequency(rate), Frequency(max(0, rate-math.Sqrt(below))), Frequency(rate + math.Sqrt(above))}
}

func square(x float64) float64 { return x * x }

// uncertainty returns the width of the confidence interval of the hazard's rate.
func (h *hazard) uncertainty() float64 {
	_, low, high := h.lossProbability()
	return h.perHour * (high - low)
}

// lossProbability returns the probability that the hazard costs the lease, with its 95%
// confidence interval.
func (h *hazard) lossProbability() (value, low, high float64) {
	if h.certain {
		return 1, 1, 1
	}
	return wilson(h.lost, h.episodes)
}

// wilson returns k/n and its 95% score interval (E. B. Wilson, 1927).
func wilson(k, n int64) (value, low, high float64) {
	if n == 0 {
		return 0, 0, 1
	}
	const z = 1.959964
	m := float64(n)
	p := float64(k) / m
	middle := (p + z*z/(2*m)) / (1 + z*z/m)
	d := z / (1 + z*z/m) * math.Sqrt(p*(1-p)/m+z*z/(4*m*m))
	return p, min(max(0, middle-d), p), max(min(1, middle+d), p)
}

// exposure is a holder that is exposed to one hazard repeatedly.
type exposure struct {
	h       *hazard
	holder  *predictClient
	begins  []time.Duration
	held    []bool
	lost    []bool
	current int // index of the episode; -1 before the first
}

// simulateHazard simulates c.Episodes occurrences of h. It needs no waiters, since they
// cannot take a lease that its holder still considers valid.
func (c predictConfig) simulateHazard(ctx context.Context, part string, h *hazard, p *prediction) error {
	h2 := c
	if h.kind == "" && !h.late {
		h2.Profile.LossPPM = 0 // losses are injected explicitly
	}
	n := c.Episodes
	x := &exposure{h: h, held: make([]bool, n), lost: make([]bool, n), current: -1}
	w, err := h2.worldWith(part, 1, func(choices sim.Chooser) fault.Plan { return x.plan(choices, h2) })
	if err != nil {
		return err
	}
	defer w.close()
	x.holder = w.clients[0]
	x.holder.onLoss = func() {
		if x.current >= 0 {
			x.lost[x.current] = true
		}
	}
	for i, at := range x.begins {
		w.At(at-1, func() { x.begin(i) })
	}
	x.holder.start()
	if err := w.run(ctx, x.begins[n-1]+h.length.High+quietTTLs*c.Settings.TTL, nil); err != nil {
		return err
	}
	for i, held := range x.held {
		if !held {
			continue // not yet recovered from the previous episode
		}
		h.episodes++
		if x.lost[i] {
			h.lost++
		}
	}
	p.addWorld(w)
	return nil
}

// begin is called just before episode i.
func (x *exposure) begin(i int) {
	x.current, x.held[i] = i, x.holder.holding
	x.holder.unanswered, x.holder.late = x.h.calls, x.h.late
}

// quietTTLs is the gap between episodes: one TTL in which the lease can still be lost, one
// to reacquire it, and one to spare.
const quietTTLs = 3

// plan schedules the episodes in sequence, each at a random phase of the renewal interval,
// with evenly spread lengths.
func (x *exposure) plan(choices sim.Chooser, c predictConfig) fault.Plan {
	plan := c.Profile.drifts(choices, 1, forever)
	n := uint64(c.Episodes)
	at := quietTTLs * c.Settings.TTL
	for i := range n {
		begin := at + time.Duration(choices.Choose("bench/phase", uint64(c.Settings.RenewEvery)))
		x.begins = append(x.begins, begin)
		length := x.h.length.Low
		if span := uint64(x.h.length.High - x.h.length.Low); span > 0 {
			length += time.Duration((span*i + choices.Choose("bench/length", span+1)) / n)
		}
		if x.h.kind != "" {
			plan = append(plan, fault.Fault{Kind: x.h.kind, Start: begin, Duration: length})
		}
		at = begin + length + quietTTLs*c.Settings.TTL
	}
	return plan
}
