package remote

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/subjects/reference"
)

const (
	// The hand-off benchmark has at least minRounds rounds. maxRoundLength keeps a round's
	// grants within one NATS message.
	minRounds      = 10
	maxRoundLength = time.Second
	// parallel is the number of concurrent failover trials.
	parallel = 20
)

// Names of distributions and metrics.
const (
	localName      = "on one machine"   // a hand-off between two clients of one agent
	overheadName   = "beyond the lease" // a failover minus what remained of the lease
	reacquiredName = "taken again by its releaser"
	overlapsName   = "two holders"
)

func (r *coordinator) measure() error {
	settings := r.settings()
	rounds := max(minRounds, int((r.Duration+maxRoundLength-1)/maxRoundLength))
	batch := settings.TTL + 2*settings.RenewEvery
	r.total = r.Duration + time.Duration((r.Trials+parallel-1)/parallel)*batch
	for _, m := range r.members {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf("agent %d: %s, %s/%s, %d cores %s", m.number, m.Name, m.Machine.OS, m.Machine.Arch, m.Machine.Cores, m.Machine.CPU))
	}
	if err := r.withSentinel(r.prepare); err != nil {
		return err
	}
	passed, err := r.handOffs(rounds)
	for i, clock := range passed.clocks {
		if clock != nil {
			r.result.Cells = append(r.result.Cells, r.clockCell(r.members[i], clock))
		}
	}
	if err := r.add(result.HandOffName, r.handOffCell(passed), err); err != nil {
		return err
	}
	failed, err := r.failovers(batch)
	return r.add(result.FailoverName, r.failoverCell(failed), err)
}

// add adds c to the result unless there was an error. A *withheldError becomes a note.
func (r *coordinator) add(name string, c result.Cell, err error) error {
	var withheld *withheldError
	if errors.As(err, &withheld) {
		c.Notes = append(c.Notes, name+" samples are withheld: "+withheld.Error())
		r.result.Incomplete = true
		err = nil
	}
	if err == nil {
		r.result.Cells = append(r.result.Cells, c)
	}
	return err
}

// prepare distributes the clients over the agents.
func (r *coordinator) prepare() error {
	s := &spec{
		Backend: r.Backend, Namespace: r.namespace, Subject: r.Subject, Settings: r.settings(), Think: r.Think, Hold: r.Hold,
	}
	_, err := r.broadcast(func(m *member) command {
		o := command{Do: doPrepare, Spec: s}
		for n := m.number - 1; n < r.Clients; n += len(r.members) {
			o.Clients = append(o.Clients, n)
		}
		return o
	})
	return err
}

func (r *coordinator) advance(d time.Duration) {
	r.done = min(r.done+d, r.total)
	if r.Progress != nil {
		r.Progress(r.done, r.total)
	}
}

// handOffs passes a lock among all clients.
func (r *coordinator) handOffs(rounds int) (*handOffs, error) {
	all := make([][][]grant, rounds) // per round and agent
	length := r.Duration / time.Duration(rounds)
	clocks, err := r.withClockSync(func() error {
		for n := range all {
			responses, err := r.broadcast(func(*member) command {
				return command{Do: doRound, Lock: "hand-off-" + strconv.Itoa(n), Length: length}
			})
			if err != nil {
				return err
			}
			for _, a := range responses {
				all[n] = append(all[n], a.Grants)
			}
			r.advance(length)
		}
		return nil
	})
	h := &handOffs{clocks: clocks, withheld: err != nil}
	if err != nil {
		return h, err
	}
	for _, round := range all {
		h.add(round)
	}
	return h, nil
}

