package bench

// This file rates each lock of Peers against the first, and decides the gate for regressions.
//
// Each round gives a ratio for each figure: the lock's value over the first lock's. The rating rests on the median
// of these ratios and its confidence interval, which assumes only that rounds are independent.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/stats"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

const (
	// firstRounds is the number of rounds before the first rating. It is even, so that each order of the locks
	// is as frequent as its reverse.
	firstRounds = 10
	// maxLooks is how often a gate rates the locks. Each time that its answer is open, it doubles the rounds.
	maxLooks = 4
	// minDifference is the least ratio of times at which a lock is called faster or slower without a gate.
	minDifference = 1.1
	// maxAlike is the greatest ratio of times, either way, that an interval may include if two locks are called
	// about the same.
	maxAlike = 1.25
)

// A figure is a metric of one lock in one case, beside that of the first lock.
type figure struct {
	of *contender
	Case
	metric string
	result.Change
	// overloaded is set if the figure depends on the speed of the host, and the host was overloaded.
	overloaded bool
	// missing is set if only one of the two locks has the figure, or if some of its calls never ended.
	missing bool
}

// A rating is the comparison of all locks with the first, after some rounds.
type rating struct {
	first *contender
	// limit is the greatest ratio that the gate accepts, or 0 without a gate.
	limit      float64
	confidence float64
	figures    []figure
}

// rate compares the contenders with the first of them. maxRegression is 0 without a gate.
func rate(contenders []*contender, cases []Case, maxRegression float64) rating {
	r := rating{first: contenders[0], confidence: 1 - 2*stats.TailProbability}
	for _, x := range contenders[1:] {
		for _, k := range cases {
			for _, metric := range []string{result.RequestsName, result.RequestsPerGrantName, result.MedianName} {
				if metric == result.MedianName || len(x.tracks[k].values(metric))+len(r.first.tracks[k].values(metric)) > 0 {
					r.figures = append(r.figures, figure{of: x, Case: k, metric: metric})
				}
			}
		}
	}
	if maxRegression > 0 {
		// The addend keeps a count that is exactly at the limit from exceeding it by rounding.
		r.limit = 1 + maxRegression + 1e-9
		// Every figure at every look is a chance to be wrong, so they share the allowance for error (Bonferroni).
		r.confidence = 1 - 2*stats.TailProbability/float64(maxLooks*len(r.figures))
	}
	for i := range r.figures {
		f := &r.figures[i]
		own, first := f.of.tracks[f.Case], r.first.tracks[f.Case]
		ratios := own.ratios(first, f.metric)
		if f.missing = len(ratios) == 0 || own.total.stuck+first.total.stuck > 0; !f.missing {
			f.Change = result.NewChange(ratios, r.confidence)
		}
		// Waiters send more requests the longer they wait, but the requests for a free lock do not depend on time.
		timed := f.metric == result.MedianName || f.contended()
		f.overloaded = timed && (own.overloaded || first.overloaded)
	}
	return r
}

// ratios returns the value of a metric over that of the track first, for each round in which both have one.
func (s *track) ratios(first *track, metric string) (ratios []float64) {
	if len(s.values(metric)) == 0 || len(first.values(metric)) == 0 {
		return nil
	}
	for i := range min(len(s.rounds), len(first.rounds)) {
		if own, other := s.rounds[i][metric], first.rounds[i][metric]; own > 0 && other > 0 {
			ratios = append(ratios, own/other)
		}
	}
	return ratios
}

// verdict rates f, with a value of Cell.Remark.
func (r rating) verdict(f figure) string {
	switch {
	case f.missing || f.overloaded:
		return result.NotCompared
	case f.High == 0:
	case r.limit > 0 && f.Low > r.limit:
		return result.Worse
	case r.limit > 0 && f.High <= r.limit:
		return result.Within
	case r.limit > 0:
	case f.High < 1 && f.Ratio < 1/minDifference:
		return result.Faster
	case f.Low > 1 && f.Ratio > minDifference:
		return result.Slower
	case f.Low >= 1/maxAlike && f.High <= maxAlike:
		return result.Alike
	}
	return result.Noisy
}

// with returns the figures that have the given verdict. Without a gate, only times are rated.
func (r rating) with(verdict string) []figure {
	return slices.DeleteFunc(slices.Clone(r.figures), func(f figure) bool {
		return r.verdict(f) != verdict || r.limit == 0 && f.metric != result.MedianName
	})
}

