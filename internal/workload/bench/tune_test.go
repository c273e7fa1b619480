package bench_test

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/internal/workload/bench/result"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

const s = time.Second

// marked returns the cell with a remark.
func marked(t *testing.T, r *result.Result, remark string) result.Cell {
	t.Helper()
	i := slices.IndexFunc(r.Cells, func(c result.Cell) bool { return c.Remark == remark })
	if i < 0 || len(r.Cells[i].Distributions) == 0 {
		t.Fatalf("no setting with samples is %s: %s", remark, r.Answer)
	}
	return r.Cells[i]
}

func value(c result.Cell, name string) time.Duration { return time.Duration(c.Value(name)) }

func TestTuneAdvice(t *testing.T) {
	t.Parallel()
	cases := []struct {
		needs  result.Needs
		ttls   []time.Duration
		answer string
	}{
		{result.Needs{}, nil, "Use ttl 8s, renew every 2.67s:"}, // 9 s with its drift and margin is 3 ms too long
		{result.Needs{MaxFailover: 100 * ms}, nil, "No setting that was tried fails over within 100ms. The nearest is ttl 2s,"},
		{result.Needs{MaxFailover: 15 * s, Survive: 5 * s}, nil, "Use ttl 13s, renew every 4.33s:"},
		{result.Needs{Survive: 20 * s}, nil, "Use ttl 3"},
		{result.Needs{Survive: 4 * s}, []time.Duration{30 * s, 5 * s, 10 * s}, "Use ttl 10s,"},
		{result.Needs{}, []time.Duration{30 * s}, "With ttl 30s, renew every 10s:"},
		{result.Needs{MaxFailover: 15 * s, Survive: 9 * s}, nil, "Use ttl 13s, renew every 1.3s:"},
		{result.Needs{MaxFailover: 15 * s, Survive: 14 * s}, nil, "No setting that was tried fails over within 15s and survives an outage of 14s. The nearest is ttl 13s,"},
		{result.Needs{MaxFailover: 950 * ms}, nil, "Use ttl 800ms,"},
	}
	for _, c := range slow.Size(cases[:2], cases) {
		r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: reference(t), Needs: c.needs, TTLs: c.ttls}))
		if !strings.HasPrefix(r.Answer, c.answer) || r.Failed != strings.HasPrefix(c.answer, "No") || r.Incomplete {
			t.Errorf("%+v: failed %v: %s\nwant %s", c.needs, r.Failed, r.Answer, c.answer)
		}
	}
}

func TestTuneLeavesMarginAndReserve(t *testing.T) {
	t.Parallel()
	const reserve = 2 * s
	uses := func(_, _ time.Duration) []bench.Use { return []bench.Use{{Name: "a"}, {Name: "b", Reserve: reserve}} }
	needs := result.Needs{MaxFailover: 30 * s, Survive: 8 * s}
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: reference(t), Needs: needs, Uses: uses}))
	wantText(t, r.Answer, "for a and b:")
	c := marked(t, r, result.Advised)
	wantBetween(t, "the stated failover", value(c, result.FailsOverName), value(c, result.SlowestName)*109/100, 30*s)
	for _, kind := range []fault.Effect{fault.Hold, fault.Partition, fault.Disconnect, fault.Pause} {
		longest := value(c, result.OutageName(kind))
		wantBetween(t, "the stated "+string(kind), value(c, result.SurvivesName), 8*s, (longest-reserve)*10/11)
	}
}

// brittleStore fails for good after limit errors in a row, like a library whose renewal thread gives up.
type brittleStore struct {
	subject.RawStore
	limit    func() int
	failures int
}

func (b *brittleStore) CompareAndSwap(
	ctx context.Context, key string, old lock.Revision, value []byte,
) (lock.Revision, error) {
	if b.failures >= b.limit() {
		return "", lock.ErrUnavailable
	}
	revision, err := b.RawStore.CompareAndSwap(ctx, key, old, value)
	if err == nil {
		b.failures = 0
	} else if ctx.Err() == nil && !errors.Is(err, lock.ErrConflict) {
		b.failures++
	}
	return revision, err
}

// brittle returns a lock that gives up after limit() errors, but not after timeouts.
func brittle(t *testing.T, limit func() int) bench.Target {
	tested := variant(t, "brittle", nil, nil)
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		env.Store = &brittleStore{RawStore: env.Store, limit: limit}
		return open(env)
	}
	return simulated(tested)
}

// One reset is not enough: connections must be refused for the whole outage.
func TestTuneTriesResets(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	target := brittle(t, func() int { return 3 })
	c := bench.TuneConfig{Target: target, TTLs: []time.Duration{30 * s}, Needs: result.Needs{Survive: 10 * s}}
	r := must(t)(bench.Tune(t.Context(), c))
	stall := value(r.Cells[0], result.OutageName(fault.Hold))
	if !r.Failed || !strings.HasPrefix(r.Answer, "No setting") || stall < 10*s {
		t.Errorf("%s\n%+v", r.Answer, r.Cells[0].Metrics)
	}
}

