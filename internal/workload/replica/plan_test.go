package replica

import (
	"context"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
)

// A fakeExplorer plans only the runs that it adopts, and runs nothing.
type fakeExplorer struct {
	workload.Explorer
	plan []workload.Planned
}

func (f *fakeExplorer) Adopt(r *executor.Result)     { f.plan = append(f.plan, adopted{result: r}) }
func (f *fakeExplorer) Plan() []workload.Planned     { return f.plan }
func (f *fakeExplorer) RunAll(context.Context) error { return nil }

type adopted struct {
	workload.Planned
	result *executor.Result
}

func (adopted) Ran() bool                  { return true }
func (x adopted) Result() *executor.Result { return x.result }

func TestRunNotesThatFailuresAreExcused(t *testing.T) {
	for _, failsIfHeld := range []bool{false, true} {
		e := Planner{Exploration: &workload.Exploration{Explorer: new(fakeExplorer), Facts: new(workload.Facts)}}
		e.Calm = new(executor.Result)
		e.Calm.Scenario.Probe = new(script.Probe)
		e.Calm.Scenario.Probe.Profile.Work.FailsIfHeld = failsIfHeld
		if err := e.Run(t.Context(), 0, nil); err != nil {
			t.Fatal(err)
		}
		if noted := strings.Contains(strings.Join(e.Notes, "\n"), "assumed to exit with an error"); noted != failsIfHeld {
			t.Errorf("with FailsIfHeld %t, the notes are %q", failsIfHeld, e.Notes)
		}
	}
}
