package explore

import (
	"context"
	"crypto/sha256"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/limiter"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload"
)

// Config configures Run. The zero value works on the simulated store.
type Config struct {
	// Backends must contain the scenario's backend, unless that is scenario.BackendSim.
	Backends []backend.Kind
	// Remote, if set, plays the probes. Run then starts no server, and only plans and checks the
	// probes.
	Remote Remote
	// Limiter, if set, decides when a probe may start on this host. Calls of Run that overlap should
	// have the same one, so that they take turns. By default, Run has a limiter of its own.
	Limiter *limiter.Limiter
	// Strict makes every limitation and warning a violation.
	Strict bool
	// Accepted lists the IDs of known failures, usually from a baseline. They do not fail the run.
	Accepted []string
	// AcceptedFindings lists bare IDs. Each accepts the whole finding that a run without a baseline
	// would report with that ID.
	AcceptedFindings []string
	// baseline has the lines from which ReadBaseline has taken those IDs.
	baseline []baselineLine
	// Swapped marks the second run of two subjects, in which the subjects have changed places. The
	// IDs of its findings end in ":swapped", so that a known bug of one subject does not hide the
	// same bug in the other.
	Swapped bool
	// Exhaustive runs every probe to its end, as a baseline needs. Otherwise a probe is skipped if it
	// contains a script that is already known to give two holders. Accepted IDs imply Exhaustive.
	Exhaustive bool
	// Budget, if set, is how long the run may take. If the probes need longer, the run ends without
	// them; see Summary.OutOfBudget.
	Budget time.Duration
	// Depth, if it exceeds script.Depth, adds all scripts of up to that many calls, and more continuations.
	// It applies only to a library, and only if Only is empty.
	Depth int
	// Only, if set, selects probes. An element selects the probe with that name. If there is none,
	// it selects the probes whose names begin with it, or whose fault or reaction has that name.
	Only []string
	// List ends the run after the measurement, with the names of the probes in Summary.Listed. The
	// summary has only those runs of the measurement that show a possible violation.
	List bool
	// FailFast ends the run at the first confirmed violation that is not accepted.
	FailFast bool
	// Found, if set, is called with each violation that is not accepted, on the goroutine of Run. The
	// first with each kind of symptom is passed at first sight, and may be unconfirmed. It has no ID if
	// a library is still being measured. Any other is passed once it has been confirmed and shrunk.
	// Notify is told when such a finding is confirmed, gets another ID or is withdrawn.
	Found func(finding.Finding)
	// Progress, if set, is called at each step of the measurement and after each probe, on the
	// goroutine of Run. A [Meter] puts the progress into words.
	Progress func(Progress)
	// Notify, if set, receives messages that should be shown at once, such as the reason for a long
	// wait. It may be called on any goroutine.
	Notify func(message string)
	// AdviseOnLease, if set, returns the message for Notify if the lease is long enough to make the probes slow, or ""
	// for none. It is given the usual message, which suggests a shorter lease.
	AdviseOnLease func(lease time.Duration, usual string) string
}

// Progress says how far Run has got.
type Progress struct {
	// Measuring says what is being measured. It applies only while Planned is 0.
	Measuring string
	// Early is the number of probes that have had a run during the measurement.
	Early int
	// Done is the number of selected probes that have had a whole run.
	Done int
	// Planned is the number of selected probes so far. It is 0 while the lock is being measured.
	Planned int
	// Violations is the number of findings that are confirmed, and fail the run.
	Violations int
	// Unconfirmed is the number of findings that were shown, and are neither confirmed nor withdrawn.
	Unconfirmed int

	// more is set if Planned is going to grow; see workload.Facts.MoreProbes.
	more bool
	pace pace
	// deadline is the end of the budget, or zero.
	deadline time.Time
}

func (c Config) exhaustive() bool { return c.Exhaustive || c.accepts() }

// accepts reports whether c accepts any IDs.
func (c Config) accepts() bool { return len(c.Accepted) > 0 || len(c.AcceptedFindings) > 0 }

