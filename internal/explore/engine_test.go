package explore

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects/registry"
)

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
