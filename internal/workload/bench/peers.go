package bench

// This file has the Peers benchmark, which compares several locks. The first lock is the one in
// PeersConfig.Target, and the other locks are called its peers. rounds.go measures them, and rating.go
// compares each peer with the first lock.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// The cases that only Peers measures.
const (
	// Release times the release of a lock for which nobody waits.
	Release Case = "release"
	// Crash times the failover after the holder has crashed.
	Crash Case = result.FailoverName
)

// PeersConfig configures Peers. Target and Peers are required.
type PeersConfig struct {
	// Target is the lock that the peers are compared with. The peers use its backend and its lease
	// settings.
	Target
	// Peers lists the other locks. A lock may occur more than once.
	Peers []subjects.Subject
	// Cases lists what to measure: Uncontended, Release, HandOff, Burst or Crash. The default is all but Release.
	// A gate has only Uncontended and Release by default, because the others depend on the chance of polls and
	// renewals, and take many minutes to be known to within a few percent.
	Cases []Case
	// MaxRegression, if not zero, makes the comparison a gate. The result then fails if a time or a number of
	// requests of a peer exceeds that of the first lock by more than this fraction. It is incomplete if that
	// cannot be told.
	MaxRegression float64
	// Clients is the number of clients for HandOff and Burst. Zero means DefaultClients.
	Clients int
	// Faults has the background faults under which all locks are measured; see [Conditions].
	Faults fault.Plan
	// Samples is the number of acquires to time for each lock and case in ten rounds. Zero means DefaultSamples.
	Samples int
}

const (
	// maxPeersSamples is the limit of PeersConfig.Samples.
	maxPeersSamples = 100_000
	// roundFailovers is the least number of failovers for each lock and round. If acquiresPerFailover times as
	// many acquires are asked for, there are more.
	roundFailovers, acquiresPerFailover = 3, 12
)

func (c PeersConfig) withDefaults() PeersConfig {
	switch {
	case len(c.Cases) > 0:
	case c.MaxRegression > 0:
		c.Cases = []Case{Uncontended, Release}
	default:
		c.Cases = []Case{Uncontended, HandOff, Burst, Crash}
	}
	c.Clients = cmp.Or(c.Clients, DefaultClients)
	c.Samples = cmp.Or(c.Samples, DefaultSamples)
	return c
}

// targets returns c.Target, followed by a copy of it for each peer, with the peer as its subject.
func (c PeersConfig) targets() []Target {
	all := []Target{c.Target}
	for _, c.Subject = range c.Peers {
		all = append(all, c.Target)
	}
	return all
}

// roundSamples returns the number of samples that a round takes for each lock and case.
func (c PeersConfig) roundSamples() int { return (c.Samples + firstRounds - 1) / firstRounds }

// roundDuration returns the time after which a round stops measuring a lock in a case, even if samples are missing.
// It includes a ttl, so that waiters that poll get the lock.
func (c PeersConfig) roundDuration() time.Duration {
	const perSample = 20 * time.Millisecond
	return max(DefaultTTL, c.TTL, time.Duration(c.roundSamples())*perSample)
}

// Validate checks c without starting a server.
func (c PeersConfig) Validate() error {
	c = c.withDefaults()
	if c.Samples > maxPeersSamples {
		return fmt.Errorf("samples %d is not between %d and %d", c.Samples, result.MinSamples, maxPeersSamples)
	}
	if len(c.Peers) == 0 {
		return errors.New("there is no peer to compare with")
	}
	for _, t := range c.targets() {
		acquires := AcquireConfig{Target: t, Clients: []int{c.Clients}, Faults: []fault.Plan{c.Faults}, Samples: c.Samples}
		if err := acquires.Validate(); err != nil {
			return err
		}
	}
	return cmp.Or(checkKnown("case", c.Cases, []Case{Uncontended, Release, HandOff, Burst, Crash}), checkDistinct("case", c.Cases))
}

// A comparison is a run of Peers.
type comparison struct {
	*benchmark
	// c is the configuration, with its defaults filled in.
	c          PeersConfig
	contenders []*contender
	// failovers has the cell of each contender's failovers.
	failovers map[*contender]result.Cell
	// labs has a Lab for each way in which the locks need the server to be set up.
	labs map[serverSetup]*executor.Lab
	// cutShort is set if an interruption or an error ended the measurement.
	cutShort bool
}

