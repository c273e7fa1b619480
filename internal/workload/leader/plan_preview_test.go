package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// A previewer is an Explorer that only remembers the previews.
type previewer struct {
	workload.Explorer
	probes []script.Probe
}

func (x *previewer) Preview(probes []script.Probe) { x.probes = append(x.probes, probes...) }

func TestPreviewsAssumeTheLeaseAndNeedAServerOfTheirOwn(t *testing.T) {
	const lease = history.Duration(3 * time.Second)
	for name, c := range map[string]struct {
		backend  string
		declared history.Duration
		measured history.Profile
		previews bool
	}{
		"declared lease":    {"redis", lease, history.Profile{}, true},
		"stated lease":      {"redis", 0, history.Profile{Lease: lease, Deadline: true}, true},
		"the user's server": {"tcp://db:1", lease, history.Profile{}, false},
	} {
		app := &subjects.Application{TTL: c.declared}
		s := scenario.Scenario{Kind: history.KindLeader, Backend: c.backend, Application: app}
		x := new(previewer)
		e := planner{Planner: replica.Planner{
			Exploration: &workload.Exploration{Explorer: x, Subject: subjects.Subject{Application: app}, Scenario: s},
			Calm:        &executor.Result{Scenario: s},
		}}
		e.Calm.Scenario.Probe = &script.Probe{Profile: c.measured}
		e.preview()
		if len(x.probes) > 0 != c.previews {
			t.Fatalf("%s: got %d previews", name, len(x.probes))
		}
		wrong := func(p script.Probe) bool {
			_, likely := workload.Yield(history.KindLeader, p)
			return !likely || p.Profile.Takeover != lease
		}
		if c.previews && (x.probes[0].Name() != "leader/0/crash" || slices.ContainsFunc(x.probes[1:], wrong)) {
			t.Errorf("%s: got the previews %+v", name, x.probes)
		}
	}
}

func TestRacesAtTheStartArePreviewedWithoutALease(t *testing.T) {
	app := new(subjects.Application)
	s := scenario.Scenario{Kind: history.KindLeader, Backend: "postgres", Application: app}
	x := new(previewer)
	e := planner{Planner: replica.Planner{
		Exploration: &workload.Exploration{Explorer: x, Subject: subjects.Subject{Application: app}, Scenario: s},
		Calm:        &executor.Result{Scenario: s, Requests: []wire.Request{{Op: "UPDATE", Sent: 1, Answered: 2}}},
	}}
	e.Calm.Params.End = time.Second
	e.Calm.Scenario.Probe = &script.Probe{Profile: history.Profile{Work: history.Work{Job: true}}}
	e.preview()
	isRace := func(p script.Probe) bool { return p.Name() == "starting/1/delay-request/cuts-in" }
	needsLease := func(p script.Probe) bool { return !racesAtStart(p) }
	if !slices.ContainsFunc(x.probes, isRace) || slices.ContainsFunc(x.probes, needsLease) {
		t.Errorf("got the previews %+v", x.probes)
	}
}
