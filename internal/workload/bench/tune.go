package bench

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
	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// TuneConfig configures Tune. Only Target is required; its TTL and RenewEvery are not used.
type TuneConfig struct {
	Target
	// Needs are what the advised setting must meet. Without needs and TTLs, MaxFailover is DefaultMaxFailover.
	Needs result.Needs
	// TTLs lists the settings to measure and choose from. By default Tune measures DefaultTTL, predicts which
	// ttl meets the needs, and measures that.
	TTLs []time.Duration
	// Renewals lists the renewal intervals to combine with each ttl. The default is a third of it and, if
	// no setting then meets the needs, a tenth.
	Renewals []Renewal
	// Uses, if set, returns the ways to run the lock with a setting. The advice holds for all of them.
	Uses func(ttl, renewEvery time.Duration) []Use
	// Network has the latency, jitter and loss of all clients.
	Network fault.Plan
}

// Use is a way to run a lock, such as in an election.
type Use struct {
	// Name is a noun phrase, and Settings the configuration to paste.
	Name, Settings string
	// Reserve is how much sooner than the measured lock it gives up during an outage, because it renews less often
	// or stops before its lease ends. Tune lengthens the outages that it tries by as much.
	Reserve time.Duration
}

const (
	// marginPercent is how much more the measurements must give than the advice states. It covers what a few
	// trials miss, such as the phase of a retry or a slower takeover.
	marginPercent = 10
	// DefaultMaxFailover is a need that can be checked within two minutes.
	DefaultMaxFailover = 10 * time.Second
	// Without TTLs, the ttl is chosen from this range. A shorter one would measure the host's timers, and the
	// longest takes about an hour.
	minTunedTTL, maxTunedTTL = 300 * time.Millisecond, 10 * time.Minute
	// maxGuesses is how many predicted settings are measured before Tune gives up.
	maxGuesses = 4
	// finalOutages is how often the final trial injects each kind of outage, if surviving it is a need. With random
	// retry delays, survival is a matter of chance. A lock that fails one outage in five passes 3% of such trials.
	finalOutages = 16
)

func withMargin(d time.Duration) time.Duration { return d + d/100*marginPercent }

func withoutMargin(d time.Duration) time.Duration { return d / (100 + marginPercent) * 100 }

// Renewal is a renewal interval: Every or, if that is 0, the ttl over Divisor.
type Renewal struct {
	Every   time.Duration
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
	// defaultDivisor is also the least: a lease must allow for two more attempts to renew it.
	defaultDivisor = 3
	// frequentDivisor is tried next. A holder survives at most the ttl minus the interval, so more gains little.
	frequentDivisor = 10
	// minRoundTrips is how many round trips the first ttl allows for.
	minRoundTrips = 20
)

// firstTTL returns the first ttl to measure with r.
func (c TuneConfig) firstTTL(r Renewal) time.Duration {
	least := max(DefaultTTL, defaultDivisor*r.Every, minRoundTrips*(2*size(c.Network, fault.Latency)+size(c.Network, fault.Jitter)))
	return (least + time.Second - 1).Truncate(time.Second)
}

func (c TuneConfig) with(ttl time.Duration, r Renewal) Target {
	t := c.Target
	t.TTL, t.RenewEvery = ttl, r.Every
	if r.Every == 0 {
		t.RenewEvery = ttl / time.Duration(r.Divisor)
	}
	return t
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
	return cmp.Or(distinct("ttl", c.TTLs), distinct("renewal", c.Renewals), conditions{c.Network}.validate())
}

// Tune finds the lease setting that meets the needs, or comes nearest. It advises a setting only after a final
// trial of the figures that it states. If the lock ignores its ttl, that is an error.
func Tune(ctx context.Context, c TuneConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	t := &tuner{benchmark: newBenchmark(result.Tune, c.Target), c: c.withDefaults()}
	t.Needs = t.c.Needs
	var err error
	for i := 0; i < len(t.c.Renewals) && err == nil; i++ {
		err = t.measureSeries(ctx, t.c.Renewals[i])
	}
	if err == nil && len(c.Renewals) == 0 && t.worthRenewingMore() {
		err = t.measureSeries(ctx, Renewal{Divisor: frequentDivisor})
	}
	var answer string
	if err == nil {
		answer, err = t.advise(ctx)
	}
	slices.SortStableFunc(t.measured, byTTL)
	for _, s := range t.measured {
		t.addSetting(s)
	}
	return t.finish(ctx, err, answer)
}

// tuner is the state of Tune.
type tuner struct {
	*benchmark
	c        TuneConfig
	measured series
	// marked is the setting that the answer names, and remark its Cell.Remark.
	marked *setting
	remark string
	// lastRound has the stalls of the host in the latest round of the final trial.
	lastRound tally
}

