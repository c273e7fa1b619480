package explore

// This file gives each finding of a library its race file. Package retell proposes candidates, which are played
// as jobs of the queue. They are no probes of the plan: what they show decides only which file a finding gets.

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/retell"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/registry"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A retelling is the search for the race of one failure.
type retelling struct {
	*retell.Draft
	// attempts has one element for each candidate, the shortest first.
	attempts []*attempt
	// err is the error of the latest play, if it had one.
	err error
}

// An attempt is a candidate, and what its plays have shown.
type attempt struct {
	retell.Candidate
	// plays counts the plays that have ended. The attempt is decided if it needs no more.
	plays   int
	decided bool
	// symptom is set if a play has shown the symptom.
	symptom *verdict.Symptom
}

// newRetelling returns the search for the race of the symptom s of r.
func newRetelling(r *executor.Result, s verdict.Symptom) *retelling {
	// Each play of a subject that hangs would take long, and leave a goroutine behind.
	if r.Stuck != "" {
		return &retelling{err: errors.New("the lock hangs the simulator")}
	}
	t := &retelling{Draft: retell.New(r, s)}
	for _, c := range t.Candidates() {
		t.attempts = append(t.attempts, &attempt{Candidate: c})
	}
	return t
}

// best returns the shortest attempt that has shown the symptom, or nil.
func (t *retelling) best() *attempt {
	if i := slices.IndexFunc(t.attempts, func(a *attempt) bool { return a.symptom != nil }); i >= 0 {
		return t.attempts[i]
	}
	return nil
}

// open returns the attempts that are undecided, and shorter than the best.
func (t *retelling) open() []*attempt {
	shorter := t.attempts
	if best := t.best(); best != nil {
		shorter = shorter[:slices.Index(shorter, best)]
	}
	return filter(shorter, func(a *attempt) bool { return !a.decided })
}

// maxPlays is how often a candidate is played if stalls keep it undecided.
const maxPlays = 2

// shownIn returns the symptom of t as the given play has shown it, or nil.
func (t *retelling) shownIn(r report) *verdict.Symptom {
	if r.err != nil {
		return nil
	}
	if s, ok := t.Shown(r.result); ok {
		return &s
	}
	return nil
}

// retellingOf returns the retelling of g, which it begins if necessary.
func (e *engine) retellingOf(g *group) *retelling {
	if e.retellings[g.failure] == nil {
		e.retellings[g.failure] = newRetelling(g.run(), g.symptom)
	}
	return e.retellings[g.failure]
}

// ofLibrary reports whether the subject is a library, and not an application, whose findings have no races.
func (e *engine) ofLibrary() bool { return e.scenario.Kind == history.KindLibrary }

// retellSettled queues the candidates of the findings that are unlikely to change, so that a long run on a real
// server has its files when its probes end. They are played one after another, since there is time.
func (e *engine) retellSettled() {
	if e.simulated() || e.Remote != nil || !e.started || !e.ofLibrary() {
		return
	}
	for _, g := range e.groups {
		if e.retellings[g.failure] != nil || !g.confirmed {
			continue
		}
		if !slices.ContainsFunc(e.entries, func(x *entry) bool { return x.Pending() && x.simplerThan(g.entry) }) || e.isSettled(g) {
			e.playInTurn(e.retellingOf(g))
		}
	}
}

// playInTurn queues the first open attempt of t, and the next when that has ended.
func (e *engine) playInTurn(t *retelling) {
	if open := t.open(); len(open) > 0 {
		e.queueAttempt(t, open[0], func() { e.playInTurn(t) })
	}
}

// queueAttempt queues a play of a, and calls then when that has ended.
func (e *engine) queueAttempt(t *retelling, a *attempt, then func()) {
	j := e.raceJob(a.Text, func(r report) {
		a.plays++
		a.symptom, t.err = t.shownIn(r), r.err
		a.decided = a.symptom != nil || r.err != nil || e.simulated() || a.plays == maxPlays || !mayHaveStalled(r.result)
		then()
	})
	j.order = append(j.order, slices.Index(t.attempts, a))
	j.wanted = func() bool { return slices.Contains(t.open(), a) }
	e.queue.push(j)
}

// raceJob returns a job that plays the given text, and passes the results to done.
func (e *engine) raceJob(text string, done func(report)) *job {
	j := e.newJob(workload.Assignment{Probe: script.Probe{Script: "finding", Race: text}, Placement: executor.Fresh})
	j.order = []int{slowProbes, -1}
	j.done = func(r report) error {
		done(r)
		return nil
	}
	return j
}

