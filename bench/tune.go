package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/subjects"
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
	// Network has the latency, jitter and loss of all clients.
	Network Faults
}

const (
	// DefaultMaxFailover is a need that can be checked within two minutes.
	DefaultMaxFailover = 10 * time.Second
	// Without TTLs, the ttl is chosen from this range. A shorter one would measure the host's timers, and the
	// longest takes about an hour.
	minTunedTTL, maxTunedTTL = 300 * time.Millisecond, 10 * time.Minute
	// maxGuesses is how many predicted settings are measured before Tune gives up.
	maxGuesses = 4
)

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

// defaultDivisor is also the least: a lease must allow for two more attempts to renew it.
const defaultDivisor = 3

// frequentDivisor gives most of what frequent renewals can: a holder survives up to ttl minus their interval.
const frequentDivisor = 10

// minRoundTrips is how many round trips the first ttl allows for.
const minRoundTrips = 20

// firstTTL returns the first ttl to measure with r.
func (c TuneConfig) firstTTL(r Renewal) time.Duration {
	least := max(DefaultTTL, defaultDivisor*r.Every, minRoundTrips*(2*c.Network.Latency+c.Network.Jitter))
	return (least + time.Second - 1).Truncate(time.Second)
}

func (c TuneConfig) with(ttl time.Duration, r Renewal) Target {
	t := c.Target
	if t.TTL, t.RenewEvery = ttl, r.Every; r.Every == 0 {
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
	case c.Network.Partition != 0 || c.Network.ClockSkew != 0:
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
	return cmp.Or(distinct("ttl", c.TTLs), distinct("renewal", c.Renewals), c.Network.validate())
}

// Tune finds the lease setting that meets the needs, or comes nearest. The advised setting is always one that
// was measured. If the lock ignores its ttl, that is an error.
func Tune(ctx context.Context, c TuneConfig) (*result.Result, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	mayRenewMore := len(c.Renewals) == 0
	c = c.withDefaults()
	b := newBenchmark(result.Tune, c.Target)
	b.Needs = c.Needs
	var measured []series // for each of c.Renewals
	var err error
	for i := 0; i < len(c.Renewals) && err == nil; i++ {
		var m series
		m, err = b.measureSeries(ctx, c, c.Renewals[i])
		if measured = append(measured, m); err == nil && mayRenewMore && i == 0 && m.worthRenewingMore(c.Needs) {
			c.Renewals = append(c.Renewals, Renewal{Divisor: frequentDivisor})
		}
	}
	all := []*setting(slices.Concat(measured...))
	for i, m := range measured {
		if err == nil && len(c.TTLs) == 0 && slices.Contains(m, choose(all, c.Needs)) {
			all = append(all, m.neighbors(c, c.Renewals[i])...)
		}
	}
	slices.SortStableFunc(all, func(a, b *setting) int { return cmp.Or(cmp.Compare(a.ttl, b.ttl), cmp.Compare(b.renew, a.renew)) })
	all = slices.CompactFunc(all, func(a, b *setting) bool { return a.ttl == b.ttl && a.renew == b.renew })
	answer := b.advise(c, all, err == nil)
	return b.finish(ctx, err, func() string { return answer })
}

// series is the measured settings with one Renewal, in ascending order of ttl.
type series []*setting

func (b *benchmark) measureSeries(ctx context.Context, c TuneConfig, r Renewal) (measured series, err error) {
	var latest *setting
	measure := func(ttl time.Duration) error {
		var known *setting
		if len(measured) > 0 {
			known = measured[0]
		}
		s, err := b.measureSetting(ctx, c.with(ttl, r), c.Network, known, c.Needs.Survive)
		switch {
		case err != nil && s.failover >= 0:
			measured = append(measured, s)
			fallthrough
		case err != nil:
			return fmt.Errorf("with ttl %s: %w", ttl, err)
		case s.failovers.stuck > 0:
			return fmt.Errorf("with ttl %s, there was no failover within %s: %s", ttl, humanize.Duration(s.failovers.limit), ignoresTTL(c.Target))
		}
		latest, measured = s, append(measured, s)
		slices.SortFunc(measured, func(a, b *setting) int { return cmp.Compare(a.ttl, b.ttl) })
		return measured.checkTTL(c.Target)
	}
	for _, ttl := range c.TTLs {
		if err := measure(ttl); err != nil {
			return measured, err
		}
	}
	for ttl := c.firstTTL(r); len(c.TTLs) == 0 && ttl > 0 && len(measured) <= maxGuesses; ttl = measured.guess(c, r, latest) {
		if err := measure(ttl); err != nil {
			return measured, err
		}
		if first := measured[0]; r.Divisor == frequentDivisor && first.actualRenew() >= first.ttl/(defaultDivisor+1) && len(c.Renewals) > 1 {
			break // it renews about as rarely as before, so it has an interval of its own
		}
	}
	return measured, nil
}

func ignoresTTL(t Target) string {
	return t.name() + " ignores the ttl that it is given, or rounds it; check that its adapter passes the ttl on"
}

// checkTTL returns an error if the failover does not follow the ttl. It grows by at least as much if the lock
// uses the ttl; two thirds of that leave room for noise.
func (m series) checkTTL(t Target) error {
	first, last := m[0], m[len(m)-1]
	if slices.ContainsFunc(m, func(s *setting) bool { return s.undisturbed.overlaps > 0 }) {
		return nil // that is the answer
	}
	if first.renews && first.silent && first.failover > 2*first.ttl {
		return fmt.Errorf("failover took %s with ttl %s, and a holder needs no renewal in that ttl: %s", humanize.Duration(first.failover), first.ttl, ignoresTTL(t))
	}
	// Without a partition, a crash may end a lease early by closing its connection.
	if last.failover >= 0 && last.failover < last.ttl/2 && (last.partition.skipped == nil || errors.Is(last.partition.skipped, errNotRenewed)) {
		return fmt.Errorf("failover took only %s with ttl %s: %s", humanize.Duration(last.failover), last.ttl, ignoresTTL(t))
	}
	if first.failover < 0 || last.failover < 0 || last.ttl < 3*first.ttl/2 || last.failover-first.failover >= (last.ttl-first.ttl)*2/3 {
		return nil
	}
	return fmt.Errorf("failover took %s with ttl %s and %s with ttl %s: %s",
		humanize.Duration(first.failover), first.ttl, humanize.Duration(last.failover), last.ttl, ignoresTTL(t))
}

// predict returns a figure at a ttl, on the line through the measured settings on either side of it, or the
// nearest two. With only one, the figure is taken to be proportional to the ttl.
func (m series) predict(ttl time.Duration, figure func(*setting) time.Duration) time.Duration {
	i, _ := slices.BinarySearchFunc(m, ttl, func(s *setting, ttl time.Duration) int { return cmp.Compare(s.ttl, ttl) })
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

func failoverOf(s *setting) time.Duration { return s.failover }

func (s *setting) fastEnough(n result.Needs) bool {
	return s.failover >= 0 && (n.MaxFailover == 0 || s.failover <= n.MaxFailover)
}

func (s *setting) meets(n result.Needs) bool {
	return s.fastEnough(n) && (n.Survive == 0 || s.survives() >= n.Survive)
}

// worthRenewingMore reports whether no setting meets the needs, but one with more frequent renewals might.
func (m series) worthRenewingMore(n result.Needs) bool {
	return n.Survive > 0 && m[0].survives() >= 0 && m[0].undisturbed.overlaps == 0 && !slices.ContainsFunc(m, func(s *setting) bool { return s.meets(n) })
}

// guess returns the ttl to measure after latest, or 0 if there is no need. It is a whole number of seconds, or
// of tenths below one.
func (m series) guess(c TuneConfig, r Renewal, latest *setting) (ttl time.Duration) {
	n, first, last := c.Needs, m[0], m[len(m)-1]
	if len(m) > 1 && latest.meets(n) || latest.failover < 0 || latest.undisturbed.overlaps > 0 {
		return 0
	}
	switch {
	case n.MaxFailover > 0: // the longest ttl that is fast enough survives most
		for next := minTunedTTL; next <= maxTunedTTL && m.predict(next, failoverOf) <= n.MaxFailover; {
			if ttl = next; next < time.Second {
				next += time.Second / 10
			} else {
				next += time.Second
			}
		}
	case first.survives() < 0:
	case last.survives() == 0: // no line to follow yet
		ttl = min(max(2*last.ttl, 2*n.Survive).Round(time.Second), maxTunedTTL)
	default:
		for ttl = first.ttl; ttl < maxTunedTTL && m.predict(ttl, (*setting).survives) < n.Survive; {
			ttl += time.Second
		}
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

// neighbors predicts the round settings within a factor of three of the longest that was measured.
func (m series) neighbors(c TuneConfig, r Renewal) (predicted []*setting) {
	last := m[len(m)-1]
	for _, seconds := range []time.Duration{5, 10, 15, 30, 60, 120, 300, 600} {
		ttl := seconds * time.Second
		if len(m) < 2 || ttl < last.ttl/3 || ttl > 3*last.ttl || slices.ContainsFunc(m, func(s *setting) bool { return s.ttl == ttl }) {
			continue
		}
		s := &setting{ttl: ttl, renew: c.with(ttl, r).RenewEvery, predicted: true, failover: m.predict(ttl, failoverOf)}
		s.partition.skipped, s.pause.skipped, s.skew.skipped = last.partition.skipped, last.pause.skipped, errors.ErrUnsupported
		s.partition.passed = m.predict(ttl, func(s *setting) time.Duration { return s.partition.passed })
		s.pause.passed = m.predict(ttl, func(s *setting) time.Duration { return s.pause.passed })
		if first := m[0]; first.requests > 0 && last.requests > 0 {
			// The rate is taken to be a power of the ttl: -1 if all intervals follow it, and 0 if none does.
			power := math.Log(last.requests/first.requests) / math.Log(float64(last.ttl)/float64(first.ttl))
			s.requests = last.requests * math.Pow(float64(ttl)/float64(last.ttl), power)
		}
		predicted = append(predicted, s)
	}
	return predicted
}

// choose returns the measured setting that meets the needs best, or else the nearest, or nil.
func choose(all []*setting, n result.Needs) (best *setting) {
	// Settings are ordered by these keys, the first one first.
	keys := func(s *setting) []time.Duration {
		switch {
		case s.meets(n) && n.MaxFailover > 0:
			return []time.Duration{0, -s.survives(), -s.ttl, time.Duration(s.requests)}
		case s.meets(n):
			return []time.Duration{0, s.ttl, time.Duration(s.requests)}
		case s.fastEnough(n):
			return []time.Duration{1, -s.survives(), -s.ttl}
		}
		return []time.Duration{2, s.failover}
	}
	for _, s := range all {
		if !s.predicted && !s.partial && s.failover >= 0 && (best == nil || slices.Compare(keys(s), keys(best)) < 0) {
			best = s
		}
	}
	return best
}

// advise adds a cell for each setting, and returns the answer. Only a complete search gives advice.
func (b *benchmark) advise(c TuneConfig, all []*setting, complete bool) string {
	n, best := c.Needs, choose(all, c.Needs)
	broken := slices.ContainsFunc(all, func(s *setting) bool { return s.undisturbed.overlaps > 0 })
	var remark, answer string
	switch {
	case len(all) == 0:
	case broken:
		answer = "That happened without any fault, so no setting is safe."
	case !complete:
		answer = "With " + all[len(all)-1].describe(c.Subject)
	case best == nil:
		answer, b.Failed = "No setting works: every holder lost its lock before it was made to fail.", true
	case n == (result.Needs{}):
		answer = "With " + all[len(all)-1].describe(c.Subject)
	case best.meets(n):
		remark, answer = result.Advised, "Use "+best.describe(c.Subject)
	case n.Survive > 0 && best.renews && best.survives() < 0:
		answer, b.Incomplete = "Outages cannot be injected here, so no setting is known to survive them. With "+best.describe(c.Subject), true
	default:
		remark, b.Failed = result.Nearest, true
		answer = fmt.Sprintf("No setting that was tried %s. The nearest is %s", describeNeeds(n), best.describe(c.Subject))
	}
	for _, s := range all {
		cell := s.cell(c)
		if s == best {
			cell.Remark = remark
		} else if s.partial {
			cell.Remark = partialRemark
		}
		b.Cells = append(b.Cells, cell)
		if !s.predicted {
			b.noteLimits(s)
		}
	}
	return answer
}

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

// describe returns the setting and what it gives, as the end of a sentence.
func (s *setting) describe(subject subjects.Subject) string {
	if subject.DescribeSettings == nil {
		return s.figures()
	}
	return s.figures() + " That is " + subject.DescribeSettings(subjects.Settings{TTL: s.ttl, RenewEvery: s.renew}) + "."
}

func (s *setting) figures() string {
	text := "ttl " + s.ttl.String()
	if s.renews {
		text += ", renew every " + humanize.Duration(s.actualRenew())
	}
	if text += ": slowest failover " + humanize.Duration(s.failover); s.failover < 0 {
		return "ttl " + s.ttl.String() + ", no holder lasted until it was made to fail."
	}
	outages := "outages"
	if s.pause.skipped != nil {
		outages = "partitions"
	} else if s.partition.skipped != nil {
		outages = "pauses"
	}
	switch survives := s.survives(); {
	case !s.renews:
		text += "; the lock is not renewed, so work must end within the ttl"
	case survives == 0:
		text += "; even the shortest " + outages + " tried cost the lock"
	case survives > 0:
		text += "; survives " + outages + " up to " + humanize.Duration(survives)
	}
	if s.skew.failed > 0 {
		text += "; clocks must differ by less than " + humanize.Duration(cmp.Or(s.skew.passed, s.skew.failed))
	}
	if s.partition.overlaps+s.pause.overlaps > 0 {
		text += ". A longer outage can lead to two holders"
	}
	return text + "."
}

// actualRenew returns the renewal interval: the one asked for, unless the holder clearly has another.
func (s *setting) actualRenew() time.Duration {
	if s.renewedEvery > 0 && (s.renewedEvery-s.renew).Abs() > s.renew/4 {
		return s.renewedEvery
	}
	return s.renew
}

func (s *setting) cell(c TuneConfig) result.Cell {
	source := result.Measured
	if s.predicted || scenario.Simulated(c.Backend) {
		source = result.Predicted
	}
	labels := slices.Concat(leaseLabels(c.with(s.ttl, Renewal{Every: s.renew})), conditions{c.Network}.labels(c.Network))
	cell := result.Cell{Name: cellName(labels), Labels: append(labels, result.Label{Key: result.SourceLabel, Value: source}), Overlaps: s.undisturbed.overlaps}
	cell.Overloaded = s.undisturbed.overloaded()
	add := func(name string, d time.Duration, better result.Direction, overlaps int) {
		if d >= 0 {
			cell.Metrics = append(cell.Metrics, result.Metric{Name: name, Unit: "ns", Value: float64(d), Better: better, Overlaps: overlaps})
		}
	}
	add(result.SlowestName, s.failover, result.LowerIsBetter, s.failovers.overlaps)
	add(result.PartitionName, s.partition.result(), result.HigherIsBetter, s.partition.overlaps)
	add(result.PauseName, s.pause.result(), result.HigherIsBetter, s.pause.overlaps)
	if s.skew.failed > 0 {
		add(result.SkewBreaksName, s.skew.failed, result.HigherIsBetter, 0)
	} else {
		add(result.SkewToleratedName, s.skew.result(), result.HigherIsBetter, 0)
	}
	if s.requests > 0 {
		unit := math.Pow(10, math.Floor(math.Log10(s.requests))-1) // a few periods give two digits at best
		cell.Metrics = append(cell.Metrics, result.Metric{Name: result.RequestRateName, Unit: "1/h", Value: math.Round(s.requests/unit) * unit, Better: result.LowerIsBetter})
	}
	cell.AddDistribution(result.NewDistribution(result.FailoverName, s.failovers.samples))
	return cell
}

// noteLimits says what could not be measured of a setting.
func (b *benchmark) noteLimits(s *setting) {
	for _, x := range []*search{&s.partition, &s.pause, &s.skew} {
		if x.skipped != nil && !errors.Is(x.skipped, errNotRenewed) {
			b.Notef("Not measured: %v.", x.skipped)
		}
	}
	for _, t := range []*tally{&s.partition.tally, &s.pause.tally, &s.skew.tally, &s.failovers, &s.undisturbed} {
		if t.unchecked != "" {
			b.Incomplete = true
			b.Notef("Mutual exclusion could not be checked: %s.", t.unchecked)
		}
	}
	if s.renews && s.actualRenew() != s.renew {
		b.Notef("With ttl %s the holder sent requests every %s, not every %s as it was asked to.", s.ttl, humanize.Duration(s.renewedEvery), humanize.Duration(s.renew))
	}
}
