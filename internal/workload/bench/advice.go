package bench

// This file writes the result of Tune (see tune.go): the answer, and a cell for each setting that
// was measured. The answer advises a lease setting, or says why no setting can be advised.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// advise chooses a setting, and returns the answer for the result. If none can be advised, the answer says why.
func (t *tuner) advise(ctx context.Context) (string, error) {
	best, refutation, err := t.choose(ctx)
	switch {
	case err != nil:
		return "", err
	case t.measured.broken() && t.c.Subject.Application != nil:
		// The program may renew at an interval of its own, for which only this ttl is too short.
		i := slices.IndexFunc(t.measured, func(s *setting) bool { return s.undisturbed.overlaps > 0 })
		return fmt.Sprintf("That happened with ttl %s, without any fault. If the program needs a longer one, choose the ttls with --ttl; "+
			"otherwise %s.", t.measured[i].ttl, ttlHint(t.c.Subject.Application)), nil
	case t.measured.broken():
		// Two clients held the lock at once, although no fault was injected. benchmark.finish
		// begins the answer with "Two clients held the lock at once.", to which "That" refers.
		return "That happened without any fault, so no setting is safe.", nil
	case best == nil:
		return t.reject("No setting works: every holder lost its lock before it was made to fail."), nil
	case t.Needs.Survive > 0 && best.renews && best.survivableOutage < 0:
		t.Incomplete = true
		return "Outages cannot be injected here, so no setting is known to survive them. With " + best.describe(""), nil
	case !best.meets(t.Needs):
		t.marked = best
		t.remark = result.Nearest
		if err := t.tryStoreFailovers(ctx, best); err != nil {
			return "", err
		}
		needs := describeNeeds(t.Needs)
		return t.reject("No setting that was tried " + needs + ". The nearest is " + best.describe("")), nil
	case refutation != "":
		t.marked = best
		t.remark = result.Refuted
		return t.reject(fmt.Sprintf("No advice: in the final trial of ttl %s, %s. More room "+
			"between --survive and --max-failover may help.", best.ttl, refutation)), nil
	}
	if err := t.tryStoreFailovers(ctx, best); err != nil {
		return "", err
	}
	if t.lastRound.overloaded() || best.undisturbed.overloaded() || best.store.outages.overloaded() {
		// A stall can also help a lock to pass, for example by delaying the waiter or the server's expiry.
		t.Incomplete = true
		t.marked = best
		t.remark = result.Nearest
		return "Unknown, because the host was overloaded. Measure again before you rely on " + best.describe(""), nil
	}

	// The final trial has confirmed the setting. Add it to the result as text that the user can
	// paste into a configuration.
	for _, u := range best.uses {
		t.Settings = append(t.Settings, u.Settings)
	}
	// If the user stated no needs, the answer describes the setting without recommending it.
	verb := "With "
	if t.Needs != (result.Needs{}) {
		verb = "Use "
		t.marked = best
		t.remark = result.Advised
	}
	if t.Needs.Survive == 0 && best.survivableOutage > 0 {
		// Two trials say little about a lock that retries after random delays; see finalOutages.
		return verb + best.describe("") + " A final trial has confirmed only the failover; pass --survive to confirm an outage.", nil
	}
	return verb + best.describe(", and a final trial has confirmed them") + t.whyBest(best), nil
}

// whyBest returns a sentence that says why best is preferred, or "" if no other ttl meets both needs.
func (t *tuner) whyBest(best *setting) string {
	others := slices.DeleteFunc(slices.Clone(t.measured), func(s *setting) bool { return s.ttl == best.ttl || !s.meets(t.Needs) })
	if len(others) == 0 || t.Needs.MaxFailover == 0 || t.Needs.Survive == 0 {
		return ""
	}
	return fmt.Sprintf(" A ttl of %s meets both needs too, but tune prefers the one that survives the longest outage.", others.best(t.Needs).ttl)
}

// assumptions returns the sentences that end an answer from the simulator, and otherwise "".
func (t *tuner) assumptions() string {
	if !scenario.Simulated(t.c.Backend) {
		return ""
	}
	return " This is the simulator's prediction. " + simulatedStore + " Where they must poll, as on DynamoDB, " +
		"expect more requests and a slower failover, and measure with that --backend."
}

// reject is called when no setting can be advised, with an answer that says why. It marks the
// result as failed or, if the host was overloaded, as incomplete. It returns the answer to show.
func (t *tuner) reject(answer string) string {
	if t.lastRound.overloaded() ||
		slices.ContainsFunc(t.measured, func(s *setting) bool { return s.undisturbed.overloaded() }) {
		// The overloaded host may be to blame instead of the lock, so do not mark the result as
		// failed.
		t.Incomplete = true
		return "Unknown, because the host was overloaded. " + answer
	}
	t.Failed = true
	return answer
}