// An engine is the state of one call of Run. Only the goroutine of Run uses it. The workload sees it
// as a workload.Explorer, whose exported methods are documented there.
type engine struct {
	Config
	workload.Facts
	catalog
	tally

	subject subjects.Subject
	// scenario has the settings that all probes share. Its Probe is nil.
	scenario scenario.Scenario
	workload workload.Workload
	// player plays the probes on this host. If there is a Remote, it plays none.
	player checkingPlayer
	queue  queue
	// delegated counts the jobs that were sent to the Remote, by the hash of their assignment.
	delegated map[[sha256.Size]byte]int
	// remoteErr is the first error of the Remote; see noReport.
	remoteErr atomic.Pointer[error]
	// began is the start of the run.
	began time.Time
	// interrupted is set if the context of Run has ended.
	interrupted bool
	// outOfBudget is set if the end of the budget has stopped the run.
	outOfBudget bool
	// listed has the names for Summary.Listed.
	listed []string
	// retellings has the search for the race of each failure that names a finding.
	retellings map[*failure]*retelling
	// racesEnded says why the last of those searches were stopped, if they were.
	racesEnded error
}

// A tally is what the probes have shown so far.
type tally struct {
	// ended counts the runs that have ended. The count serves as a clock, which tells whether one run
	// began after another had ended; see run.began.
	ended int
	// guess stands in for the profile until that is measured.
	guess workload.Guess
	// replanned is set if the early runs have not been weighed since the plan or the profile changed.
	replanned bool
	// started is set once the plan is complete. The runs that start before then are early; see early.go.
	started bool
	// failures are the failures of all probes, in the order in which they showed.
	failures []*failure
	// groups are the findings.
	groups []*group
	// outdated is set if a failure has come, gone or had another run since the groups were formed.
	outdated bool
	// parts has, for a bug, the simpler probes to which it may shrink, and which had
	// not run when it was found.
	parts map[*failure][]*entry
	// hurried has the failures for which the simpler probes were moved to the front of the queue.
	hurried map[*failure]bool
	// shown has the findings that were passed to Config.Found.
	shown []*announcement
	// state is what Config.Progress is told.
	state Progress
	// spans has the times of the plan's runs that have ended.
	spans []span
	// failedStarts counts the latest runs in a row whose clients or server failed to start.
	failedStarts int
}

// simulations is how many simulated probes run side by side. The order in which results arrive
// depends on this number, so it must not depend on the host.
const simulations = 16

// newEngine returns an engine with an empty plan. s is the result of baseScenario.
func newEngine(w workload.Workload, subject subjects.Subject, s scenario.Scenario, c Config) *engine {
	e := &engine{
		Config:    c,
		Placement: executor.Reused, Unsupported: map[string]string{},
		catalog: newCatalog(),
		parts:   map[*failure][]*entry{}, hurried: map[*failure]bool{},
		subject:    subject,
		scenario:   s,
		workload:   w,
		player:     newCheckingPlayer(w, subject, s, c.Backends),
		delegated:  map[[sha256.Size]byte]int{},
		began:      time.Now(),
		retellings: map[*failure]*retelling{},
	}
	switch {
	case e.simulated():
		e.queue.width = func() int { return simulations }
		e.queue.inOrder = true
	case c.Remote != nil:
		e.queue.width = c.Remote.Capacity
	case c.Limiter != nil:
		e.queue.share = c.Limiter.NewShare()
	default:
		e.queue.share = limiter.New().NewShare()
	}
	return e
}

func (e *engine) Add(p script.Probe) workload.Planned { return e.add(p) }

// add plans a probe, unless it is planned already, and returns its entry.
func (e *engine) add(p script.Probe) *entry { return e.insert(e.scenario.Kind, p, e.player.Lane(p)) }

// addRun adds a run to the entry x, and its new failures to the tally.
func (e *engine) addRun(x *entry, r run) {
	e.failures = append(e.failures, x.add(r)...)
	e.outdated = e.outdated || len(x.failures) > 0
}

