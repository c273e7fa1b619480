package locksim

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// shrinkCampaign shrinks the failures of s, after it has saved and shown them.
func (o *output) shrinkCampaign(ctx context.Context, subject subjects.Subject, s *search.Summary) {
	defer tuneGC()()
	defer beginShrinking(ctx).End()
	o.noteEarlyEnd(ctx, s.Shrink(ctx, subject, func() { o.announceShrinking(report.Section{Summary: s}) }))
	for _, m := range s.Mechanisms {
		explore.Retell(ctx, subject, cmp.Or(m.Shrunk, m.Run))
	}
}

// shrinkRun reports the smallest scenario that fails as r does.
func (o *output) shrinkRun(ctx context.Context, subject subjects.Subject, r *executor.Result) error {
	if r.Verdict.Verdict != verdict.Violation {
		return fmt.Errorf("the run does not fail, so it cannot be shrunk: its verdict is %s", r.Verdict.Verdict)
	}
	o.announceShrinking(report.Section{Summary: search.Summarize(r)})
	stage := beginShrinking(ctx)
	small, err := search.Shrink(ctx, subject, r)
	explore.Retell(ctx, subject, small)
	stage.End()
	o.noteEarlyEnd(ctx, err)
	was, is := r.Scenario, small.Scenario
	fmt.Fprintf(o.stderr, "faults: %d -> %d, duration: %s -> %s, clients: %d -> %d\n", len(was.Plan), len(is.Plan),
		humanize.Duration(was.Duration.D()), humanize.Duration(is.Duration.D()), was.Clients, is.Clients)
	return o.finish([]report.Section{{Summary: search.Summarize(small)}})
}

// beginShrinking begins the stage of shrinking, of which only the limit is known.
func beginShrinking(ctx context.Context) *cli.Stage {
	return cli.StatusOf(ctx).Begin("shrinking", cli.Progress{What: "what has failed", Deadline: time.Now().Add(search.ShrinkLimit)})
}

// announceShrinking saves and shows the failures of s as they were found, so that they outlive a
// command that is killed. It ignores errors, because finish reports those of the final result.
func (o *output) announceShrinking(s report.Section) {
	early := *o
	if o.flags.dir != "" { // --out is for the final result
		early.flags.dir = filepath.Clean(o.flags.dir) + "-unshrunk"
	}
	s.Repeat = o.repeat
	_ = early.writeFolder(&s)
	fmt.Fprintln(o.stderr, report.BeforeShrinking(terminalOptions(o.stderr), s))
}

// noteEarlyEnd tells the user if shrinking has stopped early, which err reports.
func (o *output) noteEarlyEnd(ctx context.Context, err error) {
	switch {
	case err != nil && ctx.Err() != nil:
		fmt.Fprintln(o.stderr, "shrinking was interrupted; this is the smallest failing run so far")
	case err != nil:
		fmt.Fprintln(o.stderr, "shrinking ran out of time; this is the smallest failing run so far")
	}
}