// describeNeeds returns the needs as a phrase, such as "fails over within 10s and survives an
// outage of 3s". At least one need must be set.
func describeNeeds(n result.Needs) string {
	var needs []string
	if n.MaxFailover > 0 {
		needs = append(needs, "fails over within "+n.MaxFailover.String())
	}
	if n.Survive > 0 {
		needs = append(needs, "survives an outage of "+n.Survive.String())
	}
	return list(needs)
}

// describe returns sentences that state the setting and its figures, such as "ttl 9s, renew every
// 3s: fails over within 10s ...". The text begins in the middle of a sentence, so the caller must
// put words such as "Use " before it. The first sentence can serve as a headline. The argument is appended to
// the second, and may be empty or a clause such as ", and a final trial has confirmed them".
func (s *setting) describe(evidence string) string {
	text := "ttl " + s.ttl.String()
	// s.uses lists ways to run the lock, such as a leader election (see Use). Each way has its own
	// renewal interval, so name the ways instead of one interval.
	if len(s.uses) > 0 {
		text += " for " + list(s.usesWhere(func(Use) bool { return true }))
	} else if s.renews && s.renew > 0 {
		text += ", renew every " + duration(s.actualRenew())
	}
	text += ": fails over within " + duration(s.failover)
	// either(f) names the kinds of outage whose measurements satisfy f, in a phrase such as
	// "partition, disconnect or pause".
	either := func(f func(*search) bool) string {
		return strings.Replace(list(s.outagesWhere(f)), " and ", " or ", 1)
	}
	if s.survivableOutage > 0 {
		text += " and survives an outage of " + duration(s.survivableOutage)
	}
	if s.store.losses > 0 {
		text += ", but may lose its lease when the store fails over"
	}
	text += fmt.Sprintf(". The figures have a margin of %d%%%s.", marginPercent, evidence)
	if s.survivableOutage > 0 {
		text += " An outage is a " + either(func(x *search) bool { return x.greatestHarmless() >= 0 }) + "."
	}
	text += s.describeStore()
	if rate := s.requestRate(); rate > 0 {
		text += " A holder and one waiter send " + humanize.Number(rate) + " requests an hour."
	} else {
		text += " No requests were seen, so the cost is unknown."
	}

	// Add a sentence for each weakness that the measurements have shown.
	if !s.renews {
		text += " The lock is not renewed, so work must end within the ttl."
	}
	if s.survivableOutage == 0 {
		fatal := either(func(x *search) bool {
			return x.greatestHarmless() >= 0 && withoutMargin(x.greatestHarmless()-s.maxReserve()) <= 0
		})
		text += " Even the shortest outage (" + fatal + ") can cost the lock."
	}
	if s.skew.failed > 0 {
		text += " Clocks must differ by less than " + duration(cmp.Or(s.skew.greatestHarmless(), s.skew.failed)) + "."
	}
	if len(s.outagesWhere(func(x *search) bool { return x.overlaps > 0 })) > 0 || s.store.outages.overlaps > 0 {
		text += " A longer outage can lead to two holders."
	}
	return text
}

// requestRate returns the requests per hour, or 0 if that is unknown.
func (s *setting) requestRate() float64 {
	if s.requests == 0 || s.partial {
		return 0
	}
	return twoDigits(s.requests)
}

// usesWhere returns the names of the uses that satisfy f.
func (s *setting) usesWhere(f func(Use) bool) (names []string) {
	for _, u := range s.uses {
		if f(u) {
			names = append(names, u.Name)
		}
	}
	return names
}

// actualRenew returns the interval at which the holder really renews. Normally this is the interval
// that the lock was asked to use. But if the observed interval differs from that by more than a
// quarter, actualRenew returns the observed one. It ignores an observation from a measurement that
// was cut short.
func (s *setting) actualRenew() time.Duration {
	if !s.partial && s.renewedEvery > 0 && (s.renewedEvery-s.renew).Abs() > s.renew/4 {
		return s.renewedEvery
	}
	return s.renew
}

