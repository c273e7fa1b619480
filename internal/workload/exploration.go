package workload

import (
	"context"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/filecall"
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
	// Only has the names by which the user has selected probes, or is empty. See Select.
	Only []string
	// Strict makes every limitation and warning a violation.
	Strict bool
	// Budget is how long the whole exploration may take. The time that the default probes leave is
	// spent on further probes. If Budget is 0, only the default probes run.
	Budget time.Duration
}

// An Explorer keeps the plan, which is the list of probes, and runs it. It decides in which order
// the probes run and how often each is repeated, and it checks every run. Package explore
// implements it.
type Explorer interface {
	// Add adds p to the plan, unless the plan has a probe of that name, and returns the planned
	// probe. Simpler faults and shorter scripts must be added first, because shrinking treats an
	// earlier probe as the simpler one. The profile of p is ignored: each run gets the value that
	// Facts.Profile has when the run is queued.
	Add(p script.Probe) Planned
	// Find returns the planned probe with the given name, or nil.
	Find(name string) Planned
	// Plan returns all planned probes, in the order in which they were added. The caller must not
	// change the slice.
	Plan() []Planned
	// Adopt counts a run that is already checked, such as a measurement, as a run of its probe. The
	// probe then need not be played again. Adopt adds the probe to the plan if necessary.
	Adopt(*executor.Result)
	// Reset waits for any runs in progress, empties the plan and Facts.Unsupported, and stops the
	// idle clients on this host. It is for starting over after a failed measurement, and must not be
	// called once a planned probe has a run.
	Reset()

	// PlayNow plays and checks a.Probe exactly as it is given, with the profile that the probe
	// carries. It does not wait for other probes to finish first. The run does not count for the
	// plan.
	PlayNow(ctx context.Context, a Assignment) (*executor.Result, error)
	// Measure plays and checks probes ahead of any planned ones, and returns their runs in the same
	// order. The runs do not count for the plan. The argument retry is the number of earlier
	// attempts at this measurement. With each retry, only a quarter as many probes run side by side.
	Measure(ctx context.Context, probes []script.Probe, retry int) ([]*executor.Result, error)

	// Start queues the selected probes that still need a run, and returns at once. They run during
	// the next call of Measure or of a method that runs the plan.
	Start()
	// RunWhile runs the plan for as long as the function busy returns true for some probe. The
	// function must return false for a probe that is neither queued nor running.
	RunWhile(ctx context.Context, busy func(Planned) bool) error
	// RunAll runs the plan until every selected probe is decided (see Planned.Decided), and every
	// finding has been confirmed by the repeated runs that it needs.
	RunAll(context.Context) error
	// RunInBudget is like RunAll, but drops the probes that have not started when the budget ends.
	// It reports whether there is time for more.
	RunInBudget(context.Context) (more bool, err error)
	// Repeat queues one more run of a planned probe, unless a run is queued already.
	Repeat(Planned)
	// Forget drops the runs of a planned probe and their failures, so that the probe starts over.
	Forget(Planned)

	// Workers returns how many probes run side by side, on all hosts together. The placement says
	// which of their clients get new processes.
	Workers(at executor.Placement) int
	// RampUp lets many probes start at once; without it, their number grows gradually. A workload
	// calls it if its probes cost little, or if its Player is isolated (see Player.Isolated).
	RampUp()
	// Notify shows a message to the user at once.
	Notify(message string)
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
	// Is reports whether the probe has a Result with the given status.
	Is(executor.ProbeStatus) bool
	// Optional reports whether the user's selection leaves the probe out. An optional probe may still
	// run in order to shrink a finding.
	Optional() bool
	// SetOptional changes what Optional reports.
	SetOptional(bool)
	// Selected reports whether the probe counts for the exploration's final summary: it is not
	// optional, and the Explorer has not dropped it.
	Selected() bool
}

// Attempts is how often a measurement is made before it is given up, for example because the host
// keeps stalling.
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

// NoteNoRequests records that a lock's races were not tested, if the run r has no requests. The run
// must be one without faults. Faults are aimed at requests to a server, or at system calls on
// files, which count as requests. If neither were seen, no fault can provoke a race.
//
// dir is the name by which the user knows the directory that the clients share. ownProcess says
// whether the lock runs in a process of its own. Calls on files can be traced only in such a
// process.
func (e *Exploration) NoteNoRequests(r *executor.Result, dir string, ownProcess bool) {
	if len(r.Requests) > 0 || e.Simulated() {
		return
	}
	why := "the lock uses no file in " + dir
	if !ownProcess {
		why = "the lock is not in a program of its own"
	} else if err := filecall.Available(); err != nil {
		why = err.Error()
	}
	e.NoteNotTested("faults at file calls", why+", so only chance shows a race")
}