// A serverSetup is what a lock needs of its server. A Lab restarts its server for a lock with other needs, so
// such locks can run side by side only in different Labs.
type serverSetup struct{ realServer, bucketTTL bool }

func newComparison(c PeersConfig) *comparison {
	p := &comparison{
		benchmark: newBenchmark(result.Peers, c.Target), c: c.withDefaults(),
		failovers: map[*contender]result.Cell{}, labs: map[serverSetup]*executor.Lab{},
	}
	targets := c.targets()
	for i, name := range peerNames(targets) {
		x := &contender{Target: targets[i], name: name, tracks: map[Case]*track{}}
		setup := serverSetup{x.Subject.RealServer, x.Subject.BucketTTL}
		p.labs[setup] = cmp.Or(p.labs[setup], &executor.Lab{Backends: c.Backends})
		x.Lab, x.Progress = p.labs[setup], nil
		for _, k := range p.c.Cases {
			x.tracks[k] = new(track)
		}
		p.contenders = append(p.contenders, x)
	}
	return p
}

// Peers compares locks on one backend with the same lease, and rates each against the first.
func Peers(ctx context.Context, c PeersConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	p := newComparison(c)
	r, err := untilDecided(func(rounds int) (rating, error) {
		err := p.measureUpTo(ctx, rounds)
		if err != nil {
			p.c.MaxRegression = 0 // a gate decides only after a planned number of rounds
		}
		return rate(p.contenders, p.c.Cases, p.c.MaxRegression), err
	})
	p.cutShort = err != nil
	p.addCells(r, p.cutShort)
	p.addNotes()
	final, err := p.finish(ctx, err, p.conclude(r))
	for _, lab := range p.labs {
		err = errors.Join(err, lab.Close())
	}
	return final, err
}

// measureUpTo measures the rounds that are missing from the given number.
func (p *comparison) measureUpTo(ctx context.Context, rounds int) error {
	failovers := slices.Contains(p.c.Cases, Crash)
	for ; p.Rounds < rounds; p.Rounds++ {
		if failovers && len(p.c.Cases) == 1 {
			continue
		}
		text := fmt.Sprintf("round %d of %d", p.Rounds+1, rounds)
		p.c.progress(Step{Text: text, Done: p.Rounds, Total: rounds, More: failovers || p.c.MaxRegression > 0})
		if err := p.measureRound(ctx, p.Rounds); err != nil {
			return err
		}
	}
	if failovers {
		return p.measureFailovers(ctx, rounds)
	}
	return nil
}

// labels returns the labels of the cell of x in the case k.
func (p *comparison) labels(x *contender, k Case) []result.Label {
	return slices.Concat(
		[]result.Label{{Key: result.CaseLabel, Value: string(k)}, {Key: result.SubjectLabel, Value: x.name}},
		conditions{p.c.Faults}.labels(p.c.Faults), leaseLabels(p.c.Target))
}

// addCells makes a cell of each track. If partial is true, the measurement was cut short.
func (p *comparison) addCells(r rating, partial bool) {
	p.Cells, p.Confidence = nil, r.confidence
	for _, k := range p.c.Cases {
		for _, x := range p.contenders {
			before := len(p.Cells)
			if k != Crash {
				p.addCell(&x.tracks[k].total, row{Case: k}.distribution(), partial, p.labels(x, k)...)
			} else if cell, ok := p.failovers[x]; ok {
				p.Cells = append(p.Cells, cell)
			}
			if len(p.Cells) > before {
				x.tracks[k].addMetrics(&p.Cells[before])
				r.addTo(&p.Cells[before], x, k)
			}
		}
	}
}

// addMetrics gives c, which is the cell of s, the counts of s, and the value of each metric in each round.
func (s *track) addMetrics(c *result.Cell) {
	for i, m := range c.Metrics {
		c.Metrics[i].Samples = s.values(m.Name)
	}
	for _, m := range []struct{ name, unit string }{
		{result.RequestsName, "requests"}, {result.RoundTripsName, "round trips"}, {result.RequestsPerGrantName, "requests"},
	} {
		if values := s.values(m.name); len(values) > 0 {
			c.Metrics = append(c.Metrics, result.MedianMetric(m.name, m.unit, values))
		}
	}
}

