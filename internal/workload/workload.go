// Package workload defines what package explore needs in order to test one kind of subject. A
// workload measures a subject, plans its probes, plays them, and names what they find. There is one
// for a lock library, one for an application with a leader, and one for an application with tasks,
// each in a folder of its own. Package explore does the rest in the same way for all of them: it
// orders and repeats the probes, and shrinks and groups their failures.
//
// A probe (script.Probe) describes one short run with up to two faults. An exploration is the whole
// test of one subject, and consists of many runs. In this package, the plan is the list of an
// exploration's probes. The profile (history.Profile) is what has been measured about the subject,
// such as the length of its lease. A symptom (verdict.Symptom) is something wrong that the checker
// has found in the history of a run.
//
// Begin reading at [Workload]. Go on with [Exploration], which runs the probes that a workload has
// planned.
//
// # Adding a workload
//
// Make a folder with a type that implements Workload, and add one line to package
// workload/registry. If the type embeds [Defaults], it needs only the methods Kind, Takes,
// NewPlayer and Explore. The function [NewPlayer] makes a player from a function that plays one
// probe. The file internal/explore/example_test.go has a complete workload to copy.
//
// A subject has only one workload. If a new workload accepts a subject that an old one used to
// test, the old workload's probes no longer run for that subject.
//
// A workload only names what the checker finds. To test a new property, also add a rule to package
// linearizability, and perhaps a new kind of event (history.Op); see CONTRIBUTING.md.
//
// A workload that measures nothing leaves the profile zero. The checker then assumes that a lease
// lasts for the ttl, is not renewed, and has no loss signal.
//
// Code that plays a probe only acts and records, and never decides a verdict. To keep it so, only
// the files workload.go, plan*.go and name*.go of a workload may import this package or read
// verdicts. A test in tools/archtest enforces that restriction.
package workload

import (
	"context"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Workload tests one kind of subject. It has no state, so one value serves all explorations.
type Workload interface {
	// Kind returns the kind of the workload's runs. The kind is recorded with each run, so that the
	// run's workload can be found later.
	Kind() history.Kind
	// Takes reports whether the workload can test the given subject.
	Takes(subjects.Subject) bool
	// Prepare adds the workload's own settings to the scenario s. All probes of the subject share
	// that scenario.
	Prepare(subject subjects.Subject, s *scenario.Scenario)
	// CheckName returns an error if the name, as an element of Exploration.Only, can select no probe of
	// any subject. It starts nothing. Explore may still find that its subject has no such probe.
	CheckName(name string) error

	// NewPlayer returns a player for the probes of a subject. The caller must close it.
	NewPlayer(Setting) Player
	// Explore measures the subject of e, plans its probes, and passes them to e to be run. If a
	// method of e fails, Explore returns that error unchanged.
	Explore(ctx context.Context, e *Exploration) error
	// Revise checks the early run r again, as if it had been played with the profile m, and changes r
	// accordingly. It reports whether r has waited as long as such a run would have; see Explorer.
	Revise(r *executor.Result, m history.Profile) (waited bool)

	Namer
}

// A Namer is the part of a Workload that names failures. A failure is one symptom of one probe, and
// a finding is a group of failures that are considered to be the same problem.
//
// Its methods are given the results of [FirstSighting], in which the probe has no fault that
// came after the symptom. So they may blame any fault of r's probe.
type Namer interface {
	// Name returns the mechanism of the symptom s of the run r.
	Name(r *executor.Result, s verdict.Symptom) Mechanism
	// Title says what the probe of r has tried, and that this had the symptom s. Package explore/advice
	// completes or replaces that with what the requests show.
	Title(r *executor.Result, s verdict.Symptom) string
	// Trace returns the origin of the symptom s of the run r, which decides the finding that it belongs to.
	Trace(r *executor.Result, s verdict.Symptom) Origin
}

// Defaults implements the methods of a Workload for which there is a reasonable default. It is
// meant to be embedded.
type Defaults struct{}

// Prepare leaves the scenario as it is.
func (Defaults) Prepare(subjects.Subject, *scenario.Scenario) {}

// CheckName accepts every name. To refuse misspelled names before the subject is measured, a workload
// passes all of its possible probes to the function [CheckName].
func (Defaults) CheckName(string) error { return nil }

// Revise trusts the waits of r only if r was played with the very profile m.
func (Defaults) Revise(r *executor.Result, m history.Profile) (waited bool) {
	if r.Scenario.Probe.Profile == m {
		return true
	}
	r.Scenario.Probe.Profile = m
	r.Params.Profile = &m
	Judge(context.Background(), r)
	return false
}

// Name normally blames the fault of the probe and the step in which the fault began. But some
// symptoms do not depend on the step. One is a limitation, which the lock has no means to prevent.
// Another is a symptom that would be allowed if the subject declared a different contract. For these,
// Name blames the lock as a whole, or the server; see ByContract.
func (Defaults) Name(r *executor.Result, s verdict.Symptom) Mechanism {
	if m, ok := ByContract(r, s); ok {
		return m
	}
	return ByFault(*r.Scenario.Probe, s)
}

// Title returns the general title for the kind of the symptom.
func (Defaults) Title(_ *executor.Result, s verdict.Symptom) string { return s.Kind.Describe().Title }

// Trace lets the step in which the fault began stand for the request.
func (Defaults) Trace(r *executor.Result, s verdict.Symptom) Origin {
	p := *r.Scenario.Probe
	return Origin{Request: ByFault(p, s).Call, Parts: WithoutAdditions(p)}
}

// A PlayFunc plays the probe s.Probe of a subject, and returns the result, as Player.Play does. The
// list of backends includes the one that s names, unless s runs in the simulator.
type PlayFunc func(
	ctx context.Context, subject subjects.Subject, s scenario.Scenario, backends []backend.Kind,
) (*executor.Result, error)

// NewPlayer returns the simplest Player, which calls the given function for each probe. That player
// keeps no state between probes. It schedules all probes alike, as ones that need no special resource
// (MainLane).
func NewPlayer(s Setting, play PlayFunc) Player { return funcPlayer{s, play} }

type funcPlayer struct {
	setting Setting
	play    PlayFunc
}

func (p funcPlayer) Play(ctx context.Context, s scenario.Scenario, _ Assignment) (*executor.Result, error) {
	return p.play(ctx, p.setting.Subject, s, p.setting.Backends)
}

func (funcPlayer) Lane(script.Probe) Lane { return MainLane }

func (funcPlayer) Close() error { return nil }
