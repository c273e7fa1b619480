package main

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/lockproof/lockproof/cmd/internal/cli"
)

// steps shows the current step of tune, if standard error is a terminal.
type steps struct {
	out  io.Writer // nil if not a terminal
	last string
}

func (o *output) steps() *steps {
	if _, ok := cli.Terminal(o.stderr); !ok {
		return &steps{}
	}
	return &steps{out: o.stderr}
}

func (s *steps) set(done, total int, what string) {
	if s.out == nil {
		return
	}
	line := fmt.Sprintf("%s %d/%d", what, done, total)
	fmt.Fprintf(s.out, "\r%-*s", len(s.last), line)
	s.last = line
}

func (s *steps) done() {
	if s.last != "" {
		fmt.Fprintf(s.out, "\r%*s\r", len(s.last), "")
	}
}

// bar is a progress bar that is shown only on a terminal.
type bar struct {
	mu       sync.Mutex
	what     string
	out      *os.File // nil if not a terminal
	progress *mpb.Progress
	bar      *mpb.Bar
}

func (o *output) progress(what string) *bar {
	f, ok := cli.Terminal(o.stderr)
	if !ok || cli.Dumb() {
		return &bar{}
	}
	return &bar{what: what, out: f}
}

// set updates the elapsed and total time.
func (b *bar) set(done, total time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.out == nil {
		return
	}
	if b.progress == nil {
		b.progress = mpb.New(mpb.WithOutput(b.out), mpb.WithWidth(48))
		b.bar = b.progress.AddBar(int64(total/time.Second)+1, mpb.BarRemoveOnComplete(),
			mpb.PrependDecorators(decor.Name(b.what+" ")), mpb.AppendDecorators(decor.CountersNoUnit("%d/%d s")))
	}
	b.bar.SetCurrent(int64(done / time.Second))
}

// done removes the bar.
func (b *bar) done() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.progress != nil {
		b.bar.Abort(true)
		b.progress.Wait()
	}
}
