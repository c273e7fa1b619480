package bench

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
	// Target is the lock that the peers are compared with. They get its backend and settings.
	Target
	Peers []subjects.Subject
	// Clients is the number of clients for HandOff and Burst, by default DefaultClients.
	Clients int
	Faults  fault.Plan // see Conditions
	// Rounds is how often each lock has its turn, by default DefaultRounds.
	Rounds int
}

const (
	// DefaultRounds is the least number in which each lock is measured both early and late.
	DefaultRounds = 2
	// In each round, each case takes roundSamples or ends after roundDuration.
	roundSamples  = 100
	roundDuration = 2 * time.Second
	// roundFailovers is the number of failovers for each round. They are measured last, in batches of half that.
	roundFailovers = 30
)

const (
	// minDifference is the least ratio of two medians that counts as a difference. Their confidence intervals must
	// be disjoint too, but do not cover a drift between turns.
	minDifference = 1.1
	// maxAlike is the greatest ratio that the confidence intervals may allow if two medians are called alike.
	maxAlike = 1.25
)

func (c PeersConfig) targets() []Target {
	all := []Target{c.Target}
	for _, c.Subject = range c.Peers {
		all = append(all, c.Target)
	}
	return all
}

func (c PeersConfig) acquireConfig(t Target) AcquireConfig {
	return AcquireConfig{
		Target: t, Cases: []Case{Uncontended, HandOff, Burst}, Clients: []int{cmp.Or(c.Clients, DefaultClients)}, Faults: []fault.Plan{c.Faults},
		Samples: roundSamples, Duration: roundDuration,
	}
}

// Validate checks c without starting a server.
func (c PeersConfig) Validate() error {
	const maxRounds = 1000
	if c.Rounds < 0 || c.Rounds > maxRounds {
		return fmt.Errorf("rounds %d is not between 1 and %d", c.Rounds, maxRounds)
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

// Peers compares locks on one server with the same settings. They take turns, forth and back, so that a drift
// in the speed of the host affects all alike.
func Peers(ctx context.Context, c PeersConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	b, targets, rounds := newBenchmark(result.Peers, c.Target), c.targets(), cmp.Or(c.Rounds, DefaultRounds)
	names := peerNames(targets)
	labels := func(i int, name string) []result.Label {
		return slices.Concat(
			[]result.Label{{Key: result.CaseLabel, Value: name}, {Key: result.SubjectLabel, Value: names[i]}},
			conditions{c.Faults}.labels(c.Faults), leaseLabels(c.Target))
	}
	rows := c.acquireConfig(c.Target).rows()
	tallies := make([]tally, len(rows)*len(targets))
	var err error
	for turn := 0; turn < rounds*len(targets) && err == nil; turn++ {
		i := turn % len(targets)
		if turn/len(targets)%2 == 1 {
			i = len(targets) - 1 - i
		}
		t := targets[i]
		t.Progress = func(step string) { c.progress("round %d of %d, %s: %s", turn/len(targets)+1, rounds, names[i], step) }
		err = b.acquire(ctx, c.acquireConfig(t), func(r row, measure func(*tally) error) error {
			return measure(&tallies[slices.Index(c.acquireConfig(t).Cases, r.Case)*len(targets)+i])
		})
	}
	for k := range tallies {
		r := rows[k/len(targets)]
		tallies[k].metrics = nil
		b.addCell(&tallies[k], r.distribution(), err != nil, labels(k%len(targets), string(r.Case))...)
	}
	for i := 0; i < len(targets) && err == nil; i++ {
		t := targets[i]
		t.Progress = func(step string) { c.progress("failover, %s: %s", names[i], step) }
		f := FailoverConfig{Target: t, Failures: []fault.Effect{fault.Crash}, Faults: []fault.Plan{c.Faults},
			Trials: rounds * roundFailovers, Parallel: roundFailovers / 2}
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

// peerNames returns a short, distinct name for each target.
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

// compare adds each peer's ratio to the first lock to its cells, and returns who is faster where.
func compare(cells []result.Cell, names []string) string {
	var sentences []string
	for _, name := range names {
		var broken []string
		cases := map[string][]string{} // by verdict
		for i := range cells {
			c, which := &cells[i], cells[i].Label(result.CaseLabel)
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

// compareCell adds the ratio of the two medians to c, and returns how c compares, or "" if a median is missing.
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
	case q.High == 0 || r.High == 0: // too few samples for an interval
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

// list joins words as in a sentence.
func list(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}