// addTo writes the rating of x in the case k into its cell. The times of a lock that had two holders mean nothing.
func (r rating) addTo(c *result.Cell, x *contender, k Case) {
	if c.Overlaps > 0 {
		return
	}
	inCell := func(f figure) bool { return f.of == x && f.Case == k }
	c.Remark = cmp.Or(c.Remark, r.overall(inCell))
	for _, f := range r.figures {
		i := slices.IndexFunc(c.Metrics, func(m result.Metric) bool { return m.Name == f.metric })
		if !inCell(f) || f.missing || i < 0 {
			continue
		}
		c.Metrics[i].Change = f.Change
		if f.metric == result.MedianName && !f.overloaded {
			c.Metrics = append(c.Metrics, result.Metric{Name: result.ReferenceRatioName, Unit: "x", Value: f.Ratio, Low: f.Low, High: f.High})
		}
	}
}

// addNotes states the conditions of the comparison.
func (p *comparison) addNotes() {
	var conditions []string
	if slices.ContainsFunc(p.c.Cases, Case.contended) {
		conditions = append(conditions, fmt.Sprintf("Hand-off and burst have %d clients.", p.c.Clients))
	}
	if slices.Contains(p.c.Cases, Crash) {
		conditions = append(conditions, "Failover is after a crash.")
	}
	if len(conditions) > 0 {
		p.Notef("%s", strings.Join(conditions, " "))
	}
	for _, x := range p.contenders {
		if slices.ContainsFunc(p.c.Cases, func(k Case) bool { return x.tracks[k].unseen }) {
			p.Notef("The requests of %s are unknown (-) where they could not all be seen.", x.name)
		}
		if text := x.describePeer(x.name); text != "" {
			var alike []string
			for _, other := range p.contenders {
				if other.describePeer(other.name) == text {
					alike = append(alike, other.name)
				}
			}
			p.Notef("%s: %s.", list(alike), text)
		}
	}
}

// conclude records the decision of the gate, if there is one, and returns the answer.
func (p *comparison) conclude(r rating) string {
	var broken []string
	for _, x := range p.contenders {
		var cases []string
		for _, c := range p.Cells {
			if c.Overlaps > 0 && c.Label(result.SubjectLabel) == x.name {
				cases = append(cases, c.Label(result.CaseLabel))
			}
		}
		if len(cases) > 0 {
			broken = append(broken, x.name+" had two holders at once in "+list(cases))
		}
	}
	switch {
	case len(broken) > 0:
		return strings.Join(broken, "; ") + "."
	case p.cutShort:
		return "It ended after " + humanize.Counted(p.Rounds, "whole round") + ", so no lock is rated."
	case r.limit == 0:
		return r.answer(p.contenders[1:])
	}
	verdict := r.overall(anyFigure)
	p.Failed = verdict == result.Worse
	p.Incomplete = p.Incomplete || verdict == result.Noisy || verdict == result.NotCompared
	return r.gateAnswer()
}

// describePeer returns what the short name of the lock leaves out: its full name and its settings.
// It says nothing of the reference lock's settings, because apart from the lease they are its defaults.
func (t Target) describePeer(short string) string {
	var parts []string
	if short != t.displayName() {
		parts = append(parts, t.displayName())
	}
	switch s := t.scenario(1).Settings(0); {
	case t.Subject.DescribeSettings != nil:
		parts = append(parts, "with "+t.Subject.DescribeSettings(s))
	case t.Subject.Name != reference.Name && t.Subject.Name != reference.Fair().Name:
		parts = append(parts, fmt.Sprintf("offered a poll interval of %s and a request timeout of %s",
			duration(s.PollEvery), duration(s.RequestTimeout)))
	}
	return strings.Join(parts, ", ")
}

// peerNames returns a short name for each target. For a built-in library, that is the subject's
// name without scenario.LibraryPrefix, and for any other lock it is Target.displayName. If two
// short names would be the same, peerNames returns every subject's Name instead, and numbers the
// repetitions of a subject.
func peerNames(targets []Target) []string {
	var names []string
	for _, t := range targets {
		name, builtIn := strings.CutPrefix(t.Subject.Name, scenario.LibraryPrefix)
		if !builtIn {
			name = t.displayName()
		}
		names = append(names, name)
	}
	if checkDistinct("", names) != nil {
		for i, t := range targets {
			names[i] = t.Subject.Name
			for n := 2; slices.Contains(names[:i], names[i]); n++ {
				names[i] = fmt.Sprintf("%s (%d)", t.Subject.Name, n)
			}
		}
	}
	return names
}

// list joins words as in a sentence: "a, b and c". There must be at least one word.
func list(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}