// raceLimit returns the length of the longest race that is played on a real server, where it delays the end of
// the run. Most take one or two leases. But one that shows a stuck lock must outlast the checker's longest time
// limit, after its other steps.
func (e *engine) raceLimit() time.Duration {
	return 2 * limits.NewTiming(e.Profile, e.scenario.TTL.D()).LivenessTimeout(limits.ThisClient)
}

// retellAll plays the candidates that the findings still need. The probes must have ended.
func (e *engine) retellAll(ctx context.Context) {
	if !e.ofLibrary() {
		return
	}
	var all []*retelling
	for _, g := range e.groups {
		all = append(all, e.retellingOf(g))
	}
	e.playOpen(ctx, all...)
}

// playOpen plays the open attempts of all the retellings, side by side.
func (e *engine) playOpen(ctx context.Context, all ...*retelling) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer e.queue.clear()
	defer cancel(nil)
	defer func() { e.racesEnded = context.Cause(ctx) }()
	if e.outOfBudget {
		cancel(errBudget)
	} else if e.Budget > 0 {
		defer time.AfterFunc(time.Until(e.state.deadline), func() { cancel(errBudget) }).Stop()
	}
	limit, longest := e.raceLimit(), time.Duration(0)
	for _, t := range all {
		for _, a := range t.open() {
			if a.Length < limit || e.simulated() || e.Remote != nil { // a worker may skip time
				e.playUntilDecided(t, a)
				longest = max(longest, min(a.Length, limit))
			}
		}
	}
	if !e.simulated() {
		// A race may have to wait for room on the host, and must then still have the time to end.
		defer time.AfterFunc(limit+longest, func() { cancel(tooLongError(limit)) }).Stop()
	}
	isOpen := func(t *retelling) bool { return len(t.open()) > 0 }
	for slices.ContainsFunc(all, isOpen) && e.queue.busy() && e.queue.step(ctx) == nil {
	}
	if e.simulated() {
		for _, t := range all {
			e.shorten(ctx, t)
		}
	}
	if slices.ContainsFunc(all, isOpen) {
		cancel(tooLongError(limit))
	}
}

// playUntilDecided queues plays of a until it is decided.
func (e *engine) playUntilDecided(t *retelling, a *attempt) {
	if !a.decided {
		e.queueAttempt(t, a, func() { e.playUntilDecided(t, a) })
	}
}

// shorten removes from the best attempt of t the steps that the symptom does not need.
func (e *engine) shorten(ctx context.Context, t *retelling) {
	best := t.best()
	if best == nil {
		return
	}
	best.Candidate = best.Shorten(func(text string) (shown bool) {
		e.queue.push(e.raceJob(text, func(r report) {
			if s := t.shownIn(r); s != nil {
				best.symptom, shown = s, true
			}
		}))
		for e.queue.busy() && e.queue.step(ctx) == nil {
		}
		return shown
	})
}

// A tooLongError is the raceLimit, as the reason why a race was not played to its end.
type tooLongError time.Duration

func (limit tooLongError) Error() string {
	return "playing it would have delayed the result by more than " + humanize.Duration(time.Duration(limit))
}

// raceOf returns the file that t has found for a finding with the given title, or else why there is none.
func (e *engine) raceOf(t *retelling, title string) (race, noRace string) {
	_, late := errors.AsType[tooLongError](e.racesEnded)
	switch best, decided := t.best(), len(t.open()) == 0; {
	case best != nil:
		return best.File(title, *best.symptom), ""
	case decided && t.err != nil:
		why, _, _ := strings.Cut(t.err.Error(), "\n")
		return "", "it could not be played: " + why
	case len(t.attempts) == 0:
		return "", "too many steps led to it"
	case decided:
		return "", "its steps did not show it again, so it may depend on exact timing"
	case late:
		return "", e.racesEnded.Error()
	case errors.Is(e.racesEnded, errBudget):
		return "", "the budget ended before it could be played"
	}
	return "", "the run was interrupted before it could be played"
}

// Retell sets Race or NoRace in r, a simulated random run of subject, if that has a violation and the subject is
// a library. r should be shrunk, and have its requests. The race is played as [PlayRace] would play it with the seed of r.
func Retell(ctx context.Context, subject subjects.Subject, r *executor.Result) {
	f, ok := finding.OfRun(r)
	w, err := registry.ForReplay(history.KindLibrary, subject)
	if !ok || !f.Fails() || err != nil || r.Race != "" || !scenario.Simulated(r.Scenario.Backend) {
		return
	}
	base := r.Scenario
	base.World = nil // a file cannot say how the simulated store behaves
	e := newEngine(w, subject, baseScenario(w, subject, base), Config{})
	defer e.player.Close()
	t := newRetelling(r, f.Symptom)
	e.playOpen(ctx, t)
	r.Race, r.NoRace = e.raceOf(t, f.Title)
}
