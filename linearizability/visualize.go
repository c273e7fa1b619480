package linearizability

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/promises"
	"github.com/lockproof/lockproof/linearizability/internal/safety"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// Visualize writes porcupine's visualization of the named lock to w, as a self-contained HTML page.
// The page opens at the gravest conflict in the history, and has the holds around it. A conflict is
// one of the following, the gravest first:
//
//   - a violation of mutual exclusion;
//   - an overlap that has an excuse, such as a lease that expired during a pause;
//   - results of calls that no correct lock could have given, in whatever order it handled the
//     calls. Visualize does not look for this third kind in a semaphore or an application.
//
// If there is no conflict, the page shows the first holds.
//
// If the clients are replicas of an application, the lock parameter is ignored, because an
// application is treated as having a single lock.
//
// Visualize returns an error if h is malformed, if h has no hold of that lock, or if writing fails.
func Visualize(w io.Writer, p history.Params, h history.Events, lock string) error {
	t, err := load(p, h)
	if err != nil {
		return fmt.Errorf("malformed history: %w", err)
	}
	at := slices.Index(t.Index.Locks, t.Index.ByName[lock])
	switch {
	case t.HasReplicas():
		at = 0
	case at < 0:
		return fmt.Errorf("the history has no lock %q", lock)
	}
	pass := t.Strictly(context.Background())
	holds := safety.Holds(pass, at)
	if len(holds) == 0 {
		return errors.New("nothing to show: the lock was never granted")
	}
	// Each value of this type asks Porcupine whether a correct lock could have granted the given
	// holds. The field "model" defines what a correct lock is. The list of questions below has one
	// for each kind of conflict, the gravest first. The page shows the first conflict that is found.
	type question struct {
		model model.Model
		holds []*model.Hold
	}
	plain := question{model.Lock{Permits: t.Permits()}, timeline.ForModel(holds, safety.RecordedEnd(pass))}
	questions := []question{{safety.ExcusingModel(pass), timeline.ForModel(holds, safety.ExcusedEnd(pass))}, plain}
	if t.Permits() == 1 && !t.HasReplicas() {
		m, holds := promises.LeaseHolds(pass, t.Index.Locks[at])
		questions = append(questions, question{m, holds})
	}
	for _, q := range questions {
		// The error is ignored, because a search that gave up has no conflict to show.
		if conflict, _ := model.Conflict(pass.Context, q.model, q.holds); conflict != nil {
			return model.Visualize(w, q.model, q.holds, conflict, t.End)
		}
	}
	return model.Visualize(w, plain.model, plain.holds, nil, t.End)
}
