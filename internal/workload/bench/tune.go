package bench

// This file has the Tune benchmark, which searches for a lease setting: a ttl and a renewal
// interval. A short ttl makes failover fast, and a long ttl lets a holder survive a long outage, so
// the user states limits for both, called the needs.
//
// Tune measures the lock with one ttl, predicts from the result which ttl meets the needs, measures
// the lock with that ttl, and so on. It then tests the best setting once more, in the final trial.
// The setting that Tune recommends to the user, with its failover time and the longest outage that a
// holder survives, is called the advice.
//
// Trials run in rounds: all trials of one round run at the same time. setting.go measures one
// setting of a library, service.go does so for an application, and advice.go writes the result.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// TuneConfig configures Tune. Only Target is required; its TTL and RenewEvery are not used.
//
// An application gets each ttl through its placeholders (see subjects.Application.TakesTTL). If it has
// none, TTLs must have just the ttl that it uses. Renewals, Uses and Network are for a library.
type TuneConfig struct {
	Target
	// Needs has the limits that the advised setting must meet. If both Needs and TTLs are empty,
	// Needs.MaxFailover is DefaultMaxFailover.
	Needs result.Needs
	// TTLs lists the ttls to measure and choose from. If it is empty, Tune starts with a short ttl,
	// usually DefaultTTL, and goes on to the ttls that it predicts will meet the needs.
	TTLs []time.Duration
	// Renewals lists the renewal intervals to combine with each ttl. If the list is empty, Tune
	// tries a third of the ttl. If no setting then meets the needs, and more frequent renewals
	// might help, Tune also tries a tenth of the ttl.
	Renewals []Renewal
	// Uses, if not nil, returns the ways in which the lock can be run with a setting. The advice is
	// valid for all of these ways.
	Uses func(ttl, renewEvery time.Duration) []Use
	// Network has the latency, jitter and packet loss that all clients have during the trials.
	Network fault.Plan
}

// A Use is a way to run a lock, such as directly, in a leader election, or through the lockrun
// command. Tune never runs a use. It measures the lock directly, and subtracts the field Reserve
// from the longest outage that a holder survived.
type Use struct {
	// Name is a noun phrase for the advice, such as "an election".
	Name string
	// Settings is the configuration for this use, as text that the user can paste.
	Settings string
	// Reserve is the time by which this use shortens the outage that a holder survives. For example,
	// a use may renew less often than the lock alone does, or stop its work before the lease ends.
	Reserve time.Duration
}

const (
	// marginPercent is the safety margin by which the advice is more cautious than the measurements.
	// For example, if the slowest failover took 10s, the advice says 11s. The margin covers what a
	// few trials can miss, such as a badly timed retry.
	marginPercent = 10
	// DefaultMaxFailover is the longest acceptable failover if the user gives neither needs nor
	// ttls. It is short enough for Tune to finish within two minutes.
	DefaultMaxFailover = 10 * time.Second
	// minTunedTTL and maxTunedTTL bound the ttls that Tune predicts. With a shorter ttl, the
	// figures would mostly reflect the precision of the host's timers. Measuring the longest ttl
	// takes about an hour.
	minTunedTTL, maxTunedTTL = 300 * time.Millisecond, 10 * time.Minute
	// maxGuesses is the greatest number of predicted ttls that Tune measures for one renewal
	// interval.
	maxGuesses = 4
	// finalOutages is how often the final trial repeats each kind of outage (such as a partition or
	// a pause) if the user has set Needs.Survive. Many repetitions are needed, because survival is a
	// matter of chance for a lock with random retry delays. A holder that loses its lock in one
	// outage out of ten survives all 30 with a probability of only 4%.
	finalOutages = 30
	// maxFinalTrials is how many final trials may refute their figures before Tune gives up.
	maxFinalTrials = 3
)

// withMargin returns d lengthened by marginPercent.
func withMargin(d time.Duration) time.Duration { return d + d/100*marginPercent }

// withoutMargin is the inverse of withMargin.
func withoutMargin(d time.Duration) time.Duration { return d / (100 + marginPercent) * 100 }

