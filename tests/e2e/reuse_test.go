//go:build sdk

package e2e_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/servers"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Each probe looks in all namespaces for what the others have left, and then leaves something itself.
func TestNoProbeSeesWhatAnotherLeftOnKubernetes(t *testing.T) {
	const inside, outside = "kubectl create configmap leftover", "kubectl create configmap leftover -n default"
	probes := []struct {
		setup, command, load string
		placement            executor.Placement
		server               int // numbered in the order of their first use
	}{
		{setup: inside, placement: executor.Reused, server: 0},
		{command: inside, placement: executor.Reused, server: 0},
		{placement: executor.Fresh, server: 1},
		{command: outside, placement: executor.Reused, server: 0},
		{setup: outside, placement: executor.Reused, server: 2},
		{load: outside, placement: executor.Reused, server: 3},
		{placement: executor.Reused, server: 4},
	}
	for name, c := range map[string]struct {
		find   func(testing.TB, string) backend.Kind
		probes int
	}{"servers": {servers.Backend, len(probes)}, "sdk": {sdk.Backend, 2}} {
		t.Run(name, func(t *testing.T) {
			liveTest(t)
			kind := c.find(t, backend.Kubernetes)
			if _, err := exec.LookPath("kubectl"); err != nil || kind.Foreign() {
				t.Skip("the test needs kubectl, and servers of its own")
			}
			app := new(subjects.Application)
			player := replica.NewPlayer(workload.Setting{
				Subject: subjects.Subject{Spec: subject.Spec{Name: scenario.ApplicationPrefix + "test"}, Application: app},
				Backend: kind.Name, Backends: []backend.Kind{kind},
			}, runCommands)
			defer player.Close()
			var seen []string
			for i, p := range probes[:c.probes] {
				dir := t.TempDir()
				*app = subjects.Application{
					Setup: "set -e; kubectl get configmaps -A >" + dir + "/saw; cp {dir}/ca.crt " + dir + "; " + p.setup,
					Load:  "set -e\n" + p.load + "\necho done; sleep 600", Command: []string{"sh", "-ec", p.command + "\necho done; sleep 600"},
				}
				s := scenario.Scenario{
					Kind: history.KindLeader, Subject: scenario.ApplicationPrefix + "test", Backend: kind.Name,
					Clients: script.Roles, Probe: &script.Probe{Script: replica.InTurn}, Application: app,
				}.WithDefaults()
				if _, err := player.Play(t.Context(), s, workload.Assignment{Placement: p.placement}); err != nil {
					t.Fatalf("probe %d: %v", i, err)
				}
				if saw := readFile(t, dir, "saw"); strings.Contains(saw, "leftover") {
					t.Errorf("probe %d saw\n%s", i, saw)
				}
				authority := readFile(t, dir, "ca.crt") // which each server has of its own
				if !slices.Contains(seen, authority) {
					seen = append(seen, authority)
				}
				if got := slices.Index(seen, authority); got != p.server {
					t.Errorf("probe %d had server %d, want %d", i, got, p.server)
				}
			}
		})
	}
}

// runCommands is a replica.Play that waits until one replica and the load have printed "done".
func runCommands(ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind) (*executor.Result, error) {
	g, err := replica.NewGroup(app, s, func(s scenario.Scenario) history.Params { return replica.Params(s.Kind, s, s.TTL) })
	if err != nil {
		return nil, err
	}
	classifier, err := replica.NewClassifier("done", history.Work{}, g.Secrets())
	if err != nil {
		return nil, err
	}
	done := make(chan struct{}, 2)
	read := func(line string) {
		if line == "done" {
			done <- struct{}{}
			g.Driver().Notify()
		}
	}
	return g.Play(ctx, backends, replica.Hooks{
		Classifier: classifier,
		ClassOf:    func(wire.Request) (none fault.Class) { return none },
		Line:       func(_ *replica.Replica, line string) (history.Op, bool) { read(line); return history.OpOutput, true },
		LoadLine:   read,
		Request:    func(wire.Request) bool { return true },
		Assess:     func(*executor.Result) {},
		Script: func() {
			first := g.Replicas()[0]
			first.Start()
			if !g.Until(replica.FirstStartLimit, func() bool { return len(done) == cap(done) }) {
				g.Stop(g.Failure(first, "the commands did not succeed"))
			}
		},
	})
}

func readFile(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
