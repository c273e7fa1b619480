package explore

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/wire"
)

// Config configures Run. The zero value works on the simulated store.
type Config struct {
	// Backends must contain the scenario's backend, unless that is scenario.BackendSim.
	Backends []backend.Kind
	// Remote, if set, plays the probes. Run then starts no server, and only plans and checks them.
	Remote Remote
	// Strict makes every limitation and warning a violation.
	Strict bool
	// Accepted lists the IDs of known findings.
	Accepted []string
	// Swapped marks the second run of two subjects, in which they have changed places. Its IDs end in ":swapped", so that
	// a known bug of one subject does not hide the same bug in the other.
	Swapped bool
	// Exhaustive also runs the probes that contain a script with two holders, as a baseline needs. It is implied
	// by Accepted.
	Exhaustive bool
	// Budget, if the default probes leave some of it, is spent on longer scripts and more continuations.
	Budget time.Duration
	// Only, if set, selects probes: each element the probe with that name, or else those whose name begins
	// with it, or whose fault or reaction has that name.
	Only []string
	// FailFast ends the run at the first confirmed violation that Accepted does not list.
	FailFast bool
	// Found, if set, is called with each such violation as soon as it is shrunk and, if it depends on timing, has
	// recurred. If a later probe shrinks it further, a note of the summary says so.
	Found func(finding.Finding)
	// Progress, if set, is called after each probe. It and Found are called on the goroutine of Run.
	Progress func(Progress)
	// Notify, if set, receives messages that should be shown at once, such as an estimate of the
	// duration.
	Notify func(message string)
}

// Progress is the state of Run. Planned is 0 while the lock is being measured.
type Progress struct {
	Done, Planned int
	// Violations is the number of findings that are confirmed, and fail the run.
	Violations int
}

func (c Config) exhaustive() bool { return c.Exhaustive || len(c.Accepted) > 0 }

// engine is the state of Run. Only the goroutine of Run uses it.
type engine struct {
	Config
	Summary
	labs
	catalog
	measurement
	followUps
	tally
	queue     queue
	placement executor.Placement // of a probe's first run
	// delegated counts the jobs for the Remote, by the hash of their assignment.
	delegated map[[sha256.Size]byte]int
	// began is the start of the run. After deadline, if that is set, no new probe starts.
	began, deadline time.Time
}

// measurement is what the runs without faults have shown, besides the profile.
type measurement struct {
	samples []*executor.Result
	// idleOps has the operations that a client sends while it is idle.
	idleOps map[string]bool
	// laterRenewals has, for each sample of a long hold with renewals, the holder's requests after its first lease.
	// Earlier ones may be the tail of its acquire.
	laterRenewals [][]wire.Request
}

// followUps is what continuations and second faults are planned from.
type followUps struct {
	// followed are the elements of Config.Only that select such probes.
	followed []string
	// covered has the situations that have their continuations, and the requests that have their second faults.
	covered map[any]bool
}

// tally is what the probes have shown so far.
type tally struct {
	failures []*failure
	// groups are the findings. outdated is set if a failure has come or changed since they were formed.
	groups   []*group
	outdated bool
	// parts has the probes that a finding may shrink to, and announced the ID with which it was passed to Config.Found.
	parts     map[*entry][]*entry
	announced map[*failure]string
	state     Progress
	// failedStarts counts the latest runs, whose clients have all failed to start.
	failedStarts int
}

// simulations is how many simulated probes run side by side. It does not depend on the host, so neither does the result.
const simulations = 16

func newEngine(l labs, s scenario.Scenario, c Config) *engine {
	e := &engine{Config: c, Summary: Summary{Scenario: s}, labs: l, catalog: newCatalog(), placement: executor.Reused, began: time.Now()}
	e.covered, e.parts, e.announced = map[any]bool{}, map[*entry][]*entry{}, map[*failure]string{}
	e.delegated = map[[sha256.Size]byte]int{}
	switch {
	case e.simulated():
		e.queue.window.size, e.queue.inOrder = simulations, true
	case c.Remote != nil:
		e.queue.remote = c.Remote
	default:
		e.queue.host = newHost()
	}
	return e
}