// A Renewal is a renewal interval, given either as a fixed time or as a fraction of the ttl.
type Renewal struct {
	// Every is the interval. If it is 0, Divisor applies.
	Every time.Duration
	// Divisor makes the interval the ttl divided by Divisor.
	Divisor int64
}

// ParseRenewal parses a fraction of the ttl such as "1/3", or a duration such as "2s".
func ParseRenewal(text string) (r Renewal, err error) {
	if divisor, ok := strings.CutPrefix(text, "1/"); ok {
		r.Divisor, err = strconv.ParseInt(divisor, 10, 32)
	} else {
		r.Every, err = time.ParseDuration(text)
	}
	if err != nil || r.Every <= 0 && r.Divisor <= 0 {
		return r, fmt.Errorf("%q is neither a fraction of the ttl such as 1/3 nor a time such as 2s", text)
	}
	return r, nil
}

const (
	// defaultDivisor gives the default renewal interval, a third of the ttl. If a renewal fails, the
	// lease then has two thirds of the ttl left for further attempts.
	defaultDivisor = 3
	// frequentDivisor gives the renewal interval that is tried if the default does not meet the needs.
	// Renewing even more often would gain little. If an outage begins just before a renewal, the lease
	// has the ttl minus one interval left. That is the longest outage that a holder can be sure to
	// survive. With this divisor, it is already 90% of the ttl.
	frequentDivisor = 10
	// minRoundTrips is the least number of round trips to the server that must fit into the first
	// ttl that Tune tries, so that the lock can work on a slow network.
	minRoundTrips = 20
)

// firstTTL returns the ttl with which the search begins for the renewal interval r. The ttl is
// DefaultTTL, unless a long renewal interval or a slow network needs a longer lease. It is rounded
// up to whole seconds.
func (c TuneConfig) firstTTL(r Renewal) time.Duration {
	least := max(
		DefaultTTL,
		defaultDivisor*r.Every,
		minRoundTrips*(2*size(c.Network, fault.Latency)+size(c.Network, fault.Jitter)),
	)
	return (least + time.Second - 1).Truncate(time.Second)
}

// with returns c.Target with the given ttl and renewal interval. An application gets only the ttl.
func (c TuneConfig) with(ttl time.Duration, r Renewal) Target {
	t := c.Target
	t.TTL = ttl
	if a := t.Subject.Application; a != nil {
		t.Subject.Application = new(*a)
		t.Subject.Application.TTL = history.Duration(ttl)
		return t
	}
	t.RenewEvery = r.Every
	if r.Every == 0 {
		t.RenewEvery = ttl / time.Duration(r.Divisor)
	}
	return t
}

// shortestTTL returns the shortest ttl that Tune predicts. An application gets whole seconds, because it
// may read {ttl} as an integer.
func (c TuneConfig) shortestTTL() time.Duration {
	if c.Subject.Application != nil {
		return time.Second
	}
	return minTunedTTL
}

// finalRounds returns the number of rounds of the final trial.
func (c TuneConfig) finalRounds() int {
	if c.Needs.Survive > 0 {
		return finalOutages / searchWidth
	}
	return 1
}

func (c TuneConfig) withDefaults() TuneConfig {
	if len(c.Renewals) == 0 {
		c.Renewals = []Renewal{{Divisor: defaultDivisor}}
	}
	if c.Needs == (result.Needs{}) && len(c.TTLs) == 0 {
		c.Needs.MaxFailover = DefaultMaxFailover
	}
	c.TTLs = slices.Sorted(slices.Values(c.TTLs))
	return c
}

