package locktest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/safefile"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Replay plays the race file at path (docs/reference/races.md) against the lock that spec describes, and logs
// its story. It measures nothing first, so it takes about as long as the race does.
//
// The test fails if the race shows a violation, if a call has another result than the file expects, if a step
// is never reached, or if the file has a mistake. As in [Run], a warning or a limitation is only logged.
//
// The race runs in the simulator, unless the options include [On] or [OnServer]. [Settings] overrides the
// settings of the file. Any other option fails the test.
func Replay(t *testing.T, spec subject.Spec, path string, options ...Option) {
	t.Helper()
	c, race := openRace(t, path, options)
	c.replay(t, subjects.Subject{Spec: spec}, path, race)
}

// ReplayProgram is like [Replay], for a lock that is a separate program, as in [RunProgram]. Such a lock can also
// be paused and killed. The options must include [On] or [OnServer].
func ReplayProgram(t *testing.T, command []string, path string, options ...Option) {
	t.Helper()
	c, race := openRace(t, path, options)
	c.replay(t, c.program(t, command), path, race)
}

// openRace reads a race file, and applies the options. The file comes first, so that its mistakes show even
// where a missing server skips the test.
func openRace(t *testing.T, path string, options []Option) (*config, *racefile.Race) {
	t.Helper()
	file, err := safefile.ReadFile(path, racefile.MaxSize)
	if err != nil {
		t.Fatalf("locktest: %v", err)
	}
	race, err := racefile.Parse(file)
	if mistake, ok := errors.AsType[*racefile.Error](err); ok {
		t.Fatalf("\n%s:%d: %.60q\n%s", path, mistake.Line, mistake.Text, wrapLines(mistake.Err.Error()))
	} else if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	c := &config{backendName: scenario.BackendSim, ofRace: true}
	c.apply(t, options)
	return c, race
}

// replay plays a race, and reports it.
func (c *config) replay(t *testing.T, subject subjects.Subject, path string, race *racefile.Race) {
	t.Helper()
	base := scenario.Scenario{Backend: c.backendName}
	if c.backend != nil {
		base.Backend = c.backend.Name
	}
	for _, edit := range c.edits {
		edit(&base)
	}
	name := strings.TrimSuffix(filepath.Base(path), racefile.Extension)
	c.timed(t, func(ctx context.Context) {
		t.Helper()
		r, err := explore.PlayRace(ctx, subject, base, name, race, false, c.backends()...)
		if err != nil && (r == nil || !r.Interrupted) { // a race that was cut short has a story so far
			must(ctx, t, fmt.Errorf("%s: %w", path, err))
		}
		conclude(t, report.Section{Result: r})
	})
}

// replayCall returns the call that plays a finding's race against the test's lock, or "" for the test of a store.
func (c *config) replayCall(subject subjects.Subject) string {
	if c.ofStore {
		return ""
	}
	call := "locktest.Replay(t, spec"
	if subject.Program != nil {
		call = "locktest.ReplayProgram(t, command"
	}
	call += fmt.Sprintf(", %q", "testdata/"+report.RaceFile)
	if c.backendOption != "" {
		call += ", " + c.backendOption
	}
	return call + ")"
}
