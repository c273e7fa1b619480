package bench

import (
	"fmt"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/bench/result"
)

// cell returns an empty cell with the run's name and labels.
func (t *contendedRun) cell(candidate Candidate) result.Cell {
	clients, locks := strconv.Itoa(len(t.clients)), strconv.Itoa(len(t.names))
	labels := []result.Label{{Key: "loop", Value: string(t.loop)}, {Key: "clients", Value: clients}, {Key: "locks", Value: locks}}
	hold := result.Label{Key: "hold", Value: t.c.Hold.String()}
	switch t.loop {
	case openLoop:
		rate := strconv.FormatFloat(t.rate, 'f', -1, 64)
		return candidate.cell("open/clients="+clients+"/locks="+locks+"/rate="+rate, append(labels, result.Label{Key: "rate", Value: rate}, hold)...)
	case handOffLoop:
		if t.poll > 0 {
			hold.Value += " and up to a poll"
		}
		return candidate.cell("hand-off/clients="+clients, append(labels, result.Label{Key: "think", Value: t.c.Think.String()}, hold)...)
	}
	return candidate.cell("contended/clients="+clients+"/locks="+locks, append(labels, result.Label{Key: "think", Value: t.c.Think.String()}, hold)...)
}

// result summarizes the completed rounds.
func (t *contendedRun) summarize(candidate Candidate) result.Cell {
	c := t.cell(candidate)
	c.AddDistribution(t.all.handOffs.Distribution(result.HandOffName))
	c.AddDistribution(t.all.reacquires.Distribution(result.ReacquiredName))
	if t.loop != handOffLoop { // in a hand-off loop, acquire latency is mostly the others' hold time
		c.AddDistribution(t.all.acquires.Distribution("acquire"))
	}
	c.AddDistribution(t.baseline.Distribution("raw CAS"))
	t.addRatios(&c)
	if t.totalGrants == 0 || t.elapsed <= 0 {
		return c
	}
	handed, reacquires := t.all.handOffs.TotalCount(), t.all.reacquires.TotalCount()
	c.Metrics = append(c.Metrics,
		result.Metric{Name: result.HandOffCountName, Unit: "grants", Value: float64(handed)},
		result.Metric{Name: result.ReacquiredCountName, Unit: "grants", Value: float64(reacquires)},
		result.Metric{Name: "grants", Unit: "grants", Value: float64(t.totalGrants)})
	if t.loop == handOffLoop {
		if t.clients[0].Counts != nil && t.roundHandOffs > 0 {
			c.Metrics = append(c.Metrics, result.Metric{Name: "requests/hand-off", Unit: "requests", Value: float64(t.roundCounts.Requests) / float64(t.roundHandOffs), Better: result.LowerIsBetter})
		}
		t.addNotes(&c)
		return c
	}
	inTime := 0.0
	for _, n := range t.grants {
		inTime += n
	}
	throughput := inTime / t.elapsed.Seconds()
	c.Metrics = append(c.Metrics, result.Metric{Name: "throughput", Unit: "ops/s", Value: throughput, Better: result.HigherIsBetter})
	if t.clients[0].Counts != nil {
		addCounts(&c, t.counts, t.totalGrants)
	}
	if len(t.grants) > 1 && inTime > 0 {
		c.Metrics = append(c.Metrics, result.Metric{Name: "fairness", Unit: "Jain", Value: result.Jain(t.grants), Better: result.HigherIsBetter})
	}
	t.addNotes(&c)
	if 10*reacquires > handed+reacquires {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"of %d releases with waiters, the releaser reacquired the lock after %d, so the remaining hand-offs are biased; use the hand-off cell instead",
			handed+reacquires, reacquires))
	}
	if t.loop == openLoop {
		t.checkOfferedRate(&c, throughput)
	}
	return c
}

// addRatios divides CPU-bound latencies by the baseline and, if waiters poll, the hand-off
// by the poll interval.
func (t *contendedRun) addRatios(c *result.Cell) {
	if t.poll > 0 {
		d, _ := c.Distribution(result.HandOffName)
		if q, ok := d.Quantile(0.5); ok && t.loop == handOffLoop {
			poll := float64(t.poll)
			c.Metrics = append(c.Metrics, result.Metric{Name: "hand-off/poll", Unit: "x", Value: float64(q.Value) / poll,
				Low: float64(q.Low) / poll, High: float64(q.High) / poll, Better: result.LowerIsBetter})
		}
		return
	}
	if t.loop == handOffLoop {
		addRatio(c, "hand-off/CAS", t.handOffRatios)
		addRatio(c, "hand-off/two writes", t.twoWriteRatios)
	} else if t.c.Hold == 0 {
		addRatio(c, "acquire/CAS", t.acquireRatios)
	}
}

func (t *contendedRun) addNotes(c *result.Cell) {
	noteUnconfirmed(c, t.unconfirmed)
	if t.overlaps > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf("%d times the lock was granted while another client held it", t.overlaps))
	}
	if t.abandoned > 0 && t.loop == handOffLoop {
		c.Notes = append(c.Notes, fmt.Sprintf("%d clients were still waiting after the end of a round", t.abandoned))
	} else if t.abandoned > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"%d acquires were canceled after the end of a round; their recorded latency is a lower bound", t.abandoned))
	}
}

// checkOfferedRate reports the offered rate of an open loop, and adds notes if the
// latencies are unreliable because the lock was overloaded or timers fired late.
func (t *contendedRun) checkOfferedRate(c *result.Cell, throughput float64) {
	offered := float64(t.offered) / t.elapsed.Seconds()
	c.Metrics = append(c.Metrics, result.Metric{Name: "offered", Unit: "ops/s", Value: offered})
	c.AddDistribution(t.wakeUps.Distribution("wake-up"))
	if throughput < 0.95*offered {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"%.4g acquires per second were offered and %.4g achieved: the lock is overloaded, so latency grows with the duration of the run",
			offered, throughput))
	}
	if t.unserved > 0 {
		c.Notes = append(c.Notes, fmt.Sprintf(
			"%d of %d acquires were not started before the end of a round; their recorded latency is a lower bound",
			t.unserved, t.offered))
	}
	if late, ok := c.Distribution("wake-up"); ok {
		acquire, _ := c.Distribution("acquire")
		l, _ := late.Quantile(0.5)
		if a, _ := acquire.Quantile(0.5); 4*l.Value > a.Value {
			c.Notes = append(c.Notes, fmt.Sprintf(
				"half of the idle clients woke up more than %s after an acquire was due, which counts as latency: the machine is too busy or the rate too high for more precision",
				time.Duration(l.Value).Round(time.Microsecond)))
		}
	}
}