// add plans a probe, unless it is planned already.
func (e *engine) add(p script.Probe) *entry { return e.insert(p, e.laneOf(p)) }

// addRun adds a run to an entry.
func (e *engine) addRun(x *entry, r run) {
	e.failures = append(e.failures, x.add(r)...)
	e.outdated = e.outdated || len(x.failures) > 0
}

// adopt makes a run of the measurement count for its probe, which then need not run again.
func (e *engine) adopt(r *executor.Result) { e.addRun(e.add(*r.Scenario.Probe), run{Result: r}) }

func (e *engine) scenarioOf(p script.Probe) scenario.Scenario {
	s := e.Scenario
	p.Profile, p.Strict = e.Profile, e.Strict
	s.Probe = &p
	return s
}

func (e *engine) simulated() bool { return scenario.Simulated(e.Scenario.Backend) }

func (e *engine) note(text string) {
	if !slices.Contains(e.Notes, text) {
		e.Notes = append(e.Notes, text)
	}
}

// noteFirst adds a note, unless there is one with the same beginning.
func (e *engine) noteFirst(beginning, rest string) {
	if !slices.ContainsFunc(e.Notes, func(note string) bool { return strings.HasPrefix(note, beginning) }) {
		e.note(beginning + rest)
	}
}

// noteNotTested adds to NotTested, which has one element for each reason.
func (e *engine) noteNotTested(what, why string) {
	if i := slices.IndexFunc(e.NotTested, func(n NotTested) bool { return n.Why == why }); i >= 0 {
		e.NotTested[i].What += ", " + what
	} else {
		e.NotTested = append(e.NotTested, NotTested{What: what, Why: why})
	}
}

func (e *engine) notify(message string) {
	if e.Notify != nil {
		e.Notify(message)
	}
}

func (e *engine) progress() {
	if e.Config.Progress != nil {
		e.Config.Progress(e.state)
	}
}

// workers returns how many probes run side by side.
func (e *engine) workers(at executor.Placement) int {
	if e.Remote != nil {
		return e.Remote.Capacity()
	}
	return e.labs.workers(e.scenarioOf(script.Probe{}), at)
}

// player returns a function that plays and checks the probe of s as a says, here or on a worker.
func (e *engine) player(s scenario.Scenario, a assignment) func(context.Context) report {
	if e.Remote != nil {
		a.Subject, a.Probe = s.Subject, *s.Probe
		return e.delegate(s, a)
	}
	return func(ctx context.Context) report {
		r, err := e.play(ctx, s, a)
		return report{result: r, err: err}
	}
}

// newJob returns a job that passes its results to done.
func (e *engine) newJob(a assignment, done func(*executor.Result, error) error) *job {
	s := e.scenarioOf(a.Probe)
	return &job{
		assignment: a, limit: e.limit(s, a), play: e.player(s, a),
		done: func(r *executor.Result, err error) error {
			if r != nil && r.Outcome.Stray != "" {
				e.noteFirst("the adapter's standard output has lines that are no messages, such as: ", r.Outcome.Stray)
			}
			return done(r, err)
		},
	}
}

// playEach runs probes that measure the lock, ahead of any others, and returns their results in order. Each retry
// leaves a quarter as many side by side.
func (e *engine) playEach(ctx context.Context, probes []script.Probe, retry int) ([]*executor.Result, error) {
	results, left := make([]*executor.Result, len(probes)), len(probes)
	abandoned := false // the caller has had an error, and may go on regardless
	for i, p := range probes {
		a := assignment{Probe: p, Placement: e.placement, Retries: 2 * retry, Samples: len(probes)}
		j := e.newJob(a, func(r *executor.Result, err error) error {
			results[i] = r
			left--
			if abandoned {
				return nil
			}
			return err
		})
		j.order = []int{-1, i}
		e.queue.push(j)
	}
	for left > 0 {
		if err := e.queue.step(ctx); err != nil {
			abandoned = true
			return nil, err
		}
	}
	return results, nil
}
