package replica

import (
	"context"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/sim"
)

// A stallingExplorer plays runs with a ttl of 1s. In the first few of them, the host stalls for 25s.
type stallingExplorer struct {
	workload.Explorer
	stalled int
	replans int
	// spoil applies the stall to the profile of a run.
	spoil func(*history.Profile)
}

func (*stallingExplorer) Measuring(string) {}

func (x *stallingExplorer) Replan(workload.Guess) { x.replans++ }

func (x *stallingExplorer) Measure(all ...workload.Assignment) func(context.Context) ([]*executor.Result, error) {
	a := all[0]
	r := &executor.Result{Outcome: new(executor.Outcome)}
	r.Scenario.Probe = &a.Probe
	r.Params = history.Params{Kind: history.KindLeader, TTL: time.Second, Profile: &a.Probe.Profile}
	r.Params.Contract.Lease = history.Renewed
	if x.stalled > 0 {
		x.stalled--
		r.Params.Stalls = []history.Stall{{To: 25 * time.Second}}
		x.spoil(&a.Probe.Profile)
	}
	return func(context.Context) ([]*executor.Result, error) { return []*executor.Result{r}, nil }
}

func TestStalledMeasurementCannotPass(t *testing.T) {
	const long = history.Duration(6 * time.Second)
	measureCrash := func(_ context.Context, play PlayFunc, s scenario.Scenario, m *history.Profile, _ bool) (*executor.Result, error) {
		s.Probe = &script.Probe{Script: InTurn}
		s.Probe.Fault.Effect = fault.Crash
		r, err := play(s)
		m.Takeover = r.Scenario.Probe.Profile.Takeover
		return r, err
	}
	for name, spoil := range map[string]func(*history.Profile){
		"renewals": func(m *history.Profile) { m.RenewEvery = history.Duration(time.Second) },
		"work":     func(m *history.Profile) { m.Work.Every = long },
		"standby":  func(m *history.Profile) { m.Work.Ready = 5 * long },
		"takeover": func(m *history.Profile) { m.Takeover = long },
	} {
		for stalled, incomplete := range map[int]bool{2: false, 100: true} {
			x := &stallingExplorer{stalled: stalled, spoil: spoil}
			e := Planner{Exploration: &workload.Exploration{Explorer: x, Facts: new(workload.Facts)}}
			if err := e.MeasureApplication(t.Context(), measureCrash, func() {}, script.Probe.HasFault); err != nil {
				t.Fatal(err)
			}
			if (e.Incomplete != "") != incomplete || !incomplete && e.Profile != (history.Profile{}) {
				t.Errorf("%s, after %d stalled runs: %q, with %+v", name, stalled, e.Incomplete, e.Profile)
			}
			if incomplete && x.replans == 0 {
				t.Errorf("%s: the early probes went on beside the repeated measurement", name)
			}
		}
	}
}

func TestStartThatKeepsTheHostBusyIsMeasuredOnce(t *testing.T) {
	calm := &executor.Result{Params: history.Params{TTL: time.Second, Stalls: []history.Stall{{To: 4 * time.Second}}}}
	calm.Scenario.Probe = &script.Probe{Profile: history.Profile{Work: history.Work{Startup: history.Duration(4 * time.Second)}}}
	if spoilsProfile(calm) {
		t.Error("a start of 4s that counts as one stall has spoiled the profile")
	}
}

func TestOnlyStallsWithinATakeoverSpoilIt(t *testing.T) {
	const s = time.Second
	for stall, want := range map[history.Stall]bool{{To: 4 * s}: false, {From: 5 * s, To: 7 * s}: true} {
		crash := &executor.Result{Params: history.Params{Kind: history.KindLeader, TTL: s, Stalls: []history.Stall{stall}}}
		crash.History = history.Events{{Op: history.OpRequest, At: int64(5 * s)}}
		crash.Firings = []sim.Firing{{At: 7 * s}}
		if got := spoilsTakeover(crash, history.Profile{Takeover: history.Duration(3 * s)}); got != want {
			t.Errorf("with the stall %v: got %t", stall, got)
		}
	}
}
