package leader

// This file lets a benchmark run a service with a script of its own.

import (
	"context"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// PlayExperiment starts the victim as the leader and the contender as a standby, and then calls
// experiment. It does not call it if a replica fails to start, or if the victim has lost the lead by then.
// s.Probe must have a profile, and no fault. The results are those of [Play].
//
// The seed decides when the standby starts, and so where its polls fall between the leader's renewals.
func PlayExperiment(
	ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind, experiment func(*replica.Group),
) (*executor.Result, error) {
	return play(ctx, app, s, backends, func(g *group) {
		victim, contender := g.Replicas()[script.Victim], g.Replicas()[script.Contender]
		g.startLeader(victim)
		g.WaitBySeed(g.lease)
		g.standBy(contender)
		if g.Stopped() == nil && victim.Status().Exits == 0 && contender.Status().Units == 0 {
			experiment(g.Group)
		}
	})
}