// failovers crashes holders whose locks have a waiter on another machine.
func (r *coordinator) failovers(batch time.Duration) (*failovers, error) {
	f := &failovers{wanted: r.Trials}
	for first := 0; first < r.Trials; first += parallel {
		var responses []response
		clocks, err := r.withClockSync(func() error {
			hold, wait := r.roles(first, min(first+parallel, r.Trials))
			steps := []func(m *member) command{
				func(m *member) command { return command{Do: doHold, Hold: hold[m.number-1], Wait: wait[m.number-1]} },
				func(*member) command { return command{Do: doWait} },
				func(*member) command { return command{Do: doFail} },
			}
			for _, step := range steps {
				var err error
				if responses, err = r.broadcast(step); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return f, err
		}
		f.add(responses, clocks)
		r.advance(batch)
	}
	return f, nil
}

// roles assigns the holder and the waiter of each trial to different agents, round-robin.
func (r *coordinator) roles(from, to int) (hold, wait [][]int) {
	agents := len(r.members)
	hold, wait = make([][]int, agents), make([][]int, agents)
	for n := from; n < to; n++ {
		holder := n % agents
		waiter := (holder + 1 + n/agents%(agents-1)) % agents
		hold[holder], wait[waiter] = append(hold[holder], n), append(wait[waiter], n)
	}
	return hold, wait
}

// handOffs classifies the grants of all agents.
type handOffs struct {
	clocks     []*agentClock // per agent; nil if the clock jumped
	withheld   bool
	remote     []interval // from a release to a grant on another machine
	local      []interval // from a release to a grant to another client on the same machine
	reacquired int        // grants to the releaser
	overlaps   int        // grants while another client certainly held the lock
	grants     int
}

// add classifies the grants of one lock, given per agent. It orders them by fencing token,
// not by time.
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
		here := func(a at, t time.Duration) interval { return h.clocks[a.agent].toCoordinator(t) }
		if old.agent == next.agent {
			here = func(_ at, t time.Duration) interval { return interval{t, t} } // same clock
		}
		took := elapsed(here(old, old.Releasing), here(next, next.Granted))
		waited := elapsed(here(next, next.Asked), here(old, old.Releasing))
		switch {
		case took.To < 0:
			h.overlaps++
		case old.Unconfirmed || waited.From < 0: // release in doubt, or possibly no waiter
		case old.Client == next.Client:
			h.reacquired++
		case old.agent == next.agent:
			h.local = append(h.local, took)
		default:
			h.remote = append(h.remote, took)
		}
	}
}

// failovers matches crashes with the grants that follow them.
type failovers struct {
	wanted, invalid int
	took            []interval      // from a crash to the grant on another machine
	phases          []time.Duration // indexed like took
}

func (f *failovers) add(responses []response, clocks []*agentClock) {
	type end struct {
		crash
		agent int
	}
	crashes := map[int]end{}
	for agent, a := range responses {
		for _, c := range a.Crashes {
			crashes[c.Trial] = end{c, agent}
		}
	}
	for agent, a := range responses {
		for _, t := range a.Takeovers {
			c, known := crashes[t.Trial]
			if !known {
				continue
			}
			took := elapsed(clocks[c.agent].toCoordinator(c.At), clocks[agent].toCoordinator(t.At))
			if c.Invalid || took.From < 0 {
				f.invalid++
				continue
			}
			f.took, f.phases = append(f.took, took), append(f.phases, c.Phase)
		}
	}
}

// cell returns an empty cell with the run's labels.
func (r *coordinator) cell(name string, labels ...result.Label) result.Cell {
	c := result.Cell{Name: r.Backend + "/" + name, Labels: []result.Label{
		{Key: "backend", Value: r.Backend}, {Key: "subject", Value: r.Subject}, {Key: "ttl", Value: r.settings().TTL.String()},
		{Key: "agents", Value: strconv.Itoa(r.Agents)},
	}}
	c.Labels = append(c.Labels, labels...)
	return c
}

func (r *coordinator) handOffCell(h *handOffs) result.Cell {
	c := r.cell("hand-off", result.Label{Key: "clients", Value: strconv.Itoa(r.Clients)}, result.Label{Key: "hold", Value: r.Hold.String()})
	if h.withheld {
		return c
	}
	r.addIntervals(&c, result.HandOffName, h.remote)
	r.addIntervals(&c, localName, h.local)
	c.Metrics = append(c.Metrics,
		result.Metric{Name: "grants", Unit: "grants", Value: float64(h.grants)},
		result.Metric{Name: reacquiredName, Unit: "grants", Value: float64(h.reacquired)},
		result.Metric{Name: overlapsName, Unit: "grants", Value: float64(h.overlaps), Better: result.LowerIsBetter})
	if h.overlaps > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d times the lock was granted while another client held it, even allowing for clock error", h.overlaps))
	}
	return c
}

