package workload

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/live/trace"
	"github.com/lockproof/lockproof/internal/subjects"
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
	// Budget is how long the whole exploration may take, or 0 if there is no limit. The workload first
	// runs its usual probes. If the budget ends meanwhile, so does the context of Explore. If time is
	// left, the workload may plan further probes, such as longer scripts, for Explorer.RunInBudget.
	Budget time.Duration
}

// An Explorer keeps the plan, which is the list of probes, and runs it. It decides in which order
// the probes run and how often each is repeated, and it checks every run. Package explore
// implements it.
type Explorer interface {
	// Add adds p to the plan, unless the plan has a probe of that name, and returns the planned probe.
	//
	// The caller must add simpler faults and shorter scripts first. If several probes show the same
	// failure, shrinking looks for the simplest of them, and takes an earlier probe to be simpler
	// than a later one.
	//
	// The profile in p is ignored. Each run gets the value that Facts.Profile has when the run is
	// queued.
	Add(p script.Probe) Planned
	// Find returns the planned probe with the given name, or nil.
	Find(name string) Planned
	// Plan returns all planned probes, in the order in which they were added. The caller must not
	// change the slice.
	Plan() []Planned
	// Adopt records a run that was played and checked outside the plan, for example during the
	// measurement. The run counts as a run of the probe in its Scenario.Probe, so that probe need
	// not be played again. Adopt adds the probe to the plan if necessary.
	//
	// A workload should adopt every run for which [Accuses] is true, once the profile is complete. If
	// the exploration ends before that, the Explorer adopts those runs itself. It then ignores their
	// symptoms of liveness, whose time limits depend on the profile.
	Adopt(*executor.Result)
	// Reset starts the exploration over after a failed measurement. It waits for any runs in
	// progress, and empties both the plan and the map Facts.Unsupported. It also stops the idle
	// clients that were kept from earlier probes for reuse.
	//
	// Reset returns those runs of the failed measurement that ended without an error, and for which
	// [Accuses] is true. The workload should adopt them along with the runs of its next measurement;
	// see Adopt.
	//
	// Reset must not be called once Planned.Ran is true for any probe.
	Reset() (accusing []*executor.Result)

	// PlayNow plays and checks the probe of the given Assignment. Unlike Add, it uses the profile
	// that the probe carries, and not Facts.Profile. The run goes ahead of all queued ones, which
	// go on while PlayNow waits. The run is not recorded in the plan.
	PlayNow(ctx context.Context, a Assignment) (*executor.Result, error)
	// Begin is like PlayNow, but returns at once, so that a second run can go on beside the first. The run
	// starts when some method next waits for a run. The await function waits for the run, and returns
	// what PlayNow would. It need not be called. Until it is, the run counts as a preview; see Preview.
	Begin(a Assignment) (await func(context.Context) (*executor.Result, error))
	// Measure plays and checks the given probes ahead of any planned ones, and returns their runs in
	// the same order. The runs are not recorded in the plan.
	//
	// The argument retry is the number of earlier attempts at this measurement. Each retry runs only a
	// quarter as many probes side by side, to take load off the host.
	Measure(ctx context.Context, probes []script.Probe, retry int) ([]*executor.Result, error)
	// Preview queues one run of each probe, with the profile that the probe carries, and returns at
	// once. It lets the probes that most often find bugs run while the subject is still being measured.
	//
	// The previews run in the given order while Measure or PlayNow waits, and after the runs of the
	// measurement. Those that have not started when the plan starts are dropped. So are the probes that
	// Exploration.Only does not select, and those of the slow lanes. Nothing is previewed in the
	// simulator, or if other hosts play the probes.
	//
	// A preview never counts towards OK, and its error never ends the exploration. Harm in it is shown
	// at once, as unconfirmed. Once the plan has started, the Explorer checks the preview again with the
	// measured profile, adopts it if it still accuses the subject, and runs its probe first. So the
	// probes should have the names that they will have in the plan.
	Preview(probes []script.Probe)

	// Start queues the selected probes (see Planned.Selected) that still need a run, and returns at
	// once. The probes run during a later call of Measure, RunWhile, RunAll or RunInBudget.
	Start()
	// RunWhile runs the plan for as long as busy() returns true for some planned probe. busy() must
	// return false for a probe that is neither queued nor running. Nothing would ever happen to such
	// a probe, so the wait for it could not end.
	RunWhile(ctx context.Context, busy func(Planned) bool) error
	// RunAll runs the plan until every selected probe is decided (see Planned.Decided), and every
	// finding has been confirmed by the repeated runs that it needs.
	RunAll(context.Context) error
	// RunInBudget is like RunAll, but drops the probes that have not started when the budget ends.
	// It reports whether there is time for more. The workload must call it only when its usual probes
	// are done, because the probes that it drops do not keep the verdict from being OK.
	RunInBudget(context.Context) (more bool, err error)
	// Repeat queues one more run of a planned probe, unless a run is queued already.
	Repeat(Planned)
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

// A Planned is a probe in the plan, with its runs so far.
type Planned interface {
	// Probe returns the probe, as it was added to the plan.
	Probe() script.Probe
	// Ran reports whether the probe has had a run.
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

// ForContract returns the probes that stand for the given ones, under the contract that the subject
// declares; see script.Probe.ForContract.
func (e *Exploration) ForContract(probes ...script.Probe) (all []script.Probe) {
	declared := e.Subject.ContractFor(e.Scenario.Promises(e.Subject))
	for _, p := range probes {
		all = append(all, p.ForContract(declared)...)
	}
	return all
}
