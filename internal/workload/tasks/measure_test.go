package tasks

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/sim"
)

// inSeconds returns a history of three replicas, whose times are written in seconds.
func inSeconds(text string) history.Events {
	_, h := historytest.Parse("Clients=3; start! c0 1; start! c1 1; start! c2 1;" + text)
	for i := range h {
		h[i].At *= int64(time.Second)
	}
	return h
}

// A task's lease lasts 2s, and c1 is the scheduler. In the probe, no task begins in the 30s after c1 is killed.
func TestMeasuredFailoverIsAllowed(t *testing.T) {
	const every = history.Duration(time.Second)
	const crash = "task! c0 5- Task=a; cut! c0 6-7; exit! c0 6 info; task! c1 8-9 Task=a;"
	const kill = "cut! c1 41-42; exit! c1 41 info;"
	for name, c := range map[string]struct {
		measured string
		stuck    bool
	}{
		"slow failover": {crash + "task! c1 10-11 Task=b; cut! c1 12-13; exit! c1 12 info; task! c2 44-45 Task=c;", false},
		"fast failover": {crash + "task! c1 10-11 Task=b; cut! c1 12-13; exit! c1 12 info; task! c2 14-15 Task=c;", true},
		"long drain":    {crash + "drain! c0 10-39; task! c1 40-41 Task=b;", true},
	} {
		m := history.Profile{Takeover: 2 * every, Work: history.Work{Every: every}}
		m.Work.Tasks.Failover = measureFailover(inSeconds(c.measured), every)
		p := history.Params{Kind: history.KindTasks, Clients: 3, TTL: 2 * time.Second, End: 72 * time.Second, Profile: &m}
		p.Contract = history.Contract{Lease: history.Renewed, Delivery: history.AtLeastOnce}
		v := linearizability.Check(t.Context(), p, inSeconds("task! c1 39-40 Task=a;"+kill))
		if slices.ContainsFunc(v.Symptoms, func(s verdict.Symptom) bool { return s.Kind == verdict.TakesNoTasks }) != c.stuck {
			t.Errorf("%s: after a failover of %s, the symptoms are %+v", name, m.Work.Tasks.Failover, v.Symptoms)
		}
	}
}

func TestShutdownOfAJobNeedsARival(t *testing.T) {
	signal := fault.Fault{Effect: fault.Terminate}
	for asked, want := range map[time.Duration]bool{11 * time.Second: false, 16 * time.Second: true} {
		r := &executor.Result{History: inSeconds("task! c0 10-15 Task=a"), Firings: []sim.Firing{{Fault: signal, At: 12 * time.Second}}}
		r.Scenario.Probe = &script.Probe{Point: script.Point{Step: Work}, Fault: signal}
		r.Requests = []wire.Request{{Client: 0, Delivered: 9 * time.Second}, {Client: 1, Delivered: asked}}
		if got := lackedRival(r); got != want {
			t.Errorf("the rival asked at %v: got %t", asked, got)
		}
	}
}
