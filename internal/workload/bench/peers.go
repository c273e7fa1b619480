package bench

// This file has the Peers benchmark, which compares several locks. It runs parts of Acquire and
// Failover for each lock. The first lock is the one in PeersConfig.Target, and the other locks are
// called its peers. Each peer's median times are compared with those of the first lock.
//
// The acquires are measured in three situations, or cases: Uncontended, HandOff and Burst (see
// Case). They are measured in rounds. In each round, the locks are measured one after another, each
// in all three cases.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// PeersConfig configures Peers. Target and Peers are required.
type PeersConfig struct {
	// Target is the lock that the peers are compared with. The peers use its backend and its lease
	// settings.
	Target
	// Peers lists the other locks.
	Peers []subjects.Subject
	// Clients is the number of clients for HandOff and Burst. Zero means DefaultClients.
	Clients int
	// Faults has the background faults under which all locks are measured; see [Conditions].
	Faults fault.Plan
	// Samples is the number of acquires to time for each lock and case. The samples are spread over
	// several rounds. Zero means DefaultPeersSamples.
	Samples int
}

const (
	// DefaultPeersSamples is the default of PeersConfig.Samples, and is enough for two rounds. The
	// second round measures the locks in reverse order, so that no lock gains from being measured
	// early or late.
	DefaultPeersSamples = 2 * roundSamples
	// roundSamples is the greatest number of samples that one round takes for each lock and case.
	roundSamples = 100
	// roundDuration is the time after which a round stops measuring a case, even if samples are
	// missing.
	roundDuration = 2 * time.Second
	// roundFailovers sets the number of failovers that are timed for each lock, which is
	// roundFailovers times the number of rounds. So asking for more acquires also gives more
	// failovers. The failovers are all measured after the last round.
	roundFailovers = 12
)

const (
	// minDifference keeps small differences from being reported. One lock is called faster than
	// another only if the other's median is more than minDifference times its own, and the confidence
	// intervals of the two medians are disjoint. Disjoint intervals alone would not be enough, because
	// the locks are measured at different times, and the host's speed may have changed in between.
	minDifference = 1.1
	// maxAlike limits the uncertainty with which two locks are called about the same. The upper end
	// of each median's confidence interval must be at most maxAlike times the lower end of the
	// other's.
	maxAlike = 1.25
)

// targets returns c.Target, followed by a copy of it for each peer, with the peer as its subject.
func (c PeersConfig) targets() []Target {
	all := []Target{c.Target}
	for _, c.Subject = range c.Peers {
		all = append(all, c.Target)
	}
	return all
}

// rounds returns the number of rounds, and the number of samples in each. The rounds are of equal
// size, so together they may have a few more samples than c asks for.
func (c PeersConfig) rounds() (n, samples int) {
	total := cmp.Or(c.Samples, DefaultPeersSamples)
	n = (total + roundSamples - 1) / roundSamples
	return n, (total + n - 1) / n
}

// acquireConfig returns what one round measures for the lock t.
func (c PeersConfig) acquireConfig(t Target) AcquireConfig {
	_, samples := c.rounds()
	return AcquireConfig{
		Target:   t,
		Cases:    []Case{Uncontended, HandOff, Burst},
		Clients:  []int{cmp.Or(c.Clients, DefaultClients)},
		Faults:   []fault.Plan{c.Faults},
		Samples:  samples,
		Duration: roundDuration,
	}
}

// Validate checks c without starting a server.
func (c PeersConfig) Validate() error {
	const limit = 1000 * roundSamples
	if c.Samples < 0 || c.Samples > limit {
		return fmt.Errorf("samples %d is not between %d and %d", c.Samples, result.MinSamples, limit)
	}
	if len(c.Peers) == 0 {
		return errors.New("there is no peer to compare with")
	}
	var names []string
	for _, t := range c.targets() {
		if err := c.acquireConfig(t).Validate(); err != nil {
			return err
		}
		names = append(names, t.Subject.Name)
	}
	return checkDistinct("subject", names)
}

