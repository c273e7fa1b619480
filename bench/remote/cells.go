package remote

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/subjects/reference"
)

// handOffs are what the grants of all agents come to.
type handOffs struct {
	clocks   []*Clock // by agent; nil: it has jumped
	withheld bool
	between  []Span // from a release to the grant on another machine
	within   []Span // to that of another client on the same one
	retaken  int    // to the releaser itself
	doubled  int    // grants while somebody else certainly held the lock
	grants   int
}

// add takes the grants of one lock, by agent. Their tokens say in which order they came, whatever the clocks do.
func (h *handOffs) add(byAgent [][]grant) {
	type at struct {
		grant
		agent int
	}
	var all []at
	for agent, grants := range byAgent {
		for _, g := range grants {
			all = append(all, at{g, agent})
		}
	}
	h.grants += len(all)
	slices.SortFunc(all, func(a, b at) int {
		if a.Token < b.Token {
			return -1
		}
		return 1
	})
	for i := 1; i < len(all); i++ {
		old, next := all[i-1], all[i]
		here := func(a at, t time.Duration) Span { return h.clocks[a.agent].Here(t) }
		if old.agent == next.agent {
			here = func(_ at, t time.Duration) Span { return Span{t, t} } // one clock needs no other
		}
		took := between(here(old, old.Releasing), here(next, next.Granted))
		waited := between(here(next, next.Asked), here(old, old.Releasing))
		switch {
		case took.To < 0:
			h.doubled++
		case old.Unconfirmed || waited.From < 0: // it was not released then, or maybe nobody waited
		case old.Client == next.Client:
			h.retaken++
		case old.agent == next.agent:
			h.within = append(h.within, took)
		default:
			h.between = append(h.between, took)
		}
	}
}

// failovers are what the crashes and the grants after them come to.
type failovers struct {
	wanted, void int
	took         []Span          // from a crash to the grant on another machine
	phases       []time.Duration // of took
}

func (f *failovers) add(answers []answer, clocks []*Clock) {
	type end struct {
		crash
		agent int
	}
	crashes := map[int]end{}
	for agent, a := range answers {
		for _, c := range a.Crashes {
			crashes[c.Trial] = end{c, agent}
		}
	}
	for agent, a := range answers {
		for _, t := range a.Takeovers {
			c, known := crashes[t.Trial]
			if !known {
				continue
			}
			took := between(clocks[c.agent].Here(c.At), clocks[agent].Here(t.At))
			if c.Void || took.From < 0 {
				f.void++
				continue
			}
			f.took, f.phases = append(f.took, took), append(f.phases, c.Phase)
		}
	}
}

// cell begins a cell of this measurement.
func (r *run) cell(name string, labels ...bench.Label) bench.Cell {
	c := bench.Cell{Name: r.Candidate.Backend + "/" + name, Labels: []bench.Label{
		{Key: "backend", Value: r.Candidate.Backend}, {Key: "lock", Value: r.Candidate.Name}, {Key: "ttl", Value: r.Candidate.Settings.TTL.String()},
		{Key: "agents", Value: strconv.Itoa(r.Agents)},
	}}
	c.Labels = append(c.Labels, labels...)
	return c
}

func (r *run) handOffCell(h *handOffs) bench.Cell {
	c := r.cell("hand-off", bench.Label{Key: "clients", Value: strconv.Itoa(r.Clients)}, bench.Label{Key: "hold", Value: r.Hold.String()})
	if h.withheld {
		return c
	}
	r.addSpans(&c, bench.HandOffName, h.between)
	r.addSpans(&c, "on one machine", h.within)
	c.Metrics = append(c.Metrics,
		bench.Metric{Name: "grants", Unit: "grants", Value: float64(h.grants)},
		bench.Metric{Name: bench.RetakenName, Unit: "grants", Value: float64(h.retaken)},
		bench.Metric{Name: "two holders", Unit: "grants", Value: float64(h.doubled), Better: bench.LowerIsBetter})
	if h.doubled > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d times the lock was granted while another client held it, whatever the clocks' error", h.doubled))
	}
	return c
}

func (r *run) failoverCell(f *failovers) bench.Cell {
	c := r.cell("failover", bench.Label{Key: "failure", Value: string(bench.Crash)})
	r.addSpans(&c, "failover", f.took)
	if r.Candidate.Name == reference.Name {
		late := make([]Span, len(f.took))
		for i, s := range f.took {
			lease := r.Candidate.Lease() - f.phases[i]
			late[i] = Span{s.From - lease, s.To - lease}
		}
		r.addSpans(&c, bench.LatenessName, late)
	}
	c.Metrics = append(c.Metrics, bench.Metric{Name: "trials", Unit: "trials", Value: float64(len(f.took))})
	if f.void > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d trials do not count: the holder had lost its lock before it crashed", f.void))
	}
	if len(f.took) < f.wanted {
		c.Notes = append(c.Notes, fmt.Sprintf("%d of %d trials", len(f.took), f.wanted))
		r.result.Incomplete = true
	}
	return c
}

// addSpans adds a distribution, unless the error of the clocks would decide its figures.
func (r *run) addSpans(c *bench.Cell, name string, spans []Span) {
	if len(spans) == 0 {
		return
	}
	if figure, doubt, wide := tooWide(spans); wide {
		c.Notes = append(c.Notes, fmt.Sprintf("%s is withheld: half of the %d are under about %s, and the clocks of the agents agree to %s only", name, len(spans), figure, doubt))
		r.result.Incomplete = true
		return
	}
	low, high := make([]time.Duration, len(spans)), make([]time.Duration, len(spans))
	for i, s := range spans {
		low[i], high[i] = max(s.From, 0), max(s.To, 0)
	}
	if d, ok := bench.DistributionBetween(name, low, high); ok {
		c.Distributions = append(c.Distributions, d)
	}
}

// tooWide reports whether the error of a typical span is more than half of it.
func tooWide(spans []Span) (figure, doubt time.Duration, wide bool) {
	middles, errors := make([]float64, len(spans)), make([]float64, len(spans))
	for i, s := range spans {
		middles[i], errors[i] = float64(s.Middle()), float64(s.Error())
	}
	figure, doubt = time.Duration(bench.Median(middles)), time.Duration(bench.Median(errors))
	return figure, doubt, 2*doubt > figure
}

// Names of what is known of an agent's clock.
const (
	// OffsetName is how far it is ahead of the coordinator's, and ErrorName how far that may be off.
	OffsetName = "clock ahead"
	ErrorName  = "clock error"
)

// clockCell says how well the clock of an agent is known at the end of the hand-offs.
func (r *run) clockCell(m *member, clock *Clock) bench.Cell {
	c := r.cell("agent="+strconv.Itoa(m.number), bench.Label{Key: "agent", Value: strconv.Itoa(m.number)})
	o := clock.Offset(clock.at[len(clock.at)-1])
	c.Metrics = append(c.Metrics,
		bench.Metric{Name: OffsetName, Unit: "ns", Value: -float64(o.Middle()), Low: -float64(o.To), High: -float64(o.From)},
		bench.Metric{Name: ErrorName, Unit: "ns", Value: float64(o.Error()), Better: bench.LowerIsBetter})
	return c
}