func TestTuneWithholdsAdviceThatFailsItsTrial(t *testing.T) {
	t.Parallel()
	inTrial, starts := false, 0
	progress := func(step bench.Step) {
		if strings.HasPrefix(step.Text, "starting") {
			starts++
			inTrial = starts > 1
		}
	}
	losesLock := brittle(t, func() int { return map[bool]int{true: 1, false: math.MaxInt}[inTrial] })
	failsOverLate := simulated(variant(t, "late", func(set *subject.Settings) {
		if inTrial {
			set.TTL += set.TTL / 2
		}
	}, nil))
	targets := map[string]bench.Target{"did not survive an outage (disconnect)": losesLock, "a failover took": failsOverLate}
	for want, target := range targets {
		starts, target.Progress = 0, progress
		c := bench.TuneConfig{Target: target, TTLs: []time.Duration{30 * s}, Needs: result.Needs{Survive: 5 * s, MaxFailover: 36 * s}}
		c.Uses = func(_, _ time.Duration) []bench.Use { return []bench.Use{{Name: "a", Settings: "settings"}} }
		r := must(t)(bench.Tune(t.Context(), c))
		wantText(t, r.Answer+strings.Join(r.Notes, " "), want)
		if !r.Failed || r.Settings != nil || slices.ContainsFunc(r.Cells, func(c result.Cell) bool { return c.Remark == result.Advised }) {
			t.Errorf("%+v", r)
		}
	}
}

// A library that retries after a random delay survives an outage only most of the time.
func TestTuneWithholdsAdviceThatFailsNowAndThen(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	fails := false
	target := brittle(t, func() int { return map[bool]int{true: 1, false: math.MaxInt}[fails] })
	target.Progress = func(step bench.Step) { fails = strings.Contains(step.Text, "final trial, round 3 ") }
	c := bench.TuneConfig{Target: target, TTLs: []time.Duration{30 * s}, Needs: result.Needs{Survive: 5 * s}}
	r := must(t)(bench.Tune(t.Context(), c))
	wantText(t, r.Answer, "No advice")
	if !slices.ContainsFunc(r.Cells, func(c result.Cell) bool { return c.Remark == result.Refuted }) {
		t.Errorf("no setting is marked as refuted: %+v", r.Cells)
	}
	wantText(t, strings.Join(r.Notes, " "), "did not survive an outage (disconnect) of 5s")
}

// The search finds an outage that the lock survives only by luck, but the user needs much less.
func TestTuneFallsBackToTheNeed(t *testing.T) {
	t.Parallel()
	limit := math.MaxInt
	target := brittle(t, func() int { return limit })
	target.Progress = func(step bench.Step) {
		if strings.Contains(step.Text, "final trial") {
			limit = 6
		}
	}
	c := bench.TuneConfig{Target: target, TTLs: []time.Duration{30 * s}, Needs: result.Needs{Survive: s / 5}}
	r := must(t)(bench.Tune(t.Context(), c))
	wantText(t, strings.Join(r.Notes, " "), "In a final trial of ttl 30s, a holder did not survive")
	wantText(t, r.Answer, "Use ttl 30s")
	wantText(t, r.Answer, "survives an outage of 200ms.")
}

func TestTuneNamesTheSettingsOfAUse(t *testing.T) {
	t.Parallel()
	uses := func(ttl, renew time.Duration) []bench.Use {
		return []bench.Use{{Name: "a", Settings: "Lease " + ttl.String() + ", Beat " + renew.String()}}
	}
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: reference(t), TTLs: []time.Duration{30 * s}, Uses: uses}))
	if !slices.Equal(r.Settings, []string{"Lease 30s, Beat 10s"}) {
		t.Error(r.Settings)
	}
}

// lateStopLease has no deadline. Its loss signal replaces that of the lease.
type lateStopLease struct {
	subject.Lease
	lost context.Context
}

func (lateStopLease) ValidUntil() (time.Duration, bool) { return 0, false }
func (l lateStopLease) Lost() context.Context           { return l.lost }