// Validate checks c without starting a server.
func (c TuneConfig) Validate() error {
	if c.Subject.Application != nil {
		if err := c.validateService(); err != nil {
			return err
		}
	}
	c = c.withDefaults()
	switch n := c.Needs; {
	case n.MaxFailover < 0 || n.Survive < 0:
		return errors.New("a need must not be negative")
	case n.MaxFailover > 0 && n.Survive >= n.MaxFailover:
		return fmt.Errorf("no lock can fail over within %s and also survive an outage of %s: until an outage ends, "+
			"the other clients cannot tell it from a failure", n.MaxFailover, n.Survive)
	case has(c.Network, fault.Partition, fault.ClockOffset):
		return errors.New("tune injects its own partitions and clock skew")
	}
	for _, r := range c.Renewals {
		ttls := c.TTLs
		if len(ttls) == 0 {
			ttls = []time.Duration{c.firstTTL(r)}
		}
		for _, ttl := range ttls {
			if ttl <= 0 || r.Every <= 0 && r.Divisor <= 0 {
				return fmt.Errorf("ttl %s and its renewal interval must be more than 0", ttl)
			}
			if err := c.with(ttl, r).Validate(); err != nil {
				return err
			}
		}
	}
	return cmp.Or(checkDistinct("ttl", c.TTLs), checkDistinct("renewal", c.Renewals), conditions{c.Network}.validate())
}

// Tune finds the lease setting that meets the needs, or else the setting that comes nearest. It
// advises a setting only after a final trial has confirmed the figures that the advice states. It
// returns an error if the lock ignores the ttl that it is given.
func Tune(ctx context.Context, c TuneConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	t := &tuner{benchmark: newBenchmark(result.Tune, c.Target), c: c.withDefaults()}
	t.mayRenewMore = len(c.Renewals) == 0 && c.Subject.Application == nil
	t.Needs, t.ahead = t.c.Needs, t.c.forecast()
	var err error
	for i := 0; i < len(t.c.Renewals) && err == nil; i++ {
		err = t.measureSeries(ctx, t.c.Renewals[i])
	}
	var answer string
	if err == nil {
		answer, err = t.advise(ctx)
	}
	slices.SortStableFunc(t.measured, byTTL)
	for _, s := range t.measured {
		t.addSetting(s)
	}
	t.noteFailures()
	if c.Subject.Application != nil {
		t.noteNoStoreFailover(c.Target)
	}
	return t.finish(ctx, err, answer+t.assumptions())
}

// A tuner holds the state of one call of Tune.
type tuner struct {
	*benchmark
	// c is the configuration, with its defaults filled in.
	c TuneConfig
	// measured has all settings that have been measured, for all renewal intervals.
	measured series
	// mayRenewMore is set while frequentDivisor is still to be tried, should no setting meet the needs.
	mayRenewMore bool
	// marked is the setting that the result singles out with a remark, or nil.
	marked *setting
	// remark is the text of that remark: result.Advised, result.Nearest or result.Refuted.
	remark string
	// lastRound records for how long the host stalled in the latest round of the final trial. If a
	// holder lost its lock or a failover was too slow in that round, the stalls may be to blame
	// rather than the setting.
	lastRound tally
	// ahead is the work that is expected after the setting that is being measured.
	ahead forecast
}

// A rig runs the rounds of one setting, and stores their outcomes in it. The rig of a library is a
// session, and that of an application is a service. Rounds count from 0.
type rig interface {
	// prepare finds out what the trials depend on. The setting previous was measured earlier, or is nil.
	prepare(set, previous *setting) error
	// searchRound runs a round of the search. The outage that the user requires a holder to survive has
	// the length need, which may be 0; see search.nextSizes.
	searchRound(set *setting, round int, need time.Duration) error
	// finalRound runs a round of the final trial, with an outage of each kind for each of the lengths. It
	// adds the length of the round and the host's stalls to clock.
	finalRound(set *setting, round int, lengths []time.Duration, clock *tally) error
}

// withRig calls prepare and then play with a new rig for target. Only play is subject to
// TuneConfig.Network. The parameter skewed is that of benchmark.run.
func (t *tuner) withRig(ctx context.Context, target Target, skewed []int, prepare, play func(rig) error) error {
	if target.Subject.Application != nil {
		s := &service{ctx: ctx, Target: target, server: &t.Server, share: limiter.New().NewShare()}
		if err := prepare(s); err != nil {
			return err
		}
		return play(s)
	}
	return t.run(ctx, target, settingClients, skewed, func(s *session) error {
		if err := prepare(s); err != nil {
			return err
		}
		end, err := s.disturb(t.c.Network)
		if err != nil {
			return err
		}
		defer end()
		return play(s)
	})
}

