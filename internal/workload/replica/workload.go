package replica

// This file has the parts of a workload.Workload that are the same for all applications.

import (
	"context"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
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
type Play func(
	ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind, l *Limiter,
) (*executor.Result, error)

// NewPlayer returns a player for the application s.Subject. The player calls the function "play" for
// each probe. It passes the same Limiter every time, so that the probes together do not overload the
// host.
func NewPlayer(s workload.Setting, play Play) workload.Player {
	limiter := &Limiter{Busy: s.Busy}
	limited := func(
		ctx context.Context, subject subjects.Subject, probe scenario.Scenario, backends []backend.Kind,
	) (*executor.Result, error) {
		return play(ctx, subject.Application, probe, backends, limiter)
	}
	return player{Player: workload.NewPlayer(s, limited), limiter: limiter}
}

// A player is the workload.Player of an application. Each probe has a server and processes of its
// own, which end with the probe. No probe therefore has to wait for a particular server or process,
// so the player keeps them all in one scheduling class, workload.MainLane.
type player struct {
	workload.Player
	limiter *Limiter
}

func (p player) Workers(s scenario.Scenario, _ executor.Placement) int { return p.limiter.Workers(s) }

func (player) Isolated() bool { return true }