// series is a list of measured settings. Except in a tuner, they have one Renewal and ascend by ttl.
type series []*setting

func byTTL(a, b *setting) int { return cmp.Compare(a.ttl, b.ttl) }

// measureSeries measures the given ttls with r, or else those that it predicts to meet the needs.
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
		// A lock with a renewal interval of its own would only repeat the earlier series.
		repeats := !slices.Contains(t.c.Renewals, r) && s.actualRenew() >= s.ttl/(defaultDivisor+1)
		next := m.guess(t.c, r, s)
		if next > 0 && len(t.c.TTLs) == 0 && len(m) <= maxGuesses && !repeats {
			ttls = append(ttls, next)
		}
	}
	return nil
}

// measure measures a setting and adds it to t.measured, unless it is there already.
func (t *tuner) measure(ctx context.Context, target Target) (*setting, error) {
	set := &setting{ttl: target.TTL, renew: target.RenewEvery}
	var known *setting
	for _, known = range t.measured {
		if known.ttl == set.ttl && known.renew == set.renew {
			return known, nil
		}
	}
	if t.c.Uses != nil {
		set.uses = t.c.Uses(set.ttl, set.renew)
	}
	var need time.Duration
	if t.Needs.Survive > 0 {
		need = withMargin(t.Needs.Survive) + set.reserve()
	}
	err := t.run(ctx, target, settingClients, []int{skewHolder, skewWaiter}, func(s *session) error {
		if err := s.prepare(set, known); err != nil {
			return err
		}
		end, err := s.disturb(t.c.Network)
		if err != nil {
			return err
		}
		defer end()
		for round := 0; err == nil && (round < searchRounds || set.skew.failed > 0 && round < skewRounds); round++ {
			target.progress("ttl %s, round %d", s.TTL, round+1)
			err = s.runRound(set, s.searchTrials(set, round, need))
		}
		return err
	})
	set.setFigures()
	set.partial = err != nil
	if err == nil && set.failovers.stuck > 0 {
		return nil, fmt.Errorf("there was no failover within %s: %s", duration(set.failovers.limit), ignoresTTL(target))
	}
	if err == nil || set.failover >= 0 {
		t.measured = append(t.measured, set)
	}
	return set, err
}

// confirm tries the figures of a setting with new clients. It returns what refuted them, or "".
func (t *tuner) confirm(ctx context.Context, set *setting) (refutation string, err error) {
	target, length := t.c.with(set.ttl, Renewal{Every: set.renew}), set.survives+set.reserve()
	rounds := 1
	if t.Needs.Survive > 0 {
		rounds = finalOutages / searchWidth
	}
	err = t.run(ctx, target, settingClients, nil, func(s *session) error {
		end, err := s.disturb(t.c.Network)
		if err != nil {
			return err
		}
		defer end()
		for round := 0; round < rounds && refutation == "" && err == nil; round++ {
			target.progress("ttl %s, final trial, round %d of %d", s.TTL, round+1, rounds)
			var trials []trial
			if round == 0 {
				trials = append(trials, s.failoverTrial(set, searchRounds))
			}
			if set.survives > 0 {
				lengths := slices.Repeat([]time.Duration{length}, searchWidth)
				trials = append(trials, s.outageTrials(set, func(*search) []time.Duration { return lengths })...)
			}
			t.lastRound = tally{}
			endRound := s.timing(&t.lastRound)
			err = s.runRound(set, trials)
			endRound()
			refutation = set.refutation(length)
		}
		return err
	})
	return refutation, err
}

// refutation says which figure of s has failed, after outages of the given length. It returns "" if none has.
func (s *setting) refutation(length time.Duration) string {
	lost := s.outagesWhere(func(x *search) bool { return s.survives > 0 && x.failed == length })
	switch {
	case len(lost) > 0:
		return fmt.Sprintf("a holder did not survive an outage (%s) of %s", lost[0], duration(s.survives))
	case s.slowest() < 0 || s.slowest() > s.failover:
		return "a failover took over " + duration(s.failover)
	}
	return ""
}

func ignoresTTL(t Target) string {
	return t.name() + " ignores the ttl that it is given, or rounds it; check that its adapter passes the ttl on"
}

// broken reports whether two clients held a lock at once without any fault.
func (m series) broken() bool {
	return slices.ContainsFunc(m, func(s *setting) bool { return s.undisturbed.overlaps > 0 })
}