// stopsLate returns a lock that behaves like client-go with ReleaseOnCancel. A holder gives up a
// third of the ttl before its lease ends, but stops only once the store answers again. So it stops in
// time after a short outage, and too late during a long one.
func stopsLate(t *testing.T) subjects.Subject {
	tested := variant(t, "late-stop", nil, nil)
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		locker, err := open(env)
		return lockerFunc(func(ctx context.Context, name string) (subject.Lease, error) {
			lease, err := locker.Acquire(ctx, name, subject.Options{})
			if err != nil {
				return nil, err
			}
			lost, lose := context.WithCancel(context.Background())
			env.Runtime.Go(func() {
				defer lose()
				for {
					until, _ := lease.ValidUntil()
					left := until - env.Settings.TTL/3 - env.Runtime.Now()
					if left <= 0 || env.Runtime.Sleep(lease.Lost(), left) != nil {
						break
					}
				}
				for answered := false; !answered; {
					ctx, cancel := subject.WithTimeout(context.Background(), env.Runtime, 200*ms)
					_, err := env.Store.Get(ctx, "any")
					cancel()
					answered = errors.Is(err, lock.ErrNotFound) || env.Runtime.Sleep(context.Background(), 10*ms) != nil
				}
			})
			return lateStopLease{lease, lost}, nil
		}), err
	}
	return tested
}

func TestTuneTriesPartitionBeyondTTL(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, c := range []struct {
		subject subjects.Subject
		warns   bool
	}{{stopsLate(t), true}, {builtIn(t, "reference"), false}} {
		r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: simulated(c.subject), TTLs: []time.Duration{15 * s}, Renewals: []bench.Renewal{{Every: 2 * s}}}))
		if strings.Contains(r.Answer, "A longer outage can lead to two holders") != c.warns {
			t.Errorf("%s: %s", c.subject.Name, r.Answer)
		}
	}
}

// On a slow host, renewals at the first, short ttl come later than they were asked for.
func TestTuneGoesOnAfterSlowRenewals(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	subject := variant(t, "slow", func(c *subject.Settings) { c.RenewEvery = max(c.RenewEvery, 400*ms) }, nil)
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: simulated(subject), Needs: result.Needs{MaxFailover: 15 * s, Survive: 9 * s}}))
	wantText(t, r.Answer, "Use ttl 13s, renew every 1.3s:")
}

func TestTuneFigures(t *testing.T) {
	t.Parallel()
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{
		Target: reference(t), TTLs: []time.Duration{48 * s}, Renewals: []bench.Renewal{{Divisor: 3}, {Every: 6 * s}},
	}))
	for i, renew := range []time.Duration{16 * s, 6 * s} {
		c := r.Cells[i]
		// At the worst phase the lease has ttl - renew left. At the best one it would have all of the ttl.
		wantBetween(t, "the pause", value(c, result.OutageName(fault.Pause)), 48*s-renew-4*s, 48*s-renew)
		wantBetween(t, "the partition", value(c, result.OutageName(fault.Partition)), 3*s, 48*s-renew)
		wantBetween(t, "the failover", value(c, result.SlowestName), 48*s, 49*s)
		if value(c, result.SkewToleratedName) != 4*48*s {
			t.Errorf("%+v", c.Metrics)
		}
	}
}

func TestTuneCountsRequests(t *testing.T) {
	t.Parallel()
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: simulated(builtIn(t, "dynamolock")), TTLs: []time.Duration{48 * s}}))
	// The model renews four times and polls twenty times in a ttl.
	if got, want := r.Cells[0].Value(result.RequestRateName), 24*3600/48.0; got != want {
		t.Errorf("%v requests per hour, want %v", got, want)
	}
}

func TestTuneFindsSkewThatBreaks(t *testing.T) {
	t.Parallel()
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: simulated(builtIn(t, "lockgate-2020")), Needs: result.Needs{MaxFailover: time.Minute}, TTLs: []time.Duration{24 * s}}))
	// Just before a renewal, two thirds of the lease are left.
	wantBetween(t, "the skew", value(marked(t, r, result.Advised), result.SkewBreaksName), 15*s, 21*s)
	wantText(t, r.Answer, "Clocks must differ by less than")
}

func TestTuneRejectsIgnoredTTL(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, own := range []time.Duration{s, 3 * s, 6 * s, 10 * s, 15 * s, time.Minute} {
		r, err := bench.Tune(t.Context(), bench.TuneConfig{Target: simulated(fixedTTL(t, own))})
		if err == nil || !strings.Contains(err.Error(), "ignores the ttl") || strings.Contains(r.Answer, "Use") {
			t.Errorf("a fixed ttl of %s: %v: %s", own, err, r.Answer)
		}
	}
}

func TestTuneRejectsShorterLease(t *testing.T) {
	t.Parallel()
	_, err := bench.Tune(t.Context(), bench.TuneConfig{Target: simulated(fixedTTL(t, s)), TTLs: []time.Duration{3 * s}})
	if err == nil || !strings.Contains(err.Error(), "ignores the ttl") {
		t.Error(err)
	}
}

