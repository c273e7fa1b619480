package tasks

// This file runs one probe. It tells package replica how to interpret the replicas' lines of output
// and their requests, and when the load must wait.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// Play runs the probe s.Probe of the application app on an empty server, and returns the result, which
// the caller must still pass to the checker. Its errors are those of replica.Group.Play.
//
// The status of the result is executor.ProbeNotReached if the fault did not fire, or came too late to
// interrupt a task. Otherwise the status is empty.
//
// If the probe has no profile, Play makes the application's first run, and returns the measured
// profile in the result's Scenario.Probe. That profile does not yet say how long it takes until an
// interrupted task begins again, because only a run with a crash can show that.
func Play(ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind) (*executor.Result, error) {
	if s.Probe.Profile.Work.Tasks.Timed {
		app = withoutPatterns(app)
	}
	r, err := (*executor.Result)(nil), errJob
	unmeasured := s.Probe.Profile.Work == history.Work{}
	if !unmeasured || !app.NamesWholeJob() || app.Exclusive {
		r, err = play(ctx, app, s, backends, (*group).play)
	}
	if errors.Is(err, errJob) && !isAssumed(s.Probe.Profile) {
		r, err = measureJob(ctx, app, s, backends)
	}
	if errors.Is(err, errTimed) {
		// Start again, so that no task is counted both by its lines and by its call.
		return Play(ctx, withoutPatterns(app), s, backends)
	}
	if err == nil {
		if err := refuseLongJob(ctx, app, r, backends); err != nil {
			return nil, err
		}
	}
	return r, err
}

// withoutPatterns returns a copy of app whose tasks are known by their calls alone.
func withoutPatterns(app *subjects.Application) *subjects.Application {
	timed := *app
	timed.Task, timed.Done = "", ""
	timed.Timed = true
	return &timed
}

// play is like Play, but its script is the function steps. It serves the calls of the tasks meanwhile.
func play(
	ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind, steps func(*group),
) (*executor.Result, error) {
	g, err := newGroup(app, s)
	if err != nil {
		return nil, err
	}
	url, stop, err := g.serveCalls()
	if err != nil {
		return nil, err
	}
	defer stop()
	return g.Play(ctx, backends, replica.Hooks{
		Classifier:   g.classifier,
		ClassOf:      g.chooseRequests(g.Secrets()),
		Script:       func() { steps(g) },
		Line:         g.noteLine,
		Request:      g.noteRequest,
		Event:        g.tasks.add,
		Variables:    []string{subjects.WorkVariable + "=" + url + "/{name}"},
		LoadLine:     g.readLoad,
		LoadMustWait: g.loadMustWait,
		Complete:     g.completeHistory,
		Assess: func(r *executor.Result) {
			if g.isJob() && lackedRival(r) || !g.isJob() && missedTask(r) {
				r.Outcome.Status = executor.ProbeNotReached
			}
		},
	})
}

// Params returns the parameters with which the history of the probe s.Probe is checked; see
// replica.Params. s must have an application.
//
// If the length of the application's lease is unknown, s.TTL stands in for it. Params does not use
// the measured time until an interrupted task begins again (Profile.Takeover), because that time can
// be much longer than the lease. For example, a queue may look for expired leases only once a minute.
func Params(s scenario.Scenario) history.Params {
	p := replica.Params(history.KindTasks, s, s.TTL)
	if p.Contract.Delivery == "" {
		p.Contract.Delivery, p.Assumed.Delivery = history.AtLeastOnce, history.AtLeastOnce
	}
	if isImpatient(*s.Probe) {
		p.LivenessTTLs = impatientTTLs
	}
	return p
}

// A group is the replicas of one probe of an application with tasks. Its methods make up the probe's
// script. They return no errors: a method that cannot go on calls g.Stop. After that, waits return at
// once and no fault is injected, so the script quickly runs to its end.
type group struct {
	*replica.Group
	// app is the application under test, as the user has described it.
	app *subjects.Application
	// probe is the probe that is being played; see replica.Group.Probe.
	probe *script.Probe
	// lease is the length of the application's lease, or a substitute if the length is unknown; see
	// Params. Many waits of a script are derived from it.
	lease time.Duration
	// classifier sorts the replicas' requests into two classes. A request that matches --task or
	// --done counts as work. The other requests are assumed to belong to the application's lock.
	classifier *replica.Classifier
	// tasks follows the application's tasks.
	tasks taskTracker
	// load is the state of the user's --load command.
	load load
	// linedUp is when the replicas of a job were no longer held back, or 0; see lineUp.
	linedUp time.Duration
	// drained is when the last completed drain began, or 0.
	drained time.Duration
	// orphanings lists the crashes during a task with which the step Requeue begins; see requeue.go.
	orphanings []orphaning
	// orphan is the ID of the latest orphan, shortened as in the log of requests. It is set only while
	// the fault waits for a request that concerns that task.
	orphan atomic.Pointer[string]
	// wanted, if set, becomes the next call of a task, which the script then ends itself; see catchCall.
	wanted atomic.Pointer[call]
}

// matchesNothing is the pattern of work if no request stands for a task.
const matchesNothing = `[^\s\S]`

// isJob reports whether the tasks are known to come to an end.
func (g *group) isJob() bool { return g.probe.Profile.Work.Tasks.Finite() }

// seesEnds reports whether the history shows when a task is done.
func (g *group) seesEnds() bool { return g.app.Timed || g.app.Done != "" }

// newGroup returns the group for the probe of s. It returns an error if the application cannot run on
// the backend, or if the application, the probe or a pattern in the profile is invalid.
func newGroup(app *subjects.Application, s scenario.Scenario) (*group, error) {
	replicas, err := replica.NewGroup(app, s, Params)
	if err != nil {
		return nil, err
	}
	steps := []string{Idle, Claim, Work, Ack, Requeue, Starting, Finishing, Takeover, Waiting, replica.Server}
	if err := cmp.Or(app.Validate(), replica.Validate(*s.Probe, steps...)); err != nil {
		return nil, err
	}
	g := &group{Group: replicas, app: app, probe: replicas.Probe(), lease: Params(s).TTL}
	g.tasks.beginnings = map[string][]string{}
	g.tasks.printed = map[string]string{}
	m := g.probe.Profile.Work
	either := matchesNothing
	if app.Task != "" {
		g.tasks.beginPattern = regexp.MustCompile(app.Task)
		either = app.Task
	}
	if app.Done != "" {
		g.tasks.donePattern = regexp.MustCompile(app.Done)
		either = fmt.Sprintf("(?:%s)|(?:%s)", app.Task, app.Done)
	}
	if m.Tasks.Submits != "" {
		if g.load.submitPattern, err = regexp.Compile(m.Tasks.Submits); err != nil {
			return nil, err
		}
	}
	g.classifier, err = replica.NewClassifier(either, m, g.Secrets())
	return g, err
}
