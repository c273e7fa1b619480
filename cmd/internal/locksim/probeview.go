package locksim

import (
	"context"
	"fmt"
	"sync"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
)

// A probeView shows the progress, the messages and the early findings of probes.
type probeView struct {
	out   *output
	meter *explore.Meter
	// stop ends the progress.
	stop func()
	// mu lets one goroutine write at a time.
	mu sync.Mutex
}

// newProbeView begins to show progress. The caller must call stop.
func newProbeView(ctx context.Context, out *output) *probeView {
	v := &probeView{out: out, meter: explore.NewMeter()}
	v.stop = cli.StatusOf(ctx).Follow(func() cli.Reading {
		r := v.meter.Read()
		return cli.Reading{Stage: r.Stage, Detail: r.Detail, Done: r.Done, Total: r.Planned}
	})
	return v
}

// follow returns c with the callbacks that report one call of explore.Run to v. Several such calls may
// run at once, and v then shows the sum of their progress.
func (v *probeView) follow(s scenario.Scenario, c explore.Config) explore.Config {
	c.Notify = v.notify
	c.Progress = v.meter.Source()
	if !scenario.Simulated(s.Backend) { // a simulation ends before a story could be read
		c.Found = func(f finding.Finding) {
			v.mu.Lock()
			defer v.mu.Unlock()
			v.out.tell(f)
		}
	}
	return c
}

// notify shows a message.
func (v *probeView) notify(message string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	fmt.Fprintln(v.out.stderr, humanize.Wrap("locksim: "+cli.Line(message), cli.Width))
}
