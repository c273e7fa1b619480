package workload

import (
	"context"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live/trace"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// An Exploration is the probing of one subject, as its workload sees it. The workload reads the
// settings, records what it learns in the Facts, and has the Explorer run probes. Only the goroutine
// that calls Workload.Explore may use an Exploration.
type Exploration struct {
	Explorer
	*Facts

	// Subject is the subject under test.
	Subject subjects.Subject
	// Scenario has the settings that all probes share. Its Probe is nil.
	Scenario scenario.Scenario
	// Backends lists the available real backends. It includes the scenario's backend, unless that
	// backend is simulated.
	Backends []backend.Kind
	// Only lists the names that the user has given in order to run only some of the probes. It is
	// empty if the user wants all probes. See [Exploration.Select].
	Only []string
	// Strict is set if every limitation and warning will be reported as a violation. They are
	// regraded only for the report, so the workload still sees the usual grades in its runs. A
	// workload must not leave out a probe because Strict is set.
	Strict bool
	// Exhaustive is set if a baseline may accept violations, so that the exploration can pass despite
	// them.
	Exhaustive bool
	// Depth is the number of calls up to which the user wants all scripts of a library, or 0 for the default.
	Depth int
}

// An Explorer keeps the plan, which is the list of probes, and runs it. It decides in which order
// the probes run and how often each is repeated, and it checks every run. Package explore
// implements it.
//
// All runs share one queue, which advances while a method waits. So the planned probes also run while
// the workload waits for a measurement. Such a run is early. Once the profile is complete, it is checked
// again by Workload.Revise, and its probe runs again if it has waited too little. The plan and the profile
// are complete at the first call of RunWhile or RunAll. No probe runs before then in the
// simulator, in a slow lane, or if other hosts play the probes.
type Explorer interface {
	// Add adds p to the plan, unless the plan has a probe of that name, and returns the planned probe.
	//
	// The caller must add simpler faults and shorter scripts first. If several probes show the same
	// failure, shrinking looks for the simplest of them, and takes an earlier probe to be simpler
	// than a later one.
	//
	// The profile in p is ignored. Each run gets Facts.Profile if Facts.Measured is set, and otherwise the
	// guess that was given to Replan.
	Add(p script.Probe) Planned
	// Find returns the planned probe with the given name, or nil.
	Find(name string) Planned
	// Plan returns all planned probes, in the order in which they were added. The caller must not
	// change the slice.
	Plan() []Planned
	// Replan empties the plan, so that the workload can plan again with what it has learned. The runs so
	// far stay with the names of their probes, and their violations are reported even if such a probe is
	// not planned again. The zero Guess keeps the last one. No guess is used once Facts.Measured is set.
	Replan(Guess)

	// Measure queues a run for each assignment, ahead of all planned probes and with the profile that its
	// probe carries, and returns at once. The runs are early ones of the probes with the same names.
	//
	// The await function waits for the runs, and returns their checked results in the same order. It
	// returns at the first error. It need not be called.
	Measure(...Assignment) (await func(context.Context) ([]*executor.Result, error))

	// RunWhile runs the plan for as long as busy() returns true for some planned probe. busy() must
	// return false for a probe that is neither queued nor running. Nothing would ever happen to such
	// a probe, so the wait for it could not end.
	RunWhile(ctx context.Context, busy func(Planned) bool) error
	// RunAll runs the plan until every selected probe is decided (see Planned.Decided), and every
	// finding has been confirmed by the repeated runs that it needs.
	RunAll(context.Context) error
	// Forget drops the runs of a planned probe and their failures, so that the probe starts over.
	Forget(Planned)

	// Notify shows a message to the user at once.
	Notify(message string)
	// AdviseShorterLease tells the user that a shorter lease would save time, if the given lease is long.
	AdviseShorterLease(lease time.Duration)
	// Measuring tells the user what the workload is about to measure, in at most 40 characters, such
	// as "how long a crashed holder keeps the lock". The text stays until the next call, or until the
	// plan runs.
	Measuring(what string)
}

// A Guess stands in for the profile while the subject is being measured. It may aim the probes, but never
// convicts.
type Guess struct {
	// Profile is what the measurement will probably find.
	Profile history.Profile
	// Extremes has the most different profiles that the measurement might find instead. A violation counts
	// at once if it is one with each of them. If there are none, nothing counts before the profile is complete.
	Extremes []history.Profile
}

// GuessTakeover returns the guess m, of which only the time of a takeover is in doubt. That may be
// anything from an instant to the longest wait of a measurement.
func GuessTakeover(m history.Profile) Guess {
	fast, slow := m, m
	fast.Takeover = history.Duration(time.Millisecond)
	slow.Takeover = history.Duration(limits.TakeoverLimit(history.Profile{}, 0))
	return Guess{Profile: m, Extremes: []history.Profile{fast, m, slow}}
}

// A Planned is a probe in the plan, with its runs so far.
type Planned interface {
	// Probe returns the probe, as it was added to the plan.
	Probe() script.Probe
	// Ran reports whether the probe has had a run that has waited long enough.
	Ran() bool
	// Pending reports whether the probe's first run is queued or in progress.
	Pending() bool
	// Decided reports whether the probe has a conclusive run. In such a run the fault, if any, has
	// fired, and no stall of the host puts the verdict in doubt.
	Decided() bool
	// Result returns the run that represents the probe, or nil if there is none yet. A run with a
	// violation is preferred to a run without one.
	Result() *executor.Result
	// Is reports whether the method Result returns a run that has the given status.
	Is(executor.ProbeStatus) bool
	// Optional reports whether the user's selection leaves the probe out. An optional probe may still
	// run in order to shrink a finding.
	Optional() bool
	// SetOptional changes what Optional reports.
	SetOptional(bool)
	// Selected reports whether the probe counts for the exploration's final summary. A probe that the
	// Explorer has dropped does not count, such as one whose fault cannot be injected. An optional
	// probe counts only if one of its runs shows a possible violation (see [Accuses]), or has ended
	// in an error for which the subject may be to blame.
	Selected() bool
}

// Attempts is the greatest number of times that a measurement is tried. An attempt may fail because
// the host stalls, for example.
const Attempts = 3

// Simulated reports whether the probes run in the simulator, where a repeated run has the same result.
func (e *Exploration) Simulated() bool { return scenario.Simulated(e.Scenario.Backend) }

// Selected returns the planned probes for which Planned.Selected is true.
func (e *Exploration) Selected() []Planned { return e.Where(Planned.Selected) }

// Where returns the planned probes for which keep returns true, in the order of the plan.
func (e *Exploration) Where(keep func(Planned) bool) (kept []Planned) {
	for _, x := range e.Plan() {
		if keep(x) {
			kept = append(kept, x)
		}
	}
	return kept
}

// NoteNoRequests tells the user that races in the lock were not tested, if r is a live run in which
// no requests were recorded. r must be a run without faults. A probe provokes a race by aiming a
// fault at a chosen request, which is impossible if there are none. File calls count as requests
// too.
//
// The other parameters serve to explain why no file calls were seen either. dir is the name by which
// the user knows the directory that the clients share. ownProcess says whether the lock runs in a
// process of its own, without which its file calls cannot be traced.
func (e *Exploration) NoteNoRequests(r *executor.Result, dir string, ownProcess bool) {
	if len(r.Requests) > 0 || e.Simulated() {
		return
	}
	why := "the lock uses no file in " + dir
	if !ownProcess {
		why = "the lock is not in a program of its own"
	} else if err := trace.Available(); err != nil {
		why = err.Error()
	}
	e.NoteNotTested("faults at file calls", why+", so only chance shows a race")
}

// Contradict records how the subject contradicts a declaration. It does nothing if the text is empty.
func (e *Exploration) Contradict(how string) {
	if how != "" {
		e.Incomplete = how
		// Tell the user at once. The summary comes only when all probes have run, and shows
		// e.Incomplete only if there is no violation.
		e.Notify(strings.ToUpper(how[:1]) + how[1:] + ".")
	}
}

// ForContract returns the probes that stand for the given ones, under the contract that the subject
// declares; see script.Probe.ForContract.
func (e *Exploration) ForContract(probes ...script.Probe) (all []script.Probe) {
	declared := e.Subject.ContractFor(e.Scenario.Promises(e.Subject))
	for _, p := range probes {
		all = append(all, p.ForContract(declared)...)
	}
	return all
}
