package locktest

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/subjects"
)

// probeSubtest is the name of the subtest that probes, and the argument of Faults that selects it.
const probeSubtest = "probe"

// probe runs the probes. It logs their report, with which it fails the test unless the verdict is ok.
func (c *config) probe(t *testing.T, subject subjects.Subject) {
	t.Helper()
	if *seedFlag != 0 {
		t.Skip("-locktest.seed selects only a seed")
	}
	config := explore.Config{Notify: func(message string) { t.Log(message) }, FailFast: c.ofStore}
	if c.backend != nil {
		config.Backends = []backend.Kind{*c.backend}
	}
	if *probeFlag != "" {
		config.Only = []string{*probeFlag}
	}
	if c.baseline != "" {
		config.Exhaustive = true
		var err error
		if config.Accepted, config.AcceptedFindings, err = explore.ReadBaseline(c.baseline); err != nil {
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
	sum, err := explore.Run(t.Context(), subject, base, config)
	if err != nil {
		t.Fatal(err)
	}
	sum.NoteStale(config)
	conclude(t, report.Section{Probes: sum})
	for _, f := range sum.Findings {
		if c.baseline != "" && f.Fails() {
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

// printProgress prints a line at once. Without -v, a line of the test's log would appear only after a failure.
func printProgress(t *testing.T, line string) {
	t.Helper()
	if testing.Verbose() {
		t.Log(line)
	} else {
		fmt.Fprintf(os.Stderr, "%s: %s\n", t.Name(), line)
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
