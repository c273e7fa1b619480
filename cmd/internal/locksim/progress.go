package locksim

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/lockproof/lockproof/cmd/internal/cli"
)

// Intervals between progress lines. They double, so that a log stays short, but not so far that
// the command seems to hang.
const (
	firstProgressAfter = 2 * time.Second
	maxProgressGap     = 30 * time.Second
)

// progressLines returns a function like Printf that writes a line to w only if one
// is due. It is not safe for concurrent use.
func progressLines(w io.Writer) func(format string, args ...any) {
	last, gap := time.Now(), firstProgressAfter
	return func(format string, args ...any) {
		if time.Since(last) >= gap {
			last, gap = time.Now(), min(2*gap, maxProgressGap)
			fmt.Fprintf(w, format+"\n", args...)
		}
	}
}

// progressBar shows progress on standard error if that is a terminal.
type progressBar struct {
	progress *mpb.Progress // nil: not a terminal
	bar      *mpb.Bar
	status   atomic.Value // the string after the counters
}

func (o *output) progress(what string, total int64) *progressBar {
	f, ok := cli.Terminal(o.stderr)
	if !ok || cli.Dumb() {
		return &progressBar{}
	}
	b := &progressBar{progress: mpb.New(mpb.WithOutput(f), mpb.WithWidth(48))}
	b.status.Store("")
	b.bar = b.progress.AddBar(total, mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Name(what+" ")),
		mpb.AppendDecorators(decor.CountersNoUnit("%d/%d"), decor.Any(func(decor.Statistics) string { return b.status.Load().(string) })))
	return b
}

// above returns a writer whose lines appear above the bar, or w if there is no bar.
func (b *progressBar) above(w io.Writer) io.Writer {
	if b.progress == nil {
		return w
	}
	return b.progress
}

// set sets the counters, and the text after them.
func (b *progressBar) set(done int64, failed int, suffix string) {
	if b.progress == nil {
		return
	}
	if failed > 0 {
		suffix = fmt.Sprintf(", %d failed%s", failed, suffix)
	}
	b.status.Store(suffix)
	b.bar.SetCurrent(done)
}

// showTime shows a bar that advances once a second until stop is called. It is for runs of a fixed length.
func (o *output) showTime(what string, length time.Duration) (stop func()) {
	seconds := int64(length / time.Second)
	bar, stopped := o.progress(what, seconds+1), make(chan struct{})
	var ticking sync.WaitGroup
	ticking.Go(func() {
		for n := range seconds {
			select {
			case <-stopped:
				return
			case <-time.After(time.Second):
				bar.set(n+1, 0, "")
			}
		}
	})
	return func() {
		close(stopped)
		ticking.Wait()
		bar.done()
	}
}

// done removes the bar.
func (b *progressBar) done() {
	if b.progress == nil {
		return
	}
	b.bar.Abort(true)
	b.progress.Wait()
}
