package locksim

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/lockproof/lockproof/cmd/internal/cli"
)

// Intervals between progress lines. They double, so that a log stays short.
const (
	firstProgressAfter = 2 * time.Second
	maxProgressGap     = time.Minute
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
	mu       sync.Mutex
	progress *mpb.Progress // nil: not a terminal
	bar      *mpb.Bar
	failed   int
	suffix   string
	total    int64
}

func (o *output) progress(what string, total int64) *progressBar {
	f, ok := cli.Terminal(o.stderr)
	if !ok || cli.Dumb() {
		return &progressBar{}
	}
	b := &progressBar{progress: mpb.New(mpb.WithOutput(f), mpb.WithWidth(48)), total: total}
	b.bar = b.progress.AddBar(total, mpb.BarRemoveOnComplete(),
		mpb.PrependDecorators(decor.Name(what+" ")),
		mpb.AppendDecorators(decor.CountersNoUnit("%d/%d"), decor.Any(func(decor.Statistics) string { return b.status() })))
	return b
}

func (b *progressBar) status() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failed == 0 {
		return b.suffix
	}
	return fmt.Sprintf(", %d failed%s", b.failed, b.suffix)
}

// above returns a writer whose lines appear above the bar, or w if there is no bar.
func (b *progressBar) above(w io.Writer) io.Writer {
	if b.progress == nil {
		return w
	}
	return b.progress
}

// setSuffix sets the text after the counters.
func (b *progressBar) setSuffix(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.suffix = text
}

func (b *progressBar) set(done int64, failed int) {
	if b.progress == nil {
		return
	}
	b.mu.Lock()
	b.failed = failed
	b.mu.Unlock()
	b.bar.SetCurrent(done)
}

// tick advances the bar once a second until stop is called. It is for runs of a fixed length.
func (b *progressBar) tick(ctx context.Context) (stop func()) {
	if b.progress == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for n := int64(1); ; n++ {
			select {
			case <-ctx.Done():
				return
			case <-ticker.C:
				b.bar.SetCurrent(min(n, b.total-1))
			}
		}
	}()
	return func() {
		cancel()
		<-done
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