// checkTTL returns an error if the failover does not follow the ttl.
func (m series) checkTTL(t Target) error {
	first, last := m[0], m[len(m)-1]
	short, long := first.slowest(), last.slowest()
	var evidence string
	switch {
	case m.broken() || short < 0 || long < 0:
		return nil
	case first.renews && first.silent && short > 2*first.ttl:
		evidence = fmt.Sprintf("%s with ttl %s, and a holder needs no renewal in that ttl", duration(short), first.ttl)
	case long < last.ttl/2 && last.partition().skipped == nil: // or else the crash may have closed a connection
		evidence = fmt.Sprintf("only %s with ttl %s", duration(long), last.ttl)
	case last.ttl >= 3*first.ttl/2 && long-short < (last.ttl-first.ttl)*2/3: // the last third allows for noise
		evidence = fmt.Sprintf("%s with ttl %s and %s with ttl %s", duration(short), first.ttl, duration(long), last.ttl)
	default:
		return nil
	}
	return fmt.Errorf("failover took %s: %s", evidence, ignoresTTL(t))
}

// predict returns a figure at a ttl, on the line through the measured settings on either side of it, or the
// nearest two. With only one, the figure is taken to be proportional to the ttl.
func (m series) predict(ttl time.Duration, figure func(*setting) time.Duration) time.Duration {
	i, _ := slices.BinarySearchFunc(m, &setting{ttl: ttl}, byTTL)
	i = min(max(i, 1), len(m)-1)
	x0, y0, x1, y1 := 0.0, 0.0, float64(m[i].ttl), float64(figure(m[i]))
	if i > 0 {
		x0, y0 = float64(m[i-1].ttl), float64(figure(m[i-1]))
	}
	if i == len(m)-1 && float64(ttl) > x1 && i > 0 && x1 < 2*x0 {
		x0, y0 = float64(m[0].ttl), float64(figure(m[0])) // two close settings would give mostly noise
	}
	if y0 < 0 || y1 < 0 {
		return -1
	}
	return time.Duration(max(0, y0+(y1-y0)*(float64(ttl)-x0)/(x1-x0)))
}

func (s *setting) fastEnough(n result.Needs) bool {
	return s.failover >= 0 && (n.MaxFailover == 0 || s.failover <= n.MaxFailover)
}

func (s *setting) meets(n result.Needs) bool {
	return s.fastEnough(n) && (n.Survive == 0 || s.survives >= n.Survive)
}

// worthRenewingMore reports whether no setting meets the needs, but one with more frequent renewals might.
func (t *tuner) worthRenewingMore() bool {
	best := t.measured.best(t.Needs)
	return best != nil && !best.meets(t.Needs) && t.Needs.Survive > 0 && best.survives >= 0 && !t.measured.broken()
}

// nextRoundTTL returns the next longer whole number of seconds or, below one, of tenths.
func nextRoundTTL(ttl time.Duration) time.Duration {
	if ttl < time.Second {
		return ttl + time.Second/10
	}
	return ttl + time.Second
}

// guess returns the ttl to measure after latest, or 0 if the search is over.
func (m series) guess(c TuneConfig, r Renewal, latest *setting) (ttl time.Duration) {
	n, first, last := c.Needs, m[0], m[len(m)-1]
	failover := func(s *setting) time.Duration { return s.failover }
	survives := func(s *setting) time.Duration { return s.survives }
	switch {
	case latest.failover < 0, m.broken():
		return 0
	case n.MaxFailover > 0: // the longest ttl that is fast enough survives the longest outage
		for next := minTunedTTL; next <= maxTunedTTL && m.predict(next, failover) <= n.MaxFailover; {
			ttl, next = next, nextRoundTTL(next)
		}
	case len(m) > 1 && latest.meets(n):
		return 0
	case last.survives > 0:
		for ttl = first.ttl; ttl < maxTunedTTL && m.predict(ttl, survives) < n.Survive; {
			ttl = nextRoundTTL(ttl)
		}
	case last.survives == 0 && len(m) == 1: // the lock may need a fixed time to recover, longer than the first ttl
		ttl = min(3*max(first.ttl, n.Survive).Round(time.Second), maxTunedTTL)
	}
	isNew := ttl > 0 && !slices.ContainsFunc(m, func(s *setting) bool { return s.ttl == ttl })
	switch {
	case isNew && c.with(ttl, r).Validate() == nil:
		return ttl
	case len(m) == 1:
		return 2 * first.ttl // to see whether the lock uses the ttl
	}
	return 0
}

// best returns the setting that meets the needs best, or else the nearest, or nil.
func (m series) best(n result.Needs) (best *setting) {
	// rank returns keys that are compared in order. Less is better.
	rank := func(s *setting) []time.Duration {
		switch {
		case !s.fastEnough(n):
			return []time.Duration{2, s.failover}
		case n.MaxFailover == 0 && n.Survive > 0 && s.meets(n):
			return []time.Duration{0, s.ttl, time.Duration(s.requests)}
		}
		return []time.Duration{1, -s.survives, -s.ttl, time.Duration(s.requests)}
	}
	for _, s := range m {
		if s.failover >= 0 && (best == nil || slices.Compare(rank(s), rank(best)) < 0) {
			best = s
		}
	}
	return best
}