// newRun counts r, which is the result of j, as ended, and returns it as a run.
func (e *engine) newRun(r *executor.Result, j *job) run {
	if r.Outcome.Stray != "" {
		e.NoteFirst("the adapter's standard output has lines that are no messages, such as: ", r.Outcome.Stray)
	}
	e.ended++
	fresh := j.Placement == executor.Fresh || e.simulated()
	return run{Result: r, began: j.began, ended: e.ended, overloaded: e.queue.overloaded, fresh: fresh, sample: j.Sample}
}

func (e *engine) Forget(p workload.Planned) {
	x := p.(*entry)
	x.early = nil
	e.dropRuns(x)
}

// dropRuns removes the runs of x and their failures.
func (e *engine) dropRuns(x *entry) {
	if len(x.failures) > 0 {
		e.failures = filter(e.failures, func(f *failure) bool { return f.entry != x })
		e.outdated = true
	}
	x.runs = nil
	x.failures = nil
}

// scenarioOf returns the scenario in which p is played.
func (e *engine) scenarioOf(p script.Probe) scenario.Scenario {
	s := e.scenario
	s.Probe = &p
	return s
}

// withProfile returns p with the measured profile, or else with the guess at it.
func (e *engine) withProfile(p script.Probe) script.Probe {
	p.Profile = e.guess.Profile
	if e.Measured {
		p.Profile = e.Profile
	}
	return p
}

func (e *engine) simulated() bool { return scenario.Simulated(e.scenario.Backend) }

func (e *engine) Notify(message string) {
	if e.Config.Notify != nil {
		e.Config.Notify(message)
	}
}

// slowLease is the length above which a lease is the main reason why the probes are slow.
const slowLease = 2 * time.Second

func (e *engine) AdviseShorterLease(lease time.Duration) {
	if e.simulated() || lease <= slowLease {
		return
	}
	advice := "Most probes wait for the lease of " + humanize.Duration(lease) + " to end, so a shorter lease saves time. " +
		"A lease of 1s is enough, if the lock allows it."
	if e.AdviseOnLease != nil {
		advice = e.AdviseOnLease(lease, advice)
	}
	if advice != "" {
		e.Notify(advice)
	}
}

// progress calls Config.Progress, if that is set.
func (e *engine) progress() {
	if e.Config.Progress != nil {
		e.countProbes()
		e.state.more = e.MoreProbes
		e.state.pace = e.currentPace()
		e.Config.Progress(e.state)
	}
}

// countProbes updates the numbers of probes in the progress.
func (e *engine) countProbes() {
	if !e.started {
		e.state.Early = len(filter(e.entries, func(x *entry) bool { return x.tries > 0 && len(x.early) > 0 }))
		return
	}
	selected := e.selected()
	e.state.Planned = len(selected)
	e.state.Done = len(filter(selected, (*entry).Ran))
}

func (e *engine) Measuring(what string) {
	e.state.Measuring = what
	e.progress()
}

// playFunc returns a function that plays and checks the probe of s as a says, on this host or on a
// worker. That function may run on any goroutine.
func (e *engine) playFunc(s scenario.Scenario, a workload.Assignment) func(context.Context) report {
	if e.Remote != nil {
		a.Subject = s.Subject
		a.Probe = *s.Probe
		return e.delegate(s, a)
	}
	return func(ctx context.Context) report {
		r, err := e.player.play(ctx, s, a)
		return report{result: r, err: err}
	}
}

// newJob returns a job that plays a, with the profile that its probe carries.
func (e *engine) newJob(a workload.Assignment) *job {
	return &job{Assignment: a, began: e.ended, request: e.player.request(a), play: e.playFunc(e.scenarioOf(a.Probe), a)}
}

// begin records that j is starting.
func (e *engine) begin(j *job) {
	j.began = e.ended
	j.started = time.Now()
}
