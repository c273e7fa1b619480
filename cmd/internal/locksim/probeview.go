package locksim

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
)

const (
	// progressWidth is the width of progress and messages, in columns.
	progressWidth = 80
	// minGauge and maxGauge bound the number of columns between the brackets of the bar of a probeView.
	minGauge, maxGauge = 4, 20
)

// A probeView shows the progress, the messages and the early findings of probes. The progress goes
// to standard error: as a bar on a terminal, and otherwise in lines that become less frequent. It
// follows the clock, so it goes on while no probe ends.
type probeView struct {
	out   *output
	meter *explore.Meter
	bar   *progressBar
	// mu lets one goroutine write at a time.
	mu sync.Mutex
	// stopped is closed to end the goroutine that writes lines, for which ticking waits.
	stopped chan struct{}
	ticking sync.WaitGroup
}

// newProbeView begins to show progress. The caller must call stop before it prints anything else.
func newProbeView(out *output) *probeView {
	v := &probeView{out: out, meter: explore.NewMeter(), bar: &progressBar{}, stopped: make(chan struct{})}
	terminal, ok := cli.Terminal(out.stderr)
	if !ok || cli.Dumb() {
		v.ticking.Go(v.writeLines)
		return v
	}
	v.bar.progress = mpb.New(mpb.WithOutput(terminal))
	v.bar.bar = v.bar.progress.MustAdd(0, mpb.BarFillerFunc(func(w io.Writer, s decor.Statistics) error {
		_, err := io.WriteString(w, barLine(v.meter.Read(), min(s.AvailableWidth, progressWidth)))
		return err
	}), mpb.BarFillerTrim())
	return v
}

// barLine returns r with a bar, in at most width columns. The bar gets the room that the words leave.
func barLine(r explore.Reading, width int) string {
	gauge := min(maxGauge, width-humanize.Columns(r.Stage+" [] "+r.Detail))
	if r.Planned == 0 || gauge < minGauge {
		return humanize.Shorten(r.String(), width)
	}
	filled := strings.Repeat("=", gauge*r.Done/r.Planned)
	return fmt.Sprintf("%s [%-*s] %s", r.Stage, gauge, filled, r.Detail)
}

// writeLines writes a line of progress whenever one is due, until v is stopped.
func (v *probeView) writeLines() {
	printf := progressLines(v.out.stderr)
	for {
		select {
		case <-v.stopped:
			return
		case <-time.After(time.Second):
		}
		v.mu.Lock()
		printf("%s", humanize.Shorten(v.meter.Read().String(), progressWidth))
		v.mu.Unlock()
	}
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
			v.out.tell(v.bar, f)
		}
	}
	return c
}

// notify shows a message above the bar.
func (v *probeView) notify(message string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	fmt.Fprintln(v.bar.above(v.out.stderr), humanize.Wrap("locksim: "+cli.Line(message), progressWidth))
}

// stop ends the progress, and removes the bar.
func (v *probeView) stop() {
	close(v.stopped)
	v.ticking.Wait()
	v.bar.done()
}