// A series is a list of measured settings.
//
// The methods checkTTL, predict and guess compare one ttl with another. They require that all
// settings were made with the same Renewal, and are sorted by ttl. So do not call them on
// tuner.measured, which mixes renewal intervals.
type series []*setting

func byTTL(a, b *setting) int { return cmp.Compare(a.ttl, b.ttl) }

// measureSeries measures the lock with the renewal interval r and several ttls. It uses
// TuneConfig.TTLs if that list is not empty. Otherwise, each measurement leads to a guess at the
// next ttl, for at most maxGuesses guesses.
func (t *tuner) measureSeries(ctx context.Context, r Renewal) error {
	var m series
	ttls := slices.Clone(t.c.TTLs)
	if len(ttls) == 0 {
		ttls = append(ttls, t.c.firstTTL(r))
	}
	for i := 0; i < len(ttls); i++ {
		s, err := t.measure(ctx, t.c.with(ttls[i], r))
		if err != nil {
			return fmt.Errorf("with ttl %s: %w", ttls[i], err)
		}
		m = append(m, s)
		slices.SortFunc(m, byTTL)
		if err := m.checkTTL(t.c.Target); err != nil {
			return err
		}
		// Some locks ignore the renewal interval that they are given, and always renew after about a
		// third of the ttl. Suppose that Tune itself has added r, to try a tenth of the ttl, but the
		// holder's renewals were still at least a quarter of the ttl apart. Then try no further
		// ttls, because they would only repeat the measurements with the default interval.
		repeats := !slices.Contains(t.c.Renewals, r) && s.actualRenew() >= s.ttl/(defaultDivisor+1)
		next := m.guess(t.c, r, s)
		if next > 0 && len(t.c.TTLs) == 0 && len(m) <= maxGuesses && !repeats {
			ttls = append(ttls, next)
		}
	}
	return nil
}

// measure runs the trials of the lock with the ttl and the renewal interval in target, adds the
// resulting setting to t.measured, and returns it. If that setting has been measured before, the
// method returns the earlier measurement.
//
// The method returns an error if a holder failed and its waiter never got the lock. The lease should
// have expired after one ttl, so the lock seems to ignore its ttl.
func (t *tuner) measure(ctx context.Context, target Target) (*setting, error) {
	set := &setting{ttl: target.TTL, renew: target.RenewEvery}
	// Look for an earlier measurement of this setting. If there is none, the loop ends with previous
	// pointing to the setting that was measured last, or nil if this is the first.
	// rig.prepare below copies from it whether the lock renews its leases, to save testing that again.
	var previous *setting
	for _, previous = range t.measured {
		if previous.ttl == set.ttl && previous.renew == set.renew {
			return previous, nil
		}
	}
	if t.c.Uses != nil {
		set.uses = t.c.Uses(set.ttl, set.renew)
	}
	// need is the length of outage that a holder must survive in the trials. The advice will state a
	// shorter outage than was measured, because it deducts the greatest Use.Reserve and the safety
	// margin. So add both to Needs.Survive here.
	var need time.Duration
	if t.Needs.Survive > 0 {
		need = withMargin(t.Needs.Survive) + set.maxReserve()
	}
	t.ahead.searches = t.ahead.searches[min(1, len(t.ahead.searches)):]
	if len(t.ahead.searches) == 0 && len(t.c.TTLs) == 0 {
		t.ahead.final = set.ttl // the latest guess
	}
	prepare := func(r rig) error { return r.prepare(set, previous) }
	err := t.withRig(ctx, target, []int{skewHolder, skewWaiter}, prepare, func(r rig) (err error) {
		// The search takes searchRounds rounds. They also test a skew, which is a difference between the
		// clients' wall clocks. If a skew has cost a holder its lock or caused an overlap, run up to
		// skewRounds rounds in all, to narrow down how much skew is harmless.
		for round, n := 0, searchRounds; err == nil && round < n; round++ {
			err = t.playRound(set.ttl, "round", round, n, func() error { return r.searchRound(set, round, need) })
			if set.skew.failed > 0 {
				n = skewRounds
			}
		}
		return err
	})
	set.setFigures()
	set.partial = err != nil
	if err == nil && set.failovers.stuck > 0 {
		return nil, fmt.Errorf("there was no failover within %s: %s", duration(set.failovers.stuckAfter), ignoresTTL(target))
	}
	// Even after an error, keep the setting if its failover time has been measured, so that the
	// incomplete result can show it.
	if err == nil || set.failover >= 0 {
		t.measured = append(t.measured, set)
	}
	return set, err
}

