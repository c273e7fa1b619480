package fault

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

const seeds = 2000

// fullPlans returns the plan of fullConfig for each seed. Several tests read these plans, and none may change them.
var fullPlans = sync.OnceValue(func() []Plan {
	var plans []Plan
	for seed := range uint64(seeds) {
		plans = append(plans, Generate(newSeeded(seed), fullConfig()))
	}
	return plans
})

func TestGenerateValidAndNonEmpty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := GenerateConfig{
			Effects:          rapid.SliceOfNDistinct(rapid.SampledFrom(Effects()), 1, -1, rapid.ID).Draw(t, "kinds"),
			Clients:          rapid.IntRange(1, 7).Draw(t, "clients"),
			Until:            time.Duration(rapid.Int64Range(1, maxShift).Draw(t, "until")),
			RequestTimeout:   time.Duration(rapid.Int64Range(0, maxShift).Draw(t, "request timeout")),
			NoClasses:        rapid.Bool().Draw(t, "whole links"),
			TTL:              time.Duration(rapid.Int64Range(1, maxShift).Draw(t, "ttl")),
			MaxClockDriftPPM: rapid.Int64Range(1, million-1).Draw(t, "drift"),
		}
		if rapid.Bool().Draw(t, "usual") {
			g.TTL = time.Duration(rapid.Int64Range(int64(time.Millisecond), int64(time.Minute)).Draw(t, "usual ttl"))
			g.Until = g.TTL * time.Duration(rapid.Int64Range(1, 50).Draw(t, "leases"))
		}
		if err := g.Validate(); err != nil {
			t.Fatal(err)
		}
		plan := Generate(rapidChooser{t}, g)
		if len(plan) == 0 {
			t.Fatal("no fault")
		}
		if err := plan.Validate(Limits{Clients: g.Clients, End: g.Until}); err != nil {
			t.Fatalf("%v\n%s", err, plan)
		}
		for _, f := range plan {
			if !slices.Contains(g.Effects, f.Effect) {
				t.Fatalf("%s was not asked for", f)
			}
			if g.NoClasses && f.Class != AllRequests {
				t.Fatalf("%s concerns some requests only", f)
			}
			if f.Effect == ClockRate && (Plan{f}).Uncovered(g.MaxClockDriftPPM) != nil {
				t.Fatalf("%s is beyond %dppm", f, g.MaxClockDriftPPM)
			}
		}
	})
}

func TestGenerateIsDeterministic(t *testing.T) {
	for seed := range uint64(100) {
		one, two := Generate(newSeeded(seed), fullConfig()), Generate(newSeeded(seed), fullConfig())
		if diff := cmp.Diff(one, two); diff != "" {
			t.Fatalf("seed %d:\n%s", seed, diff)
		}
	}
}

// TestGenerateKindsAreIndependent omits each kind in turn. The documented exception is a plan whose
// only kind was kept as a fallback.
func TestGenerateKindsAreIndependent(t *testing.T) {
	exceptions, compared := 0, 0
	for seed := range uint64(seeds) {
		full := fullPlans()[seed]
		added := Effects()[seed%uint64(len(Effects()))]
		g := fullConfig()
		g.Effects = without(g.Effects, added)
		fewer := Generate(newSeeded(seed), g)
		var others Plan
		for _, f := range full {
			if f.Effect != added {
				others = append(others, f)
			}
		}
		if len(others) == 0 && len(fewer.Effects()) == 1 {
			exceptions++
			continue
		}
		compared++
		if !slices.Equal(fewer, others) {
			t.Fatalf("seed %d: adding %s changed other faults:\n%s", seed, added, cmp.Diff(fewer, others))
		}
	}
	if exceptions > seeds/50 {
		t.Errorf("%d of %d plans were exceptions", exceptions, exceptions+compared)
	}
}

func without(kinds []Effect, left Effect) []Effect {
	var rest []Effect
	for _, k := range kinds {
		if k != left {
			rest = append(rest, k)
		}
	}
	return rest
}

func TestGenerateIgnoresKindOrder(t *testing.T) {
	g := fullConfig()
	reversed := fullConfig()
	reversed.Effects = nil
	for _, k := range g.Effects {
		reversed.Effects = append([]Effect{k, k}, reversed.Effects...)
	}
	for seed := range uint64(50) {
		if diff := cmp.Diff(Generate(newSeeded(seed), g), Generate(newSeeded(seed), reversed)); diff != "" {
			t.Fatalf("seed %d:\n%s", seed, diff)
		}
	}
}

func TestGenerateKeepsSingleKind(t *testing.T) {
	for _, k := range Effects() {
		g := fullConfig()
		g.Effects = []Effect{k}
		for seed := range uint64(200) {
			if len(Generate(newSeeded(seed), g)) == 0 {
				t.Fatalf("%s, seed %d: no fault", k, seed)
			}
		}
	}
}

