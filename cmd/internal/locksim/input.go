package locksim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/safefile"
)

// stdinPath is the path that means standard input.
const stdinPath = "-"

// openInput opens a regular file, or standard input for "-".
func openInput(path string) (io.ReadCloser, error) {
	if path == stdinPath {
		return io.NopCloser(os.Stdin), nil
	}
	f, err := safefile.Open(path)
	if errors.Is(err, safefile.ErrNotRegular) {
		return nil, fmt.Errorf("%w; use - for standard input", err)
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// protectInputs prevents the result files from overwriting inputs, which may be files, run
// folders or "-". It skips empty names.
func protectInputs(files *safefile.Set, inputs ...string) error {
	for _, path := range inputs {
		var err error
		switch path {
		case "":
		case stdinPath:
			err = files.ProtectStream("standard input", os.Stdin)
		default:
			err = files.Protect("the input", path,
				filepath.Join(path, report.ScenarioFile), filepath.Join(path, report.HistoryFile), filepath.Join(path, report.VerdictFile))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// interruptible calls read and returns its result, or the context's error as soon as
// the context ends. A blocked read cannot be stopped, so its goroutine then remains
// until the process ends.
func interruptible[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	done := make(chan answer, 1)
	go func() {
		value, err := read()
		done <- answer{value, err}
	}()
	select {
	case a := <-done:
		return a.value, a.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}

// maxScenarioSize bounds a scenario file. Lockproof never writes a larger one.
const maxScenarioSize = 16 << 20

func readScenario(ctx context.Context, path string) (scenario.Scenario, error) {
	f, err := openInput(path)
	if err != nil {
		return scenario.Scenario{}, err
	}
	defer f.Close()
	b, err := interruptible(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(f, maxScenarioSize+1)) })
	if err != nil {
		return scenario.Scenario{}, err
	}
	if len(b) > maxScenarioSize {
		return scenario.Scenario{}, fmt.Errorf("%s is larger than %d bytes", path, maxScenarioSize)
	}
	s, err := scenario.Decode(b)
	if unknown := lookup.CheckBackend(s.Backend); err != nil && s.Backend != "" && unknown != nil {
		err = unknown // the other errors assume a live backend
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}