// choose returns the best setting, or nil. If that meets the needs, it has had a final trial, whose result is returned too.
// A trial that refutes a setting corrects its figures, and the choice is made again.
func (t *tuner) choose(ctx context.Context) (best *setting, refutation string, err error) {
	for trial := 1; ; trial++ {
		if t.mayRenewMore && t.worthRenewingMore() {
			t.mayRenewMore, t.ahead.searches = false, t.c.forecast().searches
			if err := t.measureSeries(ctx, Renewal{Divisor: frequentDivisor}); err != nil {
				return nil, "", err
			}
		}
		best = t.measured.best(t.Needs)
		if best == nil || t.measured.broken() || !best.meets(t.Needs) {
			return best, "", nil
		}
		if trial > 1 && t.Needs.Survive > 0 {
			best.survivableOutage = t.Needs.Survive // the search can be lucky, so claim no more than is needed
		}
		refutation, err = t.confirm(ctx, best)
		if err != nil || refutation == "" || trial == maxFinalTrials || t.lastRound.overloaded() {
			return best, refutation, err
		}
		t.Notef("In a final trial of ttl %s, %s.", best.ttl, refutation)
		best.setFigures()
	}
}

// confirm runs the final trial of a setting, with new clients. The trial tests the two figures that
// the advice will state: the failover time, and the longest outage that a holder survives. confirm
// returns "" if both are confirmed, and otherwise describes the figure that was refuted.
func (t *tuner) confirm(ctx context.Context, set *setting) (refutation string, err error) {
	target := t.c.with(set.ttl, Renewal{Every: set.renew})
	// set.survivableOutage is the outage that the advice will state, and it must be true of every Use. But
	// the trial runs the lock directly, and the lock alone survives longer than a Use does. So
	// lengthen the outage by that difference, which is the greatest Use.Reserve.
	length := set.survivableOutage + set.maxReserve()
	var lengths []time.Duration
	if set.survivableOutage > 0 {
		lengths = slices.Repeat([]time.Duration{length}, searchWidth)
	}
	t.ahead.searches, t.ahead.finalRounds = nil, 0
	err = t.withRig(ctx, target, nil, func(rig) error { return nil }, func(r rig) (err error) {
		// After an overloaded round, no further one could confirm the setting.
		for round, n := 0, t.c.finalRounds(); round < n && refutation == "" && err == nil && !t.lastRound.overloaded(); round++ {
			t.lastRound = tally{}
			err = t.playRound(set.ttl, "final trial, round", round, n, func() error {
				return r.finalRound(set, round, lengths, &t.lastRound)
			})
			refutation = set.refutation(length)
		}
		return err
	})
	return refutation, err
}

// refutation describes the figure of s that the final trial has contradicted, or returns "" if
// there is none. The argument length is the duration of the outages in the final trial.
func (s *setting) refutation(length time.Duration) string {
	lost := s.outagesWhere(func(x *search) bool { return s.survivableOutage > 0 && x.failed == length })
	switch {
	case len(lost) > 0:
		return fmt.Sprintf("a holder did not survive an outage (%s) of %s", lost[0], duration(s.survivableOutage))
	case s.slowest() < 0 || s.slowest() > s.failover:
		return "a failover took over " + duration(s.failover)
	}
	return ""
}

// ignoresTTL returns the end of the error message for a lock that does not use its ttl.
func ignoresTTL(t Target) string {
	if t.Subject.Application != nil {
		return t.displayName() + " does not seem to use that ttl; " + ttlHint(t.Subject.Application)
	}
	return t.displayName() + " ignores the ttl that it is given, or rounds it; check that its adapter passes the ttl on"
}