func (r *coordinator) failoverCell(f *failovers) result.Cell {
	c := r.cell("failover", result.Label{Key: "failure", Value: "crash"})
	r.addIntervals(&c, result.FailoverName, f.took)
	if r.Subject == reference.Name {
		// A waiter waits for the TTL plus the allowance for clock drift.
		set := r.settings()
		lease := set.TTL + set.TTL/1_000_000*time.Duration(set.MaxClockDriftPPM)
		late := make([]interval, len(f.took))
		for i, s := range f.took {
			left := lease - f.phases[i]
			late[i] = interval{s.From - left, s.To - left}
		}
		r.addIntervals(&c, overheadName, late)
	}
	c.Metrics = append(c.Metrics, result.Metric{Name: "trials", Unit: "trials", Value: float64(len(f.took))})
	if f.invalid > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d failover trials were discarded: the holder had lost its lock before it crashed", f.invalid))
	}
	if len(f.took) < f.wanted {
		c.Notes = append(c.Notes, fmt.Sprintf("only %d of %d failover trials have a result", len(f.took), f.wanted))
		r.result.Incomplete = true
	}
	return c
}

// summary states the result in one sentence.
func summary(agents int, cells []result.Cell) string {
	start := "Across"
	var medians []string
	for _, c := range cells {
		if m, _ := c.Metric(overlapsName); m.Value > 0 {
			start = "Two clients held the lock at once; across"
		}
		for _, d := range c.Distributions {
			if q, ok := d.Quantile(0.5); ok && (d.Name == result.HandOffName || d.Name == result.FailoverName) {
				medians = append(medians, d.Name+" p50 "+humanize.Duration(time.Duration(q.Value)))
			}
		}
	}
	if len(medians) == 0 {
		medians = []string{"no reliable timings"}
	}
	return fmt.Sprintf("%s %d machines: %s.", start, agents, strings.Join(medians, "; "))
}

// addIntervals adds a distribution to c, or a note if clock uncertainty dominates it.
func (r *coordinator) addIntervals(c *result.Cell, name string, intervals []interval) {
	if len(intervals) == 0 {
		return
	}
	if median, uncertainty, wide := tooUncertain(intervals); wide {
		c.Notes = append(c.Notes, fmt.Sprintf("%s is withheld: the median of %d samples is about %s, but the clock error is %s", name, len(intervals), median, uncertainty))
		r.result.Incomplete = true
		return
	}
	low, high := make([]time.Duration, len(intervals)), make([]time.Duration, len(intervals))
	for i, s := range intervals {
		low[i], high[i] = max(s.From, 0), max(s.To, 0)
	}
	if d, ok := result.DistributionBetween(name, low, high); ok {
		c.Distributions = append(c.Distributions, d)
	}
}

// tooUncertain reports whether the median uncertainty exceeds half of the median duration.
func tooUncertain(intervals []interval) (median, uncertainty time.Duration, wide bool) {
	middles, errors := make([]float64, len(intervals)), make([]float64, len(intervals))
	for i, s := range intervals {
		middles[i], errors[i] = float64(s.mid()), float64(s.halfWidth())
	}
	median, uncertainty = time.Duration(result.Median(middles)), time.Duration(result.Median(errors))
	return median, uncertainty, 2*uncertainty > median
}

// Metrics of an agent's clock.
const (
	// clockOffsetName is how far it is ahead of the coordinator's, and clockErrorName the
	// uncertainty of that.
	ClockOffsetName = "clock ahead"
	clockErrorName  = "clock error"
)

// clockCell reports an agent's clock offset at the end of the hand-offs.
func (r *coordinator) clockCell(m *member, clock *agentClock) result.Cell {
	c := r.cell("agent="+strconv.Itoa(m.number), result.Label{Key: "agent", Value: strconv.Itoa(m.number)})
	o := clock.offset(clock.at[len(clock.at)-1])
	c.Metrics = append(c.Metrics,
		result.Metric{Name: ClockOffsetName, Unit: "ns", Value: -float64(o.mid()), Low: -float64(o.To), High: -float64(o.From)},
		result.Metric{Name: clockErrorName, Unit: "ns", Value: float64(o.halfWidth()), Better: result.LowerIsBetter})
	return c
}