// decisive lists the verdicts so that the first one that any figure has is the verdict on them all.
func decisive() []string {
	return []string{result.Worse, result.NotCompared, result.Noisy, result.Within, result.Slower, result.Faster, result.Alike}
}

// overall returns the verdict on the figures for which among reports true, or "" if there are none.
func (r rating) overall(among func(figure) bool) string {
	for _, verdict := range decisive() {
		if slices.ContainsFunc(r.with(verdict), among) {
			return verdict
		}
	}
	return ""
}

func anyFigure(figure) bool { return true }

// open reports whether further rounds could decide the gate.
func (r rating) open() bool {
	return r.limit > 0 && len(r.with(result.Worse)) == 0 && len(r.with(result.Noisy)) > 0
}

// untilDecided calls measure to bring the rounds up to a number, and does so again while the rating that measure
// returns is open, at most maxLooks times in all.
func untilDecided(measure func(rounds int) (rating, error)) (r rating, err error) {
	for look := range maxLooks {
		if r, err = measure(firstRounds << look); err != nil || !r.open() {
			break
		}
	}
	return r, err
}

// gateAnswer returns the sentence that states the decision of the gate.
func (r rating) gateAnswer() string {
	verdict := r.overall(anyFigure)
	figures := r.with(verdict)
	f := figures[0]
	worse := fmt.Sprintf("more than %s%% worse than %s", humanize.Number(100*(r.limit-1)), r.first.name)
	switch {
	case verdict == result.Worse:
		return fmt.Sprintf("%s is %s: %s.", f.of.name, worse, r.describe(f))
	case verdict == result.Noisy:
		return fmt.Sprintf("The noise is too great to say whether %s is %s in %s.", f.of.name, worse, f.subject())
	case verdict == result.NotCompared && f.missing:
		return fmt.Sprintf("It is unknown whether %s is %s, because %s could not be measured.", f.of.name, worse, f.subject())
	case verdict == result.NotCompared:
		return fmt.Sprintf("The host is too busy to say whether %s is %s.", f.of.name, worse)
	}
	var names, cases []string
	for _, f := range figures {
		names = append(names, f.of.name)
		if !slices.Contains(cases, string(f.Case)) {
			cases = append(cases, string(f.Case))
		}
	}
	if names = slices.Compact(names); len(names) > 1 {
		return fmt.Sprintf("None of %s is %s in %s.", list(names), worse, list(cases))
	}
	return fmt.Sprintf("%s is not %s in %s.", names[0], worse, list(cases))
}

// subject names what f measures.
func (f figure) subject() string {
	what := map[Case]string{
		Uncontended: "an acquire", Release: "a release", HandOff: "a hand-off", Burst: "an acquire in a burst", Crash: "a failover",
	}[f.Case]
	switch {
	case f.metric == result.MedianName:
		return "the time of " + what
	case f.metric == result.RequestsPerGrantName && f.Case == Uncontended:
		return "the requests of an acquire and its release"
	}
	return "the requests of " + what
}

// describe says how f has changed.
func (r rating) describe(f figure) string {
	return fmt.Sprintf("%s rose from %s to %s", f.subject(), r.first.tracks[f.Case].shown(f.metric), f.of.tracks[f.Case].shown(f.metric))
}

// shown returns the value of a metric as the cell of s has it. A time is the median of the samples of all rounds.
func (s *track) shown(metric string) string {
	if metric != result.MedianName {
		return humanize.Number(stats.Median(s.values(metric)))
	}
	all, _ := result.NewDistribution("", s.total.samples)
	p50, _ := all.Quantile(0.5) // a figure with an interval has enough rounds for it
	return duration(p50.Value)
}

// answer returns the sentence that says, without a gate, where each of the peers is faster or slower.
func (r rating) answer(peers []*contender) string {
	var clauses []string
	for _, x := range peers {
		var parts []string
		for _, verdict := range []string{result.Faster, result.Slower} {
			var cases []string
			for _, f := range r.with(verdict) {
				if f.of == x {
					cases = append(cases, string(f.Case))
				}
			}
			if len(cases) > 0 {
				parts = append(parts, verdict+" in "+list(cases))
			}
		}
		rest := r.overall(func(f figure) bool { return f.of == x })
		clauses = append(clauses, x.name+" is "+cmp.Or(strings.Join(parts, ", and "), rest))
	}
	return "Against " + r.first.name + ", " + strings.Join(clauses, "; ") + "."
}
