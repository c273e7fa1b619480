package bench

// This file has the Peers benchmark, which compares several locks. It runs parts of Acquire and
// Failover for each lock, and then compares each lock's medians with those of the first lock. The
// other locks are called its peers.
//
// The acquires are measured in rounds. In each round the locks take turns, so that every lock is
// measured once.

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
	// roundFailovers is how many failovers are timed for each lock, for each round of acquires. The
	// failovers themselves are not part of the rounds, and are all measured after the last one.
	roundFailovers = 30
)

const (
	// One lock is called faster than another only if the ratio of their medians exceeds
	// minDifference. Disjoint confidence intervals are needed too, but are not enough: the host's
	// speed may have changed between the two measurements.
	minDifference = 1.1
	// Two locks are called about the same only if the ratio of their medians is at most maxAlike,
	// even at the far ends of their confidence intervals.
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
		return fmt.Errorf("samples %d is not between 1 and %d", c.Samples, limit)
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
	return distinct("subject", names)
}

// Peers compares locks on one server with the same settings. The locks take turns in alternating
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

	// Measure the acquires in turns. There is one tally for each case and lock, ordered by case,
	// and it collects the samples of all rounds.
	rows := c.acquireConfig(c.Target).rows()
	tallies := make([]tally, len(rows)*len(targets))
	var err error
	for turn := 0; turn < rounds*len(targets) && err == nil; turn++ {
		i := turn % len(targets)
		if turn/len(targets)%2 == 1 {
			i = len(targets) - 1 - i
		}
		t := targets[i]
		t.Progress = func(step string) {
			c.progress("round %d of %d, %s: %s", turn/len(targets)+1, rounds, names[i], step)
		}
		err = b.acquire(ctx, c.acquireConfig(t), func(r row, measure func(*tally) error) error {
			return measure(&tallies[slices.Index(c.acquireConfig(t).Cases, r.Case)*len(targets)+i])
		})
	}
	for k := range tallies {
		r := rows[k/len(targets)]
		// Drop the extra metrics, such as the count of requests, because each round has added its
		// own copy.
		tallies[k].metrics = nil
		b.addCell(&tallies[k], r.distribution(), err != nil, labels(k%len(targets), string(r.Case))...)
	}

	// Measure the failovers, one lock after another.
	for i := 0; i < len(targets) && err == nil; i++ {
		t := targets[i]
		t.Progress = func(step string) { c.progress("failover, %s: %s", names[i], step) }
		f := FailoverConfig{
			Target:   t,
			Failures: []fault.Effect{fault.Crash},
			Faults:   []fault.Plan{c.Faults},
			Samples:  rounds * roundFailovers,
			Parallel: roundFailovers / 2,
		}
		err = b.failover(ctx, f, func(fault.Effect, fault.Plan) []result.Label { return labels(i, result.FailoverName) })
	}
	b.Notef("Hand-off and burst have %d clients. Failover is after a crash.", rows[len(rows)-1].clients)
	for i, t := range targets {
		if names[i] != t.name() {
			b.Notef("%s: %s.", names[i], t.name())
		}
	}
	return b.finish(ctx, err, compare(b.Cells, names))
}

// peerNames returns a short name for each target. If two short names would be the same, it returns
// the subjects' full names instead.
func peerNames(targets []Target) []string {
	var names []string
	for _, t := range targets {
		name, builtIn := strings.CutPrefix(t.Subject.Name, scenario.LibraryPrefix)
		if !builtIn {
			name = t.name()
		}
		names = append(names, name)
	}
	if distinct("", names) != nil {
		for i, t := range targets {
			names[i] = t.Subject.Name
		}
	}
	return names
}

// compare compares the cells of each peer with the cells of the first lock, names[0], and records
// the outcome in the peer's cells. It returns sentences that say in which cases each peer is faster
// or slower. If a lock had two holders at once, its sentence says only that, and comes before the
// other sentences.
func compare(cells []result.Cell, names []string) string {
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

// compareCell compares the median of c with the median of the reference cell. It returns an outcome
// such as result.Faster, or "" if either cell has no median. The outcome becomes the remark of c if
// c has none yet. Unless the host was overloaded, the ratio of the medians is added to the metrics
// of c.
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