// addSetting adds a cell with the measurements of s to the result.
func (t *tuner) addSetting(s *setting) {
	target := t.c.with(s.ttl, Renewal{Every: s.renew})
	labels := slices.Concat(leaseLabels(target), conditions{t.c.Network}.labels(t.c.Network))
	if target.Subject.Application != nil {
		labels = []result.Label{{Key: result.TTLLabel, Value: s.ttl.String()}}
		if s.renewedEvery > 0 {
			labels = append(labels, result.Label{Key: result.RenewLabel, Value: duration(s.renewedEvery)})
		}
	}
	cell := result.Cell{
		Name: cellName(labels), Labels: labels, Overlaps: s.undisturbed.overlaps, Overloaded: s.undisturbed.overloaded(),
	}
	if s == t.marked {
		cell.Remark = t.remark
		cell.Overloaded = cell.Overloaded || t.lastRound.overloaded() || s.store.outages.overloaded() // trials of only this setting
	} else if s.partial {
		cell.Remark = result.Partial
	}
	// add adds a metric to the cell, unless its value is negative, which means unknown.
	add := func(name, unit string, value float64, better result.Direction, overlaps int) {
		if value >= 0 {
			m := result.Metric{Name: name, Unit: unit, Value: value, Better: better, Overlaps: overlaps}
			cell.Metrics = append(cell.Metrics, m)
		}
	}
	add(result.FailsOverName, "ns", float64(s.failover), result.LowerIsBetter, 0)
	add(result.SurvivesName, "ns", float64(s.survivableOutage), result.HigherIsBetter, 0)
	add(result.SlowestName, "ns", float64(s.slowest()), result.LowerIsBetter, s.failovers.overlaps)
	for i, o := range outages {
		x := &s.outages[i]
		add(result.OutageName(o), "ns", float64(x.greatestHarmless()), result.HigherIsBetter, x.overlaps)
	}
	if s.skew.failed > 0 {
		add(result.SkewBreaksName, "ns", float64(s.skew.failed), result.HigherIsBetter, 0)
	} else {
		add(result.SkewToleratedName, "ns", float64(s.skew.greatestHarmless()), result.HigherIsBetter, 0)
	}
	if rate := s.requestRate(); rate > 0 {
		add(result.RequestRateName, "1/h", rate, result.LowerIsBetter, 0)
	}
	cell.Metrics = append(cell.Metrics, s.store.metrics()...)
	cell.AddDistribution(result.NewDistribution(result.FailoverName, s.failovers.samples))
	if slices.ContainsFunc(s.tallies(), func(x *tally) bool { return x.unchecked != "" }) {
		cell.Remark = result.Unchecked
	}
	t.Cells = append(t.Cells, cell)
	t.noteLimits(s)
}

// noteFailures adds one note that says how many failures the failover times rest on.
func (t *tuner) noteFailures() {
	var failures []int
	for _, s := range t.measured {
		if n := len(s.failovers.samples); n > 0 {
			failures = append(failures, n)
		}
	}
	if len(failures) > 0 {
		t.Notef("Each failover is the slowest of %s.", countRange(failures, "failure"))
	}
}

// countRange returns a phrase such as "3 failures" or, if the counts differ, "3 to 4 failures".
func countRange(counts []int, noun string) string {
	least, most := slices.Min(counts), slices.Max(counts)
	if least == most {
		return humanize.Counted(most, noun)
	}
	return humanize.Count(least) + " to " + humanize.Counted(most, noun)
}

// tallies returns the tallies of all experiments with s.
func (s *setting) tallies() []*tally {
	all := []*tally{&s.skew.tally, &s.failovers, &s.undisturbed, &s.store.outages}
	for i := range s.outages {
		all = append(all, &s.outages[i].tally)
	}
	return all
}

// noteLimits adds notes to the result about what the cell of s does not show.
func (t *tuner) noteLimits(s *setting) {
	skipped := []error{s.skew.skipped}
	for i := range s.outages {
		skipped = append(skipped, s.outages[i].skipped)
	}
	// For each kind of outage, the cell shows the longest one that the lock itself survives. A Use,
	// such as a leader election, may survive only a shorter one, for example because it stops its
	// work before the lease ends. s.maxReserve() is the difference. Tell the user about it.
	if s == t.marked && s.maxReserve() > 0 {
		names := s.usesWhere(func(u Use) bool { return u.Reserve > 0 })
		t.Notef("The table is of the lock alone; %s survive %s less.", list(names), duration(s.maxReserve()))
	}
	for _, err := range skipped {
		if err != nil {
			t.Notef("Not measured: %v.", err)
		}
	}
	for _, x := range s.tallies() {
		if x.unchecked != "" {
			t.Incomplete = true
			t.Notef("Mutual exclusion could not be checked: %s.", x.unchecked)
		}
	}
	// The lock may have ignored the renewal interval that it was asked to use.
	if s == t.measured.best(t.Needs) && s.renews && s.renew > 0 && s.actualRenew() != s.renew {
		t.Notef("With ttl %s the holder sent requests every %s, not every %s as it was asked to.",
			s.ttl, duration(s.renewedEvery), duration(s.renew))
	}
}
