// Package races has the known races of published locks, and plays them. Each is a race file in the folder
// "files", which is played against our model of the library (see package models). Begin with [Race].
package races

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Race is a way in which a published lock fails.
type Race struct {
	// Name identifies the race, such as "nats-get-put".
	Name string
	// File has the steps. The first paragraph of its comment describes the race, and the second explains it.
	File *racefile.Race
	// Subject is the model that has the race.
	Subject subjects.Subject
	// Symptom is the violation that the checker must then find.
	Symptom verdict.SymptomKind
	// Correction is nil unless we have a model without the race.
	Correction *Correction
	// Server, if set, is the backend of the library's own store, on which the race can be played too.
	Server string
}

// A Correction is a change to a protocol that removes a race.
type Correction struct {
	// Subject is the model with the change.
	Subject subjects.Subject
	// Explain says what was changed, and how the race then goes.
	Explain string
}

// Find returns the race with the given name.
func Find(name string) (Race, bool) {
	for _, r := range All() {
		if r.Name == name {
			return r, true
		}
	}
	return Race{}, false
}

// A Result has the runs of a race on one backend.
type Result struct {
	Race
	// Run is that of the model. Corrected is that of its Correction, or nil if it has none.
	Run, Corrected *executor.Result
}

// Occurred reports whether the run of the model shows the race.
func (r *Result) Occurred() bool {
	return slices.ContainsFunc(r.Run.Verdict.Symptoms, func(s verdict.Symptom) bool {
		return s.Kind == r.Symptom && s.Grade == verdict.GradeViolation && !s.Undecided
	})
}

// Play plays r with its model, and with the correction. backends must contain the named
// backend, unless that is scenario.BackendSim. If ctx ends first, Play returns its error.
func (r Race) Play(ctx context.Context, backendName string, backends ...backend.Kind) (*Result, error) {
	result := &Result{Race: r}
	var runErr, correctedErr error
	var both sync.WaitGroup // a live run mostly waits
	both.Go(func() { result.Run, runErr = r.play(ctx, r.Subject, backendName, backends) })
	if c := r.Correction; c != nil {
		both.Go(func() { result.Corrected, correctedErr = r.play(ctx, c.Subject, backendName, backends) })
	}
	both.Wait()
	if err := cmp.Or(ctx.Err(), runErr, correctedErr); err != nil {
		return nil, err
	}
	return result, nil
}

func (r Race) play(ctx context.Context, subject subjects.Subject, backendName string, backends []backend.Kind) (*executor.Result, error) {
	return explore.PlayRace(ctx, subject, scenario.Scenario{Backend: backendName}, r.Name, r.File, false, backends...)
}

// Explanation returns the comment of the file, without its summary.
func (r Race) Explanation() string {
	_, rest, _ := strings.Cut(r.File.Comment, "\n")
	return rest
}
