package replica

// This file has the parts of a workload.Workload that are the same for all applications.

import (
	"context"
	"strings"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
)

// Defaults is like workload.Defaults, for a workload whose subjects are applications.
type Defaults struct{ workload.Defaults }

// Prepare puts the application into the scenario, without its secrets, because the scenario is later
// saved in files and reports.
func (Defaults) Prepare(subject subjects.Subject, s *scenario.Scenario) {
	s.Application = WithoutSecrets(subject.Application)
}

// A Play plays the probe s.Probe of the application app, as leader.Play and tasks.Play do.
type Play func(ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind) (*executor.Result, error)

// NewPlayer returns a player for the application s.Subject. The player calls the play function for
// each probe. A probe with the placement executor.Fresh gets a new server. Any other may get one that
// was cleared after an earlier probe; see backend.Pool.
func NewPlayer(s workload.Setting, play Play) workload.Player {
	return &applicationPlayer{setting: s, play: play}
}

// An applicationPlayer is the workload.Player of an application. Each probe has processes of its own,
// which end with the probe. Normally it also has a server to itself, which is new or as good as new.
type applicationPlayer struct {
	setting workload.Setting
	play    Play
	servers backend.Pool
}

func (p *applicationPlayer) Play(ctx context.Context, s scenario.Scenario, a workload.Assignment) (*executor.Result, error) {
	backends := p.setting.Backends
	// Time is skipped only while all processes sleep, so an idle server would hold up the probes of others.
	if a.Placement != executor.Fresh && !faketime.Skipping() {
		backends = p.servers.Reusing(backends)
	}
	return p.play(ctx, p.setting.Subject.Application, s, backends)
}

func (p *applicationPlayer) Close() error { return p.servers.Close() }

func (p *applicationPlayer) Lane(script.Probe) workload.Lane {
	if Collide(p.setting.Subject.Application, p.setting.Backend, p.setting.Backends) {
		return workload.ServerLane
	}
	return workload.MainLane
}

// Collide reports whether the probes of app on the named backend must run one at a time.
//
// All probes may have the same server, such as the one at tcp://db:5432 or the cluster that kind has created.
// Replicas of different probes would then compete for the same lock or tasks. They do not if the command has the
// placeholder {lock}, because it becomes a different name in each probe.
func Collide(app *subjects.Application, backendName string, backends []backend.Kind) bool {
	k, _ := backend.Find(backends, backendName) // playing a probe reports an unknown one
	return k.Foreign() && !strings.Contains(strings.Join(app.Command, " "), "{lock}")
}
