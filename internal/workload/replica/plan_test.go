package replica

import (
	"context"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
)

// A fakeExplorer runs nothing. Each of its probes has the same result.
type fakeExplorer struct {
	workload.Explorer
	result *executor.Result
	plan   []workload.Planned
}

func (f *fakeExplorer) Add(script.Probe) workload.Planned {
	f.plan = append(f.plan, played{result: f.result})
	return f.plan[len(f.plan)-1]
}

func (f *fakeExplorer) Plan() []workload.Planned     { return f.plan }
func (f *fakeExplorer) Replan(workload.Guess)        { f.plan = nil }
func (f *fakeExplorer) RunAll(context.Context) error { return nil }

type played struct {
	workload.Planned
	result *executor.Result
}

func (played) Ran() bool                  { return true }
func (x played) Result() *executor.Result { return x.result }

func TestRunNotesThatFailuresAreExcused(t *testing.T) {
	for _, failsIfHeld := range []bool{false, true} {
		e := Planner{Calm: new(executor.Result), fails: true}
		e.Exploration = &workload.Exploration{Explorer: &fakeExplorer{result: e.Calm}, Facts: new(workload.Facts)}
		e.Calm.Scenario.Probe = new(script.Probe)
		e.Calm.Scenario.Probe.Profile.Work.FailsIfHeld = failsIfHeld
		if err := e.Run(t.Context(), 0, nil); err != nil {
			t.Fatal(err)
		}
		if noted := strings.Contains(strings.Join(e.Notes, "\n"), "exits with an error"); noted != failsIfHeld {
			t.Errorf("with FailsIfHeld %t, the notes are %q", failsIfHeld, e.Notes)
		}
	}
}