// ttlHint says what to check if the lease of an application is not as long as Tune takes it to be.
func ttlHint(a *subjects.Application) string {
	if a.TakesTTL() {
		return "check the unit: {ttl} is in seconds, and {ttl-ms} in milliseconds"
	}
	return "check that --ttl is the length of its lease"
}

// broken reports whether, with any of the settings, two clients held a lock at once although no
// fault was injected.
func (m series) broken() bool {
	return slices.ContainsFunc(m, func(s *setting) bool { return s.undisturbed.overlaps > 0 })
}

// checkTTL returns an error if the failover times show that the lock does not use the ttl that it is
// given. Choosing a ttl for such a lock would be pointless.
func (m series) checkTTL(t Target) error {
	first, last := m[0], m[len(m)-1]
	short, long := first.slowest(), last.slowest()
	var evidence string
	switch {
	case m.broken() || short < 0 || long < 0:
		// There is nothing to judge: mutual exclusion has failed, or a failover time is unknown.
		return nil
	case first.renews && first.silent && short > 2*first.ttl:
		// An undisturbed holder kept its lock for longer than the ttl, so the lock seemed to renew
		// its lease. But a holder sent at most one request in two ttls, which is too few for
		// renewals, and a failover took more than two ttls. So the lease itself must be much longer
		// than the ttl.
		evidence = fmt.Sprintf("%s with ttl %s, and a holder needs no renewal in that ttl", duration(short), first.ttl)
	case long < last.ttl/2 && last.partition().skipped == nil:
		// The waiter got the lock after less than half the ttl, so the lease seems too short. That
		// is evidence only if partitions can be injected, because the holder is then cut off before
		// it crashes. Otherwise the server sees the holder's connections close, and may rightly free
		// the lock at once.
		evidence = fmt.Sprintf("only %s with ttl %s", duration(long), last.ttl)
	case last.ttl >= 3*first.ttl/2 && long-short < (last.ttl-first.ttl)*2/3:
		// A longer ttl should lengthen failover by the same amount, but failover grew by less than
		// two thirds of that. The remaining third is an allowance for noise. The two ttls must
		// differ by a factor of at least 1.5, or noise could hide the growth altogether.
		evidence = fmt.Sprintf("%s with ttl %s and %s with ttl %s", duration(short), first.ttl, duration(long), last.ttl)
	default:
		return nil
	}
	return fmt.Errorf("failover took %s: %s", evidence, ignoresTTL(t))
}

// predict estimates the value that a figure, such as the failover time, would have with the given
// ttl. It draws a straight line through two measured settings. These are normally the ones on either
// side of the ttl or, outside the measured range, the nearest two. If there is only one setting, it
// takes the figure to be proportional to the ttl. It returns -1 if the figure is unknown for one of
// the settings on which the estimate rests.
func (m series) predict(ttl time.Duration, figure func(*setting) time.Duration) time.Duration {
	i, _ := slices.BinarySearchFunc(m, &setting{ttl: ttl}, byTTL)
	i = min(max(i, 1), len(m)-1)
	// The line goes through (x0, y0) and (x1, y1), where x is the ttl and y is the figure.
	x0, y0 := 0.0, 0.0
	x1, y1 := float64(m[i].ttl), float64(figure(m[i]))
	if i > 0 {
		x0, y0 = float64(m[i-1].ttl), float64(figure(m[i-1]))
	}
	if i == len(m)-1 && float64(ttl) > x1 && i > 0 && x1 < 2*x0 {
		// The ttl is greater than all measured ttls. The last two of those are so close together
		// that the slope between them would be mostly noise. Draw the line from the first setting
		// instead.
		x0, y0 = float64(m[0].ttl), float64(figure(m[0]))
	}
	if y0 < 0 || y1 < 0 {
		return -1
	}
	return time.Duration(max(0, y0+(y1-y0)*(float64(ttl)-x0)/(x1-x0)))
}

// fastEnough reports whether the failover time of s is known, and within n.MaxFailover if that is
// set.
func (s *setting) fastEnough(n result.Needs) bool {
	return s.failover >= 0 && (n.MaxFailover == 0 || s.failover <= n.MaxFailover)
}