func TestGenerateSwarmVariesKinds(t *testing.T) {
	on := make(map[Effect]int)
	for _, plan := range fullPlans() {
		for _, k := range plan.Effects() {
			on[k]++
		}
	}
	for _, k := range Effects() {
		if on[k] < seeds/4 || on[k] > seeds*3/4 {
			t.Errorf("%s is in %d of %d plans", k, on[k], seeds)
		}
	}
}

func TestGenerateCapsWholeRunLoss(t *testing.T) {
	g := fullConfig()
	for seed, plan := range fullPlans() {
		for _, f := range plan {
			if f.Duration == g.Until && f.Chance > maxWholeRunPerMille {
				t.Fatalf("seed %d: %s", seed, f)
			}
		}
	}
}

// TestGenerateCoversBoundaries counts how often the plans hit situations that break locks.
func TestGenerateCoversBoundaries(t *testing.T) {
	g := fullConfig()
	timeout := g.RequestTimeout
	met := make(map[string]int)
	note := func(what string, yes bool) {
		if yes {
			met[what]++
		}
	}
	for _, plan := range fullPlans() {
		var fastest, slowest, together, whole bool
		for i, f := range plan {
			d := f.Duration
			fastest = fastest || f.Effect == ClockRate && f.Amount == g.MaxClockDriftPPM && d == g.Until
			slowest = slowest || f.Effect == ClockRate && f.Amount == -g.MaxClockDriftPPM && d == g.Until
			whole = whole || f.Effect == Latency && d == g.Until
			note("pause of exactly a TTL", f.Effect == Pause && d == g.TTL)
			note("pause just under a TTL", f.Effect == Pause && d < g.TTL && d > g.TTL*9/10)
			note("pause just over a TTL", f.Effect == Pause && d > g.TTL && d < g.TTL*11/10)
			note("suspend of about two TTL", f.Effect == Suspend && d > g.TTL*19/10 && d < g.TTL*21/10)
			note("partition that misses a heartbeat", f.Effect == Partition && d > g.TTL/3 && d < g.TTL*4/10)
			note("crash that restarts at once", f.Effect == Crash && d == 0)
			note("crash that restarts late", f.Effect == Crash && d > g.TTL)
			note("jump back by days", f.Effect == ClockJump && f.Amount < -int64(48*time.Hour))
			note("jump ahead by milliseconds", f.Effect == ClockJump && f.Amount > 0 && f.Amount < int64(time.Second))
			note("jump by a multiple of a TTL", f.Effect == ClockJump && f.Amount != 0 && f.Amount%int64(g.TTL) == 0)
			note("certain loss of replies", f.Effect == LoseReply && f.Chance == 1000)
			note("latency of a TTL", f.Effect == Latency && f.Amount == int64(g.TTL))
			note("latency of milliseconds", f.Effect == Latency && f.Amount < int64(20*time.Millisecond))
			trip := 2 * time.Duration(f.Amount)
			note("requests that are slow", f.Effect == Latency && trip > timeout/10 && trip < timeout)
			note("answers just before the timeout", f.Effect == Latency && trip > timeout*95/100 && trip < timeout)
			note("answers just after the timeout", f.Effect == Latency && trip > timeout && trip < timeout*105/100)
			note("writes applied as they are given up", f.Effect == Latency && trip > timeout*19/10 && trip < timeout*21/10)
			note("slow writes with fast reads", f.Effect == Latency && f.Class == Writes)
			note("slow reads with fast writes", f.Effect == Latency && f.Class == Reads)
			note("lost replies of writes only", f.Effect == LoseReply && f.Class == Writes)
			note("watches that miss what happens", f.Effect == LoseReply && f.Class == Waits)
			note("pause before a write", f.Effect == Pause && f.Class == Writes && f.Moment == Before && f.Idle == 0)
			note("pause between two requests", f.Effect == Pause && f.Moment == Answered && f.Idle == 0)
			note("crash after a write was sent", f.Effect == Crash && f.Class == Writes && f.Moment == Sent)
			note("pause just before the lease ends", f.Effect == Pause && f.Idle > g.TTL*96/100 && f.Idle < g.TTL*999/1000)
			note("partition around a renewal", f.Effect == Partition && f.Idle > g.TTL*32/100 && f.Idle < g.TTL*35/100)
			note("write kept back for a TTL", f.Effect == DelayRequest && f.Class == Writes && d > g.TTL*95/100 && d < g.TTL*105/100)
			if i > 0 && f.Target >= 0 && plan[i-1].Target >= 0 && plan[i-1].Target != f.Target {
				together = together || f.Start > 0 && f.Start-plan[i-1].Start < g.TTL/100 && plan[i-1].Effect != f.Effect
			}
		}
		note("one clock at each extreme", fastest && slowest)
		note("latency for the whole run", whole)
		note("clients struck together", together)
	}
	for _, what := range []string{
		"pause of exactly a TTL", "pause just under a TTL", "pause just over a TTL", "suspend of about two TTL",
		"partition that misses a heartbeat", "crash that restarts at once", "crash that restarts late",
		"jump back by days", "jump ahead by milliseconds", "jump by a multiple of a TTL", "certain loss of replies",
		"latency of a TTL", "latency of milliseconds", "one clock at each extreme", "latency for the whole run",
		"clients struck together",
		"requests that are slow", "answers just before the timeout", "answers just after the timeout",
		"writes applied as they are given up", "slow writes with fast reads", "slow reads with fast writes",
		"lost replies of writes only", "watches that miss what happens", "pause before a write", "pause between two requests",
		"crash after a write was sent", "pause just before the lease ends", "partition around a renewal",
		"write kept back for a TTL",
	} {
		if met[what] < seeds/100 {
			t.Errorf("%s: %d times in %d plans", what, met[what], seeds)
		}
	}
}

