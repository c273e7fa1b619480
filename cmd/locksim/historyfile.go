package main

import (
	"bufio"
	"context"
	"errors"
	"io"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/jepsen"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/linearizability"
)

// maxEventsInMemory is the longest history that is checked in memory by default.
const maxEventsInMemory = 1_000_000

// historyFile is a history that has been read completely or, if it is long, in part.
type historyFile struct {
	params  history.Params
	history history.Events
	rest    *history.Reader // nil if there is no more
}

// readHistoryFile reads up to limit events of a history, in Lockproof's or Jepsen's format
// and optionally gzipped. A Jepsen history is always read completely.
func readHistoryFile(r io.Reader, limit int) (*historyFile, error) {
	in := bufio.NewReaderSize(r, 64<<10)
	if magic, err := in.Peek(2); err == nil && magic[0] == 0x1f && magic[1] == 0x8b {
		unpacked, err := resultfile.Gunzip(in)
		if err != nil {
			return nil, err
		}
		in = bufio.NewReaderSize(unpacked, 64<<10)
	}
	// This is enough to detect the format: comments before the first map are short.
	begin, err := in.Peek(4 << 10)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	f := &historyFile{}
	if jepsen.Detect(begin) {
		f.params, f.history, err = jepsen.Read(in)
		return f, err
	}
	if f.rest, err = history.NewReader(in); err != nil {
		return nil, err
	}
	for len(f.history) < limit {
		e, err := f.rest.Next()
		if errors.Is(err, io.EOF) {
			f.params, f.rest = f.rest.Params(), nil
			return f, nil
		}
		if err != nil {
			return nil, err
		}
		f.history = append(f.history, e)
	}
	f.params = f.rest.Params()
	return f, nil
}

// check checks the history and stores the verdict in r.
func (f *historyFile) check(ctx context.Context, r *harness.Result) error {
	if f.rest == nil {
		r.Params, r.History = f.params, f.history
		r.Verdict = linearizability.Check(ctx, r.Params, r.History)
		r.Coverage = linearizability.CoverageOf(r.Params, r.History)
		return nil
	}
	s, err := interruptible(ctx, func() (*linearizability.Stream, error) { return f.stream(ctx) })
	if err != nil {
		return err
	}
	r.Verdict, r.Coverage = s.Finish(ctx)
	// The report shows the segment with the violation, if there is one.
	if r.Params, r.History = s.Sample(); r.History == nil {
		r.Params = f.params
	}
	return nil
}

// stream checks the buffered events, and then the rest as it is read.
func (f *historyFile) stream(ctx context.Context) (*linearizability.Stream, error) {
	s := linearizability.NewStream(f.params, 0)
	for _, e := range f.history {
		if !s.Add(ctx, e) {
			return s, nil
		}
	}
	f.history = nil // frees the memory
	for {
		e, err := f.rest.Next()
		if errors.Is(err, io.EOF) {
			return s, nil
		}
		if err != nil {
			return nil, err
		}
		if !s.Add(ctx, e) {
			return s, nil
		}
	}
}