// meets reports whether s meets both of the needs.
func (s *setting) meets(n result.Needs) bool {
	return s.fastEnough(n) && (n.Survive == 0 || s.survivableOutage >= n.Survive)
}

// worthRenewingMore reports whether Tune should try more frequent renewals. They let a holder
// survive a longer outage, so they can help only if the user has set Needs.Survive and no setting
// meets the needs yet.
func (t *tuner) worthRenewingMore() bool {
	best := t.measured.best(t.Needs)
	// Do not try if no outage was measured (best.survivableOutage is negative), because there is then no
	// figure to improve. Nor try if the lock had an overlap without any fault, which no setting
	// cures.
	return best != nil && !best.meets(t.Needs) && t.Needs.Survive > 0 && best.survivableOutage >= 0 && !t.measured.broken()
}

// nextRoundTTL returns the next greater ttl that is a round number. Such ttls go up in tenths of a
// second until one second, and in whole seconds from there.
func nextRoundTTL(ttl time.Duration) time.Duration {
	if ttl < time.Second {
		return ttl + time.Second/10
	}
	return ttl + time.Second
}

// guess returns the ttl to measure next with the renewal interval r, or 0 if the search is over.
// The argument latest is the setting of m that was measured last.
func (m series) guess(c TuneConfig, r Renewal, latest *setting) (ttl time.Duration) {
	n := c.Needs
	first, last := m[0], m[len(m)-1]
	failover := func(s *setting) time.Duration { return s.failover }
	survives := func(s *setting) time.Duration { return s.survivableOutage }
	switch {
	case latest.failover < 0, m.broken():
		return 0
	case n.MaxFailover > 0:
		// Take the longest ttl that is predicted to fail over fast enough, because it survives
		// the longest outage.
		for next := c.shortestTTL(); next <= maxTunedTTL && m.predict(next, failover) <= n.MaxFailover; {
			ttl = next
			next = nextRoundTTL(next)
		}
	case len(m) > 1 && latest.meets(n):
		return 0
	case last.survivableOutage > 0:
		// Only Needs.Survive is set. Take the shortest ttl that is predicted to meet it.
		for ttl = first.ttl; ttl < maxTunedTTL && m.predict(ttl, survives) < n.Survive; {
			ttl = nextRoundTTL(ttl)
		}
	case last.survivableOutage == 0 && len(m) == 1:
		// Outages were tried, but the advice could not promise that a holder survives any. Perhaps
		// the lock needs a fixed time to recover from an outage, for example to reconnect, and its
		// lease expires in that time. So try a much longer ttl.
		ttl = min(3*max(first.ttl, n.Survive).Round(time.Second), maxTunedTTL)
	}
	isNew := ttl > 0 && !slices.ContainsFunc(m, func(s *setting) bool { return s.ttl == ttl })
	switch {
	case isNew && c.with(ttl, r).Validate() == nil:
		return ttl
	case len(m) == 1:
		// Measure a second ttl in any case, because checkTTL needs two to see whether failover
		// follows the ttl.
		return 2 * first.ttl
	}
	return 0
}

// best returns the setting that meets the needs best or, if none meets them, the setting that comes
// nearest. It returns nil if no setting has a known failover time.
func (m series) best(n result.Needs) (best *setting) {
	// rank returns keys for slices.Compare, by which a better setting sorts first.
	rank := func(s *setting) []time.Duration {
		switch {
		case !s.fastEnough(n):
			// Settings that fail over too slowly come last, with the fastest of them first.
			return []time.Duration{2, s.failover}
		case n.MaxFailover == 0 && n.Survive > 0 && s.meets(n):
			// The only need is to survive an outage, and s does. The shortest such ttl is best,
			// because it fails over soonest.
			return []time.Duration{0, s.ttl, time.Duration(s.requests)}
		}
		// Otherwise prefer the longest survived outage, then the longest ttl, then the lowest rate
		// of requests to the server.
		return []time.Duration{1, -s.survivableOutage, -s.ttl, time.Duration(s.requests)}
	}
	for _, s := range m {
		if s.failover >= 0 && (best == nil || slices.Compare(rank(s), rank(best)) < 0) {
			best = s
		}
	}
	return best
}
