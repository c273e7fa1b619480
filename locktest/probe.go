package locktest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
)

// probeSubtest is the name of the subtest that probes, and the argument of Faults that selects it.
const probeSubtest = "probe"

// probe runs the probes. It logs their report, with which it fails the test unless the verdict is ok.
func (c *config) probe(ctx context.Context, t *testing.T, subject subjects.Subject) {
	t.Helper()
	config := explore.Config{
		Backends: c.backends(),
		FailFast: c.failFast,
		Notify:   func(message string) { printProgress(t, "\n"+humanize.Wrap(message, logWidth)) },
		Found:    func(f finding.Finding) { tell(t, f) },
	}
	if *probeFlag != "" {
		config.Only = []string{*probeFlag}
	}
	if c.baseline != "" {
		config.Exhaustive = true
		if err := config.ReadBaseline(c.baseline); err != nil {
			t.Fatalf("locktest: Baseline: %v", err)
		}
	}
	if c.ofStore {
		subject.SharedMode = false
		config.Limiter = limiter.NewAtMost(storeProbes)
	}
	base, _ := c.complete(c.base(subject), subject)
	c.announce(t, "probing")
	if testing.Verbose() || c.ofStore {
		meter := explore.NewMeter()
		config.Progress = meter.Source()
		defer logProgress(t, meter)()
	}
	sum, err := explore.Run(ctx, subject, base, config)
	must(ctx, t, err)
	sum.NoteStale(config)
	concludeWith(t, report.Section{Probes: sum}, report.TerminalOptions{Keep: c.replayCall(subject)})
	for _, f := range sum.Findings {
		if c.baseline != "" && f.Fails() && !sum.Interrupted { // a whole run may give the finding another ID
			t.Logf("to accept %q, add to %s:\n%s", f.Title, c.baseline, explore.BaselineLine(f.IDs()))
		}
	}
}

// progressEvery is the time between two lines of progress. Most simulated runs end before the first.
const progressEvery = 15 * time.Second

// announce says what the test does next, if it is to show its progress.
func (c *config) announce(t *testing.T, step string) {
	t.Helper()
	if c.ofStore {
		printProgress(t, step)
	}
}

// printProgress prints text at once. Without -v, the test's log would appear only after a failure, and only
// when all subtests have ended. A text of several lines should begin with a line break.
func printProgress(t *testing.T, text string) {
	t.Helper()
	switch {
	case testing.Verbose():
		t.Log(text)
	case strings.HasPrefix(text, "\n"):
		fmt.Fprintf(os.Stderr, "%s:%s\n", t.Name(), text)
	default:
		fmt.Fprintf(os.Stderr, "%s: %s\n", t.Name(), text)
	}
}

// logProgress logs the meter's reading now and then, until stop is called.
func logProgress(t *testing.T, meter *explore.Meter) (stop func()) {
	stopped := make(chan struct{})
	var logging sync.WaitGroup
	logging.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-time.After(progressEvery):
				printProgress(t, fmt.Sprint(meter.Read()))
			}
		}
	})
	return func() {
		close(stopped)
		logging.Wait()
	}
}
