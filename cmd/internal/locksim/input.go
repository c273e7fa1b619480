package locksim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/textfile"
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

// maxInputSize bounds a scenario or a race file. Lockproof never writes a larger one.
const maxInputSize = 16 << 20

// readInput reads a scenario or a race file.
func readInput(ctx context.Context, path string) ([]byte, error) {
	f, err := openInput(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := interruptible(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(f, maxInputSize+1)) })
	if err == nil && len(b) > maxInputSize {
		err = fmt.Errorf("%s is larger than %d bytes", path, maxInputSize)
	}
	return b, err
}

// isScenario reports whether a file is a scenario, and not a race. Its name says so or else, as for
// standard input, whether it begins as JSON does.
func isScenario(path string, file []byte) bool {
	switch strings.ToLower(filepath.Ext(path)) {
	case racefile.Extension:
		return false
	case ".json":
		return true
	}
	text, _ := textfile.Text(file) // either reader reports that error
	return bytes.HasPrefix(bytes.TrimSpace(text), []byte("{"))
}

func decodeScenario(path string, b []byte) (scenario.Scenario, error) {
	s, err := scenario.Decode(b)
	if unknown := lookup.CheckBackend(s.Backend); err != nil && s.Backend != "" && unknown != nil {
		err = unknown // the other errors assume a live backend
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}