// A one-way latency above half the timeout would make every request time out.
func TestGenerateCapsWholeRunLatency(t *testing.T) {
	g := fullConfig()
	g.RequestTimeout = 300 * time.Millisecond
	for seed := range uint64(seeds) {
		for _, f := range Generate(newSeeded(seed), g) {
			if f.Effect == Latency && f.Duration == g.Until && 2*time.Duration(f.Amount) >= g.RequestTimeout {
				t.Fatalf("seed %d: %s", seed, f)
			}
		}
	}
}

func TestGenerateFixedClockRate(t *testing.T) {
	for _, ppm := range []int64{50_000, -200} {
		g := fullConfig()
		g.Effects = []Effect{ClockRate}
		g.MaxClockDriftPPM = 0
		g.ClockRatePPM = ppm
		for seed := range uint64(200) {
			lasting := 0
			for _, f := range Generate(newSeeded(seed), g) {
				if f.Amount != ppm {
					t.Fatalf("seed %d: %s, want a rate of %d", seed, f, ppm)
				}
				if f.Duration == g.Until {
					lasting++
				}
			}
			if lasting == g.Clients {
				t.Fatalf("seed %d: all clocks agree for the whole run", seed)
			}
		}
	}
}

func TestGenerateConfigValidate(t *testing.T) {
	for _, c := range []struct {
		change func(*GenerateConfig)
		want   string
	}{
		{func(g *GenerateConfig) {}, ""},
		{func(g *GenerateConfig) { g.Until = 0 }, "Until is 0s"},
		{func(g *GenerateConfig) { g.TTL = -1 }, "TTL is -1ns"},
		{func(g *GenerateConfig) { g.RequestTimeout = -1 }, "RequestTimeout is -1ns"},
		{func(g *GenerateConfig) { g.Clients = 0 }, "Clients is 0 and Effects has clock-offset"},
		{func(g *GenerateConfig) { g.MaxClockDriftPPM = million }, "MaxClockDriftPPM is 1000000"},
		{func(g *GenerateConfig) { g.MaxClockDriftPPM = 0 }, "Effects has clock-rate, which needs one of them"},
		{func(g *GenerateConfig) { g.ClockRatePPM = minRate - 1 }, "ClockRatePPM is -990001"},
		{func(g *GenerateConfig) { g.Effects = []Effect{"latancy"} }, `did you mean "latency"`},
	} {
		g := fullConfig()
		c.change(&g)
		err := g.Validate()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
		// UnsupportedError kinds are omitted, and nothing panics.
		if err := Generate(newSeeded(1), g).Validate(Limits{g.Clients, g.Until}); err != nil {
			t.Error(err)
		}
	}
}

func TestGenerateEveryEffect(t *testing.T) {
	g := GenerateConfig{Effects: []Effect{Latency, Jitter}, Clients: 5, Until: time.Minute, TTL: time.Second, EveryEffect: true}
	for seed := range uint64(200) {
		plan := Generate(newSeeded(seed), g)
		if err := plan.Validate(Limits{Clients: g.Clients, End: g.Until}); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		// More than 30 are drawn, and those that overlap are dropped.
		if len(plan.Effects()) != len(g.Effects) || len(plan) < 20 {
			t.Fatalf("seed %d: %d faults of kinds %v in 60 leases", seed, len(plan), plan.Effects())
		}
	}
}

// BenchmarkGenerate draws a plan with all kinds, as every seed of a sweep does.
func BenchmarkGenerate(b *testing.B) {
	b.ReportAllocs()
	for i := range b.N {
		Generate(newSeeded(uint64(i)), fullConfig())
	}
}
