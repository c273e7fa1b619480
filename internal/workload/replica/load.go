package replica

// This file runs the load: the user's --load command, which gives the replicas something to do.
//
// A workload can make the load wait (see Hooks.LoadMustWait), for example because the replicas are
// far behind with their tasks.

import (
	"context"
	"errors"
	"time"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/workload/timing"
)

// runLoad runs the load command, and runs it again whenever it exits, until ctx ends. It returns at
// once if the application has no load.
func (g *Group) runLoad(ctx context.Context, env *environment) {
	for g.app.Load != "" && ctx.Err() == nil {
		if !g.loadMustWait() {
			// Other errors are ignored, because a fault of the server may well make the load fail.
			if err := g.shell(ctx, env, g.app.Load, g.readLoad); errors.Is(err, live.ErrTooMuchOutput) {
				g.d.World().Fail(refuseOutput("--load", err))
				return
			}
		}
		g.d.Sleep(repeatDelay)
	}
}

// throttle waits until the command p exits. Meanwhile it suspends p whenever g.loadMustWait returns
// true, and resumes p afterwards. It does not kill p and start it again, because a load may number
// its tasks with a counter. A new process would then submit the same IDs again.
func (g *Group) throttle(p *live.Process) {
	pollInterval := timing.LoadPoll(g.lease)
	// Do not suspend the command in its first second, so that a short command runs to its end. Such a
	// command is held back between its runs instead: runLoad does not start it again while the load
	// must wait.
	for delay := time.Second; ; delay = pollInterval {
		select {
		case <-p.Done():
			return
		case <-time.After(delay):
		}
		switch wait := g.loadMustWait(); {
		case wait == p.Stopped():
			// The command is already in the right state.
		case wait:
			p.Stop()
		default:
			p.Continue()
		}
	}
}

// loadMustWait reports whether the workload wants the load to be suspended for now.
func (g *Group) loadMustWait() bool { return g.hooks.LoadMustWait != nil && g.hooks.LoadMustWait() }

// readLoad passes a line of the load's output to the workload, if the workload has asked for the
// load's output.
func (g *Group) readLoad(line string) {
	if g.hooks.LoadLine != nil {
		g.hooks.LoadLine(child.Head(line))
	}
}