// Peers compares locks on one server with the same lease. The locks take turns in alternating
// order, such as A B C, C B A, so that a gradual change in the speed of the host affects all of
// them alike.
func Peers(ctx context.Context, c PeersConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	b := newBenchmark(result.Peers, c.Target)
	targets := c.targets()
	rounds, _ := c.rounds()
	names := peerNames(targets)
	labels := func(i int, name string) []result.Label {
		return slices.Concat(
			[]result.Label{{Key: result.CaseLabel, Value: name}, {Key: result.SubjectLabel, Value: names[i]}},
			conditions{c.Faults}.labels(c.Faults), leaseLabels(c.Target))
	}

	// Measure the acquires. Each iteration measures one lock in one round, and every second round
	// takes the locks in reverse order. "rows" has an element for each case. Each combination of a
	// case and a lock has one tally, which collects the samples of all rounds. The tally of case
	// number k and lock number i is tallies[k*len(targets)+i].
	rows := c.acquireConfig(c.Target).rows()
	tallies := make([]tally, len(rows)*len(targets))
	for k := range tallies {
		tallies[k].cost = new(cost)
	}
	var err error
	for turn := 0; turn < rounds*len(targets) && err == nil; turn++ {
		i := turn % len(targets)
		if turn/len(targets)%2 == 1 {
			i = len(targets) - 1 - i
		}
		t := targets[i]
		t.Progress = func(Step) {
			text := fmt.Sprintf("acquires of %s, round %d of %d", names[i], turn/len(targets)+1, rounds)
			c.progress(Step{Text: text, Done: turn, Total: rounds * len(targets), More: true})
		}
		err = b.forEachRow(ctx, c.acquireConfig(t), func(r row, measure func(*tally) error) error {
			return measure(&tallies[slices.Index(c.acquireConfig(t).Cases, r.Case)*len(targets)+i])
		})
	}
	for k := range tallies {
		r := rows[k/len(targets)]
		if tallies[k].cost.unknown {
			b.Notef("The requests of %s are unknown (-) where they could not all be seen.", names[k%len(targets)])
		}
		b.addCell(&tallies[k], r.distribution(), err != nil, labels(k%len(targets), string(r.Case))...)
	}

	// Measure the failovers, one lock after another.
	for i := 0; i < len(targets) && err == nil; i++ {
		t := targets[i]
		t.Progress = func(Step) { c.progress(rowStep(i, len(targets), "failover of "+names[i], 0)) }
		f := FailoverConfig{
			Target:   t,
			Failures: []fault.Effect{fault.Crash},
			Faults:   []fault.Plan{c.Faults},
			Samples:  rounds * roundFailovers,
		}
		err = b.failover(ctx, f, func(fault.Effect, fault.Plan) []result.Label { return labels(i, result.FailoverName) })
	}
	b.Notef("Hand-off and burst have %d clients. Failover is after a crash.", rows[len(rows)-1].clients)
	for i, t := range targets {
		if text := t.describePeer(names[i]); text != "" {
			b.Notef("%s: %s.", names[i], text)
		}
	}
	return b.finish(ctx, err, comparePeers(b.Cells, names))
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
// short names would be the same, peerNames returns every subject's Name unchanged instead.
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
		}
	}
	return names
}

// comparePeers compares each cell of each peer with the first lock's cell for the same case; see
// compareCell. The names parameter lists all locks, beginning with the first lock. The text
// returned has a sentence for each peer that says in which cases the peer is faster or slower. If a
// lock had two holders at once, its sentence says only that, and comes before the other sentences.
func comparePeers(cells []result.Cell, names []string) string {
	var sentences []string
	for _, name := range names {
		var broken []string            // the cases in which this lock had two holders
		cases := map[string][]string{} // the other cases, keyed by an outcome such as result.Faster
		for i := range cells {
			c := &cells[i]
			which := c.Label(result.CaseLabel)
			// first is the index of the first lock's cell for the same case, or -1.
			first := slices.IndexFunc(cells, func(other result.Cell) bool {
				return other.Label(result.CaseLabel) == which && other.Label(result.SubjectLabel) == names[0]
			})
			switch {
			case c.Label(result.SubjectLabel) != name:
			case c.Overlaps > 0:
				broken = append(broken, which)
			case first >= 0 && first != i:
				verdict := compareCell(c, cells[first])
				cases[verdict] = append(cases[verdict], which)
			}
		}
		var clauses []string
		for _, verdict := range []string{result.Faster, result.Slower, result.Alike, result.Noisy, result.NotCompared} {
			if len(cases[verdict]) > 0 {
				clauses = append(clauses, verdict+" in "+list(cases[verdict]))
			}
		}
		if len(cases[result.NotCompared]) > 0 {
			clauses[len(clauses)-1] += ", because the host was overloaded"
		}
		if len(broken) > 0 {
			sentences = slices.Insert(sentences, 0, name+" had two holders at once in "+list(broken)+".")
		} else if len(clauses) > 0 {
			sentences = append(sentences, "Against "+names[0]+", "+name+" is "+strings.Join(clauses, "; ")+".")
		}
	}
	return strings.Join(sentences, " ")
}

// compareCell compares the median of c, a peer's cell, with the median of the reference
// parameter, which is the first lock's cell for the same case. It returns an outcome such as
// result.Faster, or "" if either cell has no median. The outcome also becomes c.Remark, unless c
// already has a remark. Unless the host was overloaded, the ratio of the medians is added to
// c.Metrics.
func compareCell(c *result.Cell, reference result.Cell) string {
	q, ok := c.Distribution().Quantile(0.5)
	r, refOK := reference.Distribution().Quantile(0.5)
	if !ok || !refOK || r.Value == 0 {
		return ""
	}
	if c.Overloaded || reference.Overloaded {
		c.Remark = cmp.Or(c.Remark, result.NotCompared)
		return result.NotCompared
	}
	ratio := float64(q.Value) / float64(r.Value)
	c.Metrics = append(c.Metrics, result.Metric{Name: result.ReferenceRatioName, Unit: "x", Value: ratio})
	differs := max(ratio, 1/ratio) > minDifference
	verdict := result.Noisy
	switch {
	case q.High == 0 || r.High == 0:
		// One of the medians has too few samples for a confidence interval.
	case differs && q.High < r.Low:
		verdict = result.Faster
	case differs && q.Low > r.High:
		verdict = result.Slower
	case !differs && float64(q.High) <= maxAlike*float64(r.Low) && float64(r.High) <= maxAlike*float64(q.Low):
		verdict = result.Alike
	}
	c.Remark = cmp.Or(c.Remark, verdict)
	return verdict
}

// list joins words as in a sentence: "a, b and c". There must be at least one word.
func list(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}
