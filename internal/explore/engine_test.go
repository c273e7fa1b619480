package explore

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload/library"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestResetForgetsUnsupportedFaults(t *testing.T) {
	e := newEngine(library.Workload{}, subjects.Subject{}, scenario.Scenario{Kind: history.KindLibrary, Backend: "nats"}, Config{})
	e.Add(script.Probe{Script: script.Once})
	e.Unsupported["pause"] = "the process is shared"
	e.Reset()
	if len(e.Plan()) > 0 || len(e.Unsupported) > 0 {
		t.Errorf("%d probes are planned; unsupported: %v", len(e.Plan()), e.Unsupported)
	}
}

func TestResetReturnsTheSamplesThatAccuse(t *testing.T) {
	e := testEngine()
	p := script.Probe{Script: script.Once}
	accusing := e.resultOf(p, verdict.Symptom{Kind: verdict.TwoHolders})
	e.addSample(report{result: e.resultOf(p)}, 0)
	e.addSample(report{result: accusing}, 0)
	if kept := e.Reset(); len(kept) != 1 || kept[0] != accusing {
		t.Errorf("kept %v", kept)
	}
}

func TestReplayChoosesWorkloadByKind(t *testing.T) {
	subject, err := registry.Find("reference")
	if err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[history.Kind]string{
		history.KindLibrary: "",
		history.KindTasks:   `the workload "tasks" cannot probe the subject reference`,
		"further":           `no workload has the kind "further"`,
	} {
		s := scenario.Scenario{Kind: kind, Subject: subject.Name, Clients: script.Roles, Locks: 2}.WithDefaults()
		s.Probe = &script.Probe{Script: script.Once}
		_, err := Replay(t.Context(), subject, s)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", kind, err, want)
		}
	}
}
