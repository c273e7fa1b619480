package leader

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestMeasureTakeover(t *testing.T) {
	renews, works := history.Event{At: 10, Op: history.OpRequest}, history.Event{At: 40, Client: 1, Op: history.OpWork}
	exit := func(at int64, phase history.Phase) history.Event {
		return history.Event{At: at, Op: history.OpExit, Phase: phase}
	}
	for name, c := range map[string]struct {
		h       history.Events
		want    scenario.Duration
		crashed bool
	}{
		"a takeover":          {history.Events{renews, exit(20, history.Info), works}, 30, true},
		"no requests":         {history.Events{exit(20, history.Info), works}, 20, true},
		"no takeover":         {history.Events{renews, exit(20, history.Info)}, 0, true},
		"it had given up":     {history.Events{renews, exit(20, history.Fail), exit(30, history.Info), works}, 0, false},
		"it had been deposed": {history.Events{renews, works, exit(50, history.Info)}, 30, false},
	} {
		if got, crashed := measureTakeover(c.h); got != c.want || crashed != c.crashed {
			t.Errorf("%s: got %d, %t", name, got, crashed)
		}
	}
}

func TestOnlyALeaseIsRenewed(t *testing.T) {
	for _, c := range []struct {
		lease history.LeaseKind
		want  bool
	}{{history.Renewed, true}, {"", false}} {
		r := &executor.Result{}
		r.Params.Contract.Lease = c.lease
		r.Scenario.Probe = &script.Probe{Fault: fault.Fault{Effect: fault.Crash, Trigger: fault.Trigger{Class: fault.LockRequests}}}
		if title := (Workload{}).Title(r, verdict.Symptom{Kind: verdict.Stuck}); strings.Contains(title, "renewal") != c.want {
			t.Errorf("%+v: %s", c, title)
		}
	}
}
