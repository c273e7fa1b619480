package tune

import (
	"context"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
)

// instant returns a store with zero latency.
func instant() StoreModel {
	zero := []time.Duration{0}
	return StoreModel{Watch: true, ConflictReturnsCurrent: true, Reads: zero, Writes: zero}
}

func calm() Profile { return Profile{Name: "calm"} }

func lease(ttl, renew time.Duration) subjects.Settings {
	return subjects.Settings{TTL: ttl, RenewEvery: renew}
}

func mustPredict(t *testing.T, c predictConfig) *prediction {
	t.Helper()
	p, err := predict(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPredictIsDeterministic(t *testing.T) {
	slow.Test(t)
	rough, err := ParseProfile("rough,suspend=9h:1s-40s")
	if err != nil {
		t.Fatal(err)
	}
	c := predictConfig{
		Settings: lease(3*time.Second, time.Second), Clients: 3, Profile: rough,
		Store: StoreModel{ConflictReturnsCurrent: true}, Hours: 3, Trials: 30, Episodes: 5, Seed: 7,
	}
	first, second := mustPredict(t, c), mustPredict(t, c)
	if !reflect.DeepEqual(first, second) {
		t.Errorf("two predictions of one seed:\n%+v\n%+v", first, second)
	}
	c.Seed = 8
	if other := mustPredict(t, c); other.Hash == first.Hash {
		t.Error("different seeds gave the same hash")
	}
}

// A pinned hash shows that published predictions can be reproduced on any platform.
func TestPredictPinnedHash(t *testing.T) {
	p := mustPredict(t, predictConfig{Settings: lease(2*time.Second, 500*time.Millisecond), Clients: 3,
		Profile: Profiles()[3].Profile, Hours: 2, Trials: 10, Episodes: 5, Seed: 1})
	const want = 0x4ee73fc6f6c98d81
	if p.Hash != want {
		t.Errorf("hash %#x, want %#x", p.Hash, uint64(want))
	}
}

// With zero latency, a watching waiter sees the last renewal immediately. The holder
// crashes at a uniform phase after it, so the failover is uniform between TTL - renewal
// and TTL, plus the drift allowance.
func TestPredictFailoverIsRestOfLease(t *testing.T) {
	const ttl, renew = 6 * time.Second, 2 * time.Second
	p := mustPredict(t, predictConfig{Settings: lease(ttl, renew), Clients: 3, Profile: calm(), Store: instant(), Trials: 500, Seed: 1})
	if len(p.Failovers) != 500 || p.LostEarly != 0 {
		t.Fatalf("%d failovers, %d spoiled", len(p.Failovers), p.LostEarly)
	}
	const limit = ttl + ttl/100
	var sum time.Duration
	shortest, longest := p.Failovers[0].Detect, p.Failovers[0].Detect
	for _, f := range p.Failovers {
		if f.Detect < limit-renew || f.Detect > limit+time.Millisecond {
			t.Fatalf("detected after %v, want %v to %v", f.Detect, limit-renew, limit)
		}
		if f.Acquire > time.Millisecond || f.Resume > time.Millisecond {
			t.Fatalf("%+v on a store that answers at once", f)
		}
		sum += f.Detect
		shortest, longest = min(shortest, f.Detect), max(longest, f.Detect)
	}
	mean := sum / 500
	// The mean of 500 uniform samples over 2s is within 0.1s for 99.99% of seeds.
	if want := limit - renew/2; (mean - want).Abs() > 100*time.Millisecond {
		t.Errorf("mean %v, want %v", mean, want)
	}
	if shortest > limit-renew+20*time.Millisecond || longest < limit-20*time.Millisecond {
		t.Errorf("from %v to %v: the phase is not uniform", shortest, longest)
	}
}

func TestPredictPollingAddsAtMostOnePoll(t *testing.T) {
	const ttl = 6 * time.Second
	store := instant()
	store.Watch = false
	p := mustPredict(t, predictConfig{Settings: lease(ttl, ttl/3), Clients: 2, Profile: calm(), Store: store, Trials: 100, Seed: 1})
	const limit = ttl + ttl/100 + ttl/10*5/4
	seen := time.Duration(0)
	for _, f := range p.Failovers {
		seen = max(seen, f.Detect)
		if f.Detect > limit+time.Millisecond {
			t.Fatalf("detected after %v, want %v or less", f.Detect, limit)
		}
	}
	if seen <= ttl+ttl/100 {
		t.Errorf("at worst %v: polling cost nothing", seen)
	}
}

func TestPredictOneRequestPerRenewal(t *testing.T) {
	for _, renew := range []time.Duration{2 * time.Second, 500 * time.Millisecond} {
		p := mustPredict(t, predictConfig{Settings: lease(6*time.Second, renew), Clients: 1, Profile: calm(), Store: instant(), Hours: 4, Seed: 1})
		want := int64(p.Observed / renew)
		if p.Holder.Requests != want || p.Holder.Swaps != want || p.Waiters != (bench.Counts{}) {
			t.Errorf("renewing every %v: %+v and %+v in %v, want %d", renew, p.Holder, p.Waiters, p.Observed, want)
		}
		if p.Units != (requestUnits{Write: float64(want)}) {
			t.Errorf("units %+v", p.Units)
		}
	}
}

// In each third of a TTL, a waiter that polls reads four times and writes one heartbeat.
func TestPredictRequestsOfPollingWaiter(t *testing.T) {
	store := instant()
	store.Watch = false
	const ttl = 6 * time.Second
	p := mustPredict(t, predictConfig{Settings: lease(ttl, ttl/3), Clients: 4, Profile: calm(), Store: store, Hours: 4, Seed: 1})
	heartbeats := 3 * float64(p.Observed) / float64(ttl/3)
	if reads := float64(p.Waiters.Requests - p.Waiters.Swaps); math.Abs(reads/(4*heartbeats)-1) > 0.02 || p.Units.Read != reads {
		t.Errorf("%v reads by three waiters and %v units, want about %v", reads, p.Units.Read, 4*heartbeats)
	}
	if got := float64(p.Waiters.Swaps); math.Abs(got/heartbeats-1) > 0.02 {
		t.Errorf("%v writes by three waiters, want about %v", got, heartbeats)
	}
}

func TestPredictNoLossWithoutFaults(t *testing.T) {
	p := mustPredict(t, predictConfig{Settings: lease(6*time.Second, 2*time.Second), Clients: 2, Profile: calm(), Episodes: 10, Seed: 1})
	if p.FalseFailovers != (rateEstimate{}) || p.TwiceAsLong != (rateEstimate{}) || p.Episodes != 0 {
		t.Errorf("%+v in %d episodes", p.FalseFailovers, p.Episodes)
	}
}

// Every episode longer than the TTL causes a false failover, and none does that ends
// before the lease.
func TestPredictLongEpisodesLoseLease(t *testing.T) {
	slow.Test(t)
	const ttl = 6 * time.Second
	for _, c := range []struct {
		kind, length string
		rate, longer Frequency
	}{
		{"pause", "10s-20s", 2, 2}, {"suspend", "10s-20s", 2, 2}, {"partition", "10s-20s", 2, 2},
		{"pause", "200ms-1s", 0, 0}, {"suspend", "200ms-1s", 0, 0}, {"partition", "200ms-1s", 0, 0},
		{"pause", "3100ms-3200ms", 0, 2},
	} {
		profile, err := ParseProfile(c.kind + "=30m:" + c.length)
		if err != nil {
			t.Fatal(err)
		}
		p := mustPredict(t, predictConfig{Settings: lease(ttl, ttl/3), Clients: 2, Profile: profile, Store: instant(), Episodes: 60, Seed: 1})
		if e := p.FalseFailovers; math.Abs(float64(e.Rate-c.rate)) > 1e-9 || e.Low > e.Rate || e.High < e.Rate || e.High-e.Low > 0.3 {
			t.Errorf("%s of %s: %+v false failovers an hour, want %v", c.kind, c.length, e, c.rate)
		}
		if got := p.TwiceAsOften.Rate; math.Abs(float64(got-2*c.rate)) > 1e-9 {
			t.Errorf("%s of %s twice as often: %v, want %v", c.kind, c.length, got, 2*c.rate)
		}
		// With a TTL of 6s and a renewal every 2s, 4 to 6s of the lease remain.
		if got := p.TwiceAsLong.Rate; c.longer > 0 && got < c.longer/2 || c.longer == 0 && got != 0 {
			t.Errorf("%s of %s twice as long: %v, want %v", c.kind, c.length, got, c.longer)
		}
	}
}

// On a slow, lossy network, a short TTL causes many false failovers and a long one almost
// none.
func TestPredictShortTTLOnBadNetwork(t *testing.T) {
	slow.Test(t)
	profile, err := ParseProfile("rtt=40ms-200ms,loss=0.5%")
	if err != nil {
		t.Fatal(err)
	}
	at := func(ttl time.Duration) rateEstimate {
		return mustPredict(t, predictConfig{Settings: lease(ttl, ttl/3), Clients: 2, Profile: profile, Episodes: 200, Seed: 1}).FalseFailovers
	}
	if bad := at(600 * time.Millisecond); bad.Low < 10 {
		t.Errorf("%+v false failovers an hour with a ttl of a few round trips", bad)
	}
	if good := at(10 * time.Second); good.Rate > 1.0/8760 {
		t.Errorf("%+v false failovers an hour with a ttl of 10 s", good)
	}
}

// countLosses counts directly what predictLosses estimates: the leases lost in the given
// number of hours under the profile's faults.
func countLosses(t *testing.T, c predictConfig, clients, hours int) (lost int64) {
	t.Helper()
	d := time.Duration(hours) * time.Hour
	c.Settings = bench.WithDefaults(c.Settings)
	w, err := c.world("wait", clients, d)
	if err != nil {
		t.Fatal(err)
	}
	defer w.close()
	for _, client := range w.clients {
		client.onLoss = func() { lost++ }
		client.start()
	}
	if err := w.run(t.Context(), d, nil); err != nil {
		t.Fatal(err)
	}
	return lost
}

// The estimated rate agrees with the directly counted one, with or without waiters.
func TestPredictMatchesDirectCount(t *testing.T) {
	slow.Simulation(t)
	for _, c := range []struct {
		profile    string
		ttl, renew time.Duration
		clients    int
		hours      int
	}{
		{"pause=20m:1s-20s", 6 * time.Second, 2 * time.Second, 1, 60},
		{"pause=20m:1s-20s", 6 * time.Second, 2 * time.Second, 3, 60},
		{"partition=20m:1s-20s", 6 * time.Second, 2 * time.Second, 1, 80},
		{"suspend=30m:1s-60s,drift=200ppm", 10 * time.Second, 2 * time.Second, 1, 80},
		{"loss=10%", 3 * time.Second, time.Second, 1, 60},
		{"rough,loss=3%", 3 * time.Second, time.Second, 1, 80},
	} {
		profile, err := ParseProfile(c.profile)
		if err != nil {
			t.Fatal(err)
		}
		config := predictConfig{Settings: lease(c.ttl, c.renew), Clients: c.clients, Profile: profile, Store: instant(), Episodes: 200, Seed: 1}
		e := mustPredict(t, config).FalseFailovers
		lost := countLosses(t, config, c.clients, c.hours)
		low, high := result.PoissonInterval(lost)
		// The 95% intervals must overlap, allowing 5% for overlapping episodes.
		if h := float64(c.hours); float64(e.High)*h < 0.95*low || float64(e.Low)*h > 1.05*high || lost < 10 {
			t.Errorf("%s, ttl %s: %.1f (%.1f to %.1f) in %d h by episodes, %d (%.1f to %.1f) by waiting",
				c.profile, c.ttl, float64(e.Rate)*h, float64(e.Low)*h, float64(e.High)*h, c.hours, lost, low, high)
		}
	}
}

func TestProfilePlanEpisodes(t *testing.T) {
	e := Episodes{Every: time.Hour, Length: Span{time.Second, 10 * time.Second}}
	plan := Profile{Name: "x", Pause: e}.plan(sim.NewRandom(3), 5, 1000*time.Hour)
	if len(plan) != 5000 {
		t.Fatalf("%d episodes, want 5000", len(plan))
	}
	var lengths []time.Duration
	for _, f := range plan {
		lengths = append(lengths, f.Duration)
	}
	slices.Sort(lengths)
	if lengths[0] < time.Second || lengths[4999] > 10*time.Second {
		t.Errorf("from %v to %v", lengths[0], lengths[4999])
	}
	// Four doublings: 1-2, 2-4, 4-8 and 8-10 s, equally likely.
	if m := lengths[2500]; m < 3500*time.Millisecond || m > 4500*time.Millisecond {
		t.Errorf("median %v, want about 4 s", m)
	}
}

func TestPredictInvalidConfig(t *testing.T) {
	for name, c := range map[string]predictConfig{
		"renew":    {Settings: lease(3*time.Second, 2*time.Second), Clients: 2},
		"ttl":      {Settings: lease(-time.Second, 0), Clients: 2},
		"clients":  {Settings: lease(time.Second, 0)},
		"alone":    {Settings: lease(time.Second, 0), Clients: 1, Trials: 1},
		"hours":    {Settings: lease(time.Second, 0), Clients: 2, Hours: -1},
		"episodes": {Settings: lease(time.Second, 0), Clients: 2, Episodes: -1},
	} {
		if _, err := predict(t.Context(), c); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func TestPredictCanceled(t *testing.T) {
	stop := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(stop)
	if _, err := predict(ctx, predictConfig{Settings: lease(time.Second, 0), Clients: 2, Hours: 1000, Episodes: 10, Profile: calm()}); !errors.Is(err, stop) {
		t.Errorf("error %v", err)
	}
}

// BenchmarkPredict reports simulated hours per second, for four clients and a TTL of 6s.
func BenchmarkPredict(b *testing.B) {
	p, err := predict(b.Context(), predictConfig{
		Settings: subjects.Settings{TTL: 6 * time.Second}, Clients: 4, Hours: b.N, Trials: 0,
		Store: StoreModel{Watch: true, ConflictReturnsCurrent: true}, Profile: Profiles()[1].Profile,
	})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(p.Virtual.Hours()/b.Elapsed().Seconds(), "virtual-hours/s")
}
