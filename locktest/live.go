package locktest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
)

// Defaults of a live run. The options Settings, Duration and Clients override them.
const (
	liveTTL      = 2 * time.Second
	liveDuration = 12 * time.Second
	liveClients  = 3
)

// runLive runs a subtest on a real server.
func (c *config) runLive(ctx context.Context, t *testing.T, subject subjects.Subject, faults string) {
	t.Helper()
	kinds, omitted, err := world.LiveKinds(faults, *c.backend, subject)
	if err != nil {
		t.Fatal(err)
	}
	if len(omitted) > 0 {
		t.Logf("not tested, since they cannot be injected here: %v", omitted)
	}
	if slices.Contains(omitted, fault.ClockOffset) && subject.Program != nil {
		if err := scenario.ProgramFaultError(fault.ClockOffset, subject.Program); err != nil {
			t.Logf("not tested: %s and %s: %v", fault.ClockOffset, fault.ClockJump, err)
		}
	}
	base := c.base(subject)
	base.Kinds = kinds
	base, needsLongHolds := c.complete(base, subject)
	if needsLongHolds {
		base.Workload.HoldMax = 4 * base.TTL
	}
	c.runLiveSeeds(ctx, t, subject, base)
}

// runLiveSeeds runs one seed after another, until one does not pass.
func (c *config) runLiveSeeds(ctx context.Context, t *testing.T, subject subjects.Subject, base scenario.Scenario) {
	t.Helper()
	first, count, budget := c.seedRange(1)
	start := time.Now()
	unfired := base.Plan
	for n, more := 0, true; more; n++ {
		r := c.runLiveSeed(ctx, t, subject, base, first+uint64(n))
		section := report.Section{Summary: search.Summarize(r)}
		misses := slices.DeleteFunc(r.Misses, func(m executor.Miss) bool { return !slices.Contains(unfired, m.Fault) })
		unfired = nil
		for _, m := range misses {
			unfired = append(unfired, m.Fault)
		}
		more = n+1 < count || count == 0 && time.Since(start) < budget
		if !more && !r.Interrupted {
			section.Misses = misses // until now, a later seed could have fired them
		}
		if f, ok := finding.OfRun(r); ok && f.Fails() && !testing.Verbose() { // with -v, the report appears at once
			tell(t, f)
		}
		if !concludeWith(t, section, report.TerminalOptions{}) || ctx.Err() != nil {
			return
		}
	}
}

// runLiveSeed runs one seed.
func (c *config) runLiveSeed(ctx context.Context, t *testing.T, subject subjects.Subject, base scenario.Scenario, seed uint64) *executor.Result {
	t.Helper()
	drawn := base
	drawn.Seed = seed
	if len(base.Plan) == 0 {
		var err error
		if drawn, err = base.Draw(subject, seed, 0); err != nil {
			t.Fatal(err)
		}
	}
	c.announce(t, fmt.Sprintf("running seed %d, for about %s", seed, drawn.Length().Round(time.Second)))
	r, err := random.Run(ctx, subject, drawn, *c.backend)
	if err != nil {
		must(ctx, t, fmt.Errorf("seed %d: %w", seed, err))
	}
	return r
}