func TestTuneWarnsOfTwoHolders(t *testing.T) {
	t.Parallel()
	c := bench.TuneConfig{Target: simulated(builtIn(t, "natslock")), TTLs: []time.Duration{10 * s}, Needs: result.Needs{Survive: s}}
	if r := must(t)(bench.Tune(t.Context(), c)); !r.Failed || !strings.Contains(r.Answer, "without any fault") {
		t.Errorf("a lock that races: %s", r.Answer)
	}
	c.Subject = builtIn(t, "lockgate-2020")
	wantText(t, must(t)(bench.Tune(t.Context(), c)).Answer, "A longer outage can lead to two holders.")
}

func TestTuneWithHighLatency(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: reference(t), Network: fault.Plan{{Effect: fault.Latency, Amount: int64(400 * ms)}}, Needs: result.Needs{MaxFailover: 40 * s}}))
	wantText(t, r.Answer, "Use ttl 3")
}

func TestTuneReportsActualRenewal(t *testing.T) {
	t.Parallel()
	stubborn := variant(t, "stubborn", func(set *subject.Settings) { set.RenewEvery = set.TTL / 3 }, nil)
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: simulated(stubborn), TTLs: []time.Duration{30 * s}, Renewals: []bench.Renewal{{Every: 2 * s}}}))
	wantText(t, r.Answer, "renew every 10s")
	wantText(t, strings.Join(r.Notes, "\n"), "not every 2s")
}

func TestTuneUnrenewedLock(t *testing.T) {
	t.Parallel()
	target := simulated(unrenewed(t))
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: target}))
	wantText(t, r.Answer, "Use ttl 8s: fails over")
	wantText(t, r.Answer, "not renewed")
	if r = must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: target, Needs: result.Needs{Survive: s}})); !r.Failed {
		t.Error(r.Answer)
	}
}

func TestTuneRejectsContradiction(t *testing.T) {
	t.Parallel()
	_, err := bench.Tune(t.Context(), bench.TuneConfig{Target: reference(t), Needs: result.Needs{MaxFailover: 5 * s, Survive: 5 * s}})
	if err == nil || !strings.Contains(err.Error(), "no lock can") {
		t.Error(err)
	}
}

// A holder has many locks when it fails, but their failovers are no independent samples.
func TestTuneCountsItsFailures(t *testing.T) {
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: reference(t), TTLs: []time.Duration{ttl}}))
	wantText(t, strings.Join(r.Notes, "\n"), "the slowest of 4 failures")
	if d := r.Cells[0].Distribution(); d.Count != 4 || len(d.Quantiles) > 0 {
		t.Errorf("%+v", d)
	}
}

// With a note for each setting, the notes would push the table's rows off the screen.
func TestTuneCountsTheFailuresOfAllSettingsInOneNote(t *testing.T) {
	r := must(t)(bench.Tune(t.Context(), bench.TuneConfig{Target: reference(t), TTLs: []time.Duration{ttl, 2 * ttl}}))
	notes := strings.Join(r.Notes, "\n")
	wantText(t, notes, "the slowest of 3 to 4 failures")
	if n := strings.Count(notes, "the slowest of"); n != 1 {
		t.Errorf("%d notes count the failures, want 1:\n%s", n, notes)
	}
}

// The simulator's clock shows how long Tune would take on a real server.
func TestTuneForecast(t *testing.T) {
	t.Parallel()
	cases := []bench.TuneConfig{
		{},
		{Needs: result.Needs{MaxFailover: 15 * s, Survive: 5 * s}},
		{Needs: result.Needs{Survive: 20 * s}},
		{Needs: result.Needs{Survive: 4 * s}, TTLs: []time.Duration{60 * s, 5 * s, 10 * s}},
		{Needs: result.Needs{MaxFailover: 15 * s}, TTLs: []time.Duration{60 * s, 5 * s, 10 * s}},
		{TTLs: []time.Duration{30 * s}},
	}
	for _, c := range slow.Size(cases[:1], cases) {
		var earlier, now, forecast time.Duration
		timed := builtIn(t, "reference")
		open := timed.New
		timed.New = func(env subject.Env) (subject.Locker, error) {
			env.Runtime.Go(func() {
				for began := env.Runtime.Now(); env.Runtime.Sleep(context.Background(), s) == nil; {
					now = max(now, env.Runtime.Now()-began)
				}
			})
			return open(env)
		}
		c.Target = simulated(timed)
		c.Progress = func(step bench.Step) {
			if strings.HasPrefix(step.Text, "starting") {
				earlier, now = earlier+now, 0
			}
			forecast = cmp.Or(forecast, step.Left)
		}
		must(t)(bench.Tune(t.Context(), c))
		wantBetween(t, "the forecast", forecast, (earlier+now)*3/4, (earlier+now)*3/2)
		wantText(t, c.Forecast(), "about "+humanize.TimeLeft(forecast))
	}
}
