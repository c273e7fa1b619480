package explore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/faulttable"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload/leader"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/internal/workload/tasks"
	"github.com/lockproof/lockproof/internal/workload/timing"
	"github.com/lockproof/lockproof/internal/worklog"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// PlayApplication plays one probe with the workload that suits app: tasks.Play or leader.Play.
func PlayApplication(
	ctx context.Context, app *subjects.Application, s scenario.Scenario, backends []backend.Kind, l *replica.Limiter,
) (*executor.Result, error) {
	if app.Task != "" {
		return tasks.Play(ctx, app, s, backends, l)
	}
	return leader.Play(ctx, app, s, backends, l)
}

// applicationParams returns the checker's parameters for a probe of an application.
func applicationParams(s scenario.Scenario) history.Params {
	if s.Application != nil && s.Application.Task != "" {
		return tasks.Params(s)
	}
	return leader.Params(s)
}

// A PlayFunc calls PlayApplication for one application.
type PlayFunc func(scenario.Scenario) (*executor.Result, error)

// MeasureApplication runs an application without a fault, and returns that run, whose probe has the profile. Unless
// that run leaves nothing to learn from faults, it also returns one in which a replica crashes at work. The errors are those of play.
// If strict is set, a standby must be able to take over as soon as it has started.
func MeasureApplication(ctx context.Context, play PlayFunc, s scenario.Scenario, strict bool) (calm, crash *executor.Result, err error) {
	s.Probe = &script.Probe{Script: replica.InTurn}
	if calm, err = play(s); err != nil {
		return nil, nil, err
	}
	judge(ctx, calm)
	// A replica that merely fails says nothing about what the others do under faults.
	if slices.ContainsFunc(calm.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Violates() && s.Kind != verdict.ReplicaFails }) {
		return calm, nil, nil
	}
	crash, err = measureCrash(ctx, play, s, &calm.Scenario.Probe.Profile, strict)
	if err != nil && (calm.Outcome.Status != executor.ProbeViolation || ctx.Err() != nil) {
		return nil, nil, err
	}
	return calm, crash, nil // after a violation, the error is taken for its consequence
}

// measureCrash returns a run in which the leader crashes, and adds the time of the takeover to m. If there is none, the
// standby may not have been ready: it may first have to copy the leader's state, for example. So it gets a second run
// with much more time, and if that helps, it has that time in all probes.
func measureCrash(ctx context.Context, play PlayFunc, s scenario.Scenario, m *history.Profile, strict bool) (*executor.Result, error) {
	if s.Application.Task != "" {
		return crashWorker(ctx, play, s, m)
	}
	crash, takeover, err := crashLeader(ctx, play, s, *m)
	if err != nil {
		return nil, err
	}
	mayNotBeReady := takeover == 0 && !m.Work.Job && !crash.Outcome.StandbyTookLock
	if mayNotBeReady && !strict {
		later := *m
		later.Work.Ready = 2 * (m.Work.Ready + history.Duration(limits.StartupTime))
		crash, takeover, err = crashLeader(ctx, play, s, later)
		if err != nil {
			return nil, err
		}
		if takeover > 0 {
			*m = later
		}
	}
	m.Takeover, m.Permanent = cmp.Or(takeover, max(s.TTL, m.Lease)), takeover == 0
	m.Lease = cmp.Or(m.Lease, m.Takeover)
	return crash, nil
}

// crashLeader returns a run in which the leader crashes, and the time of the takeover or 0.
func crashLeader(ctx context.Context, play PlayFunc, s scenario.Scenario, m history.Profile) (*executor.Result, scenario.Duration, error) {
	s.Probe = &script.Probe{Script: replica.InTurn, Point: script.Point{Step: leader.Leader}, Fault: fault.Fault{Effect: fault.Crash}, Profile: m}
	var takeover scenario.Duration
	var crashed bool
	crash, err := playCrash(ctx, play, s, func(r *executor.Result) bool {
		takeover, crashed = measureTakeover(m.Work, r.History)
		return crashed
	})
	if err == nil && !crashed {
		err = errors.New("the leader kept losing its lock before it could be killed. If the replicas take turns, use --task; " +
			"if the host is busy, give it a longer lease")
	}
	return crash, takeover, err
}

// playCrash plays and checks s until its server starts and its crash hits, or the attempts are used up. It returns the last run.
func playCrash(ctx context.Context, play PlayFunc, s scenario.Scenario, hit func(*executor.Result) bool) (r *executor.Result, err error) {
	for range attempts {
		if r, err = play(s); errors.Is(err, world.ErrOpen) {
			continue
		}
		if err != nil {
			return nil, err
		}
		judge(ctx, r)
		if hit(r) {
			break
		}
	}
	return r, err
}

// measureTakeover returns the time from the victim's last request, with which its lease began, until a successor got
// on. That is 0 if none did. crashed is false if the victim had ceased to lead before it was killed.
func measureTakeover(work history.Work, h history.Events) (takeover scenario.Duration, crashed bool) {
	var renewed int64
	advances := worklog.Progress(work)
	for _, e := range h {
		switch victim, advanced := e.Client == script.Victim, advances(e); {
		case victim && e.Op == history.OpRequest:
			renewed = e.At
		case victim && e.Op == history.OpExit && !crashed:
			if e.Phase != history.Info {
				return 0, false
			}
			renewed, crashed = cmp.Or(renewed, e.At), true
		case !victim && advanced:
			return max(1, scenario.Duration(e.At-renewed)), crashed
		}
	}
	return 0, crashed
}

// probeApplication is like probeLibrary, for an application.
func (e *engine) probeApplication(ctx context.Context) error {
	if e.subject.Application.Task != "" {
		e.notify("The measurement takes half a minute, or up to two if a crash loses a task.")
	}
	play := func(s scenario.Scenario) (*executor.Result, error) {
		r := e.player(s, assignment{Samples: 1})(ctx)
		if r.err == nil && s.Probe.HasFault() {
			e.samples = append(e.samples, r.result)
		}
		return r.result, r.err
	}
	calm, crash, err := MeasureApplication(ctx, play, e.Scenario, e.Strict)
	if err != nil {
		return err
	}
	e.Profile, e.Server = calm.Scenario.Probe.Profile, calm.Server
	defer e.noteFailsIfHeld()
	defer e.noteNoTakeover()
	plan := e.planLeader
	if calm.Params.Kind == history.KindTasks {
		plan = e.planTasks
		e.noteUnseenTasks()
	}
	if crash == nil {
		e.adopt(calm)
		e.Incomplete = "no fault was injected, since the replicas fail without one"
		return e.runPlan(ctx)
	}
	e.add(script.Probe{Script: replica.InTurn})
	e.add(script.Probe{Script: replica.Together})
	plan(calm)
	e.noteNoRequests(calm, "{shared}")
	if err := e.selectEntries(); err != nil {
		return err
	}
	for _, r := range e.samples {
		// The last crash has waited for longer than any probe will. In an earlier one, the standby may not have been ready.
		counts := func(s verdict.Symptom) bool { return s.Violates() && (r == crash || s.Kind != verdict.Stuck) }
		if slices.ContainsFunc(r.Verdict.Symptoms, counts) {
			e.adopt(r)
		}
	}
	if calm.Outcome.Status == executor.ProbeViolation {
		e.adopt(calm)
		e.add(*calm.Scenario.Probe).optional = false
	}
	// A probe lasts about as long as that of the crash, if it ended. One more wave confirms the findings.
	each := timing.ApplicationProbe(crash.Counters.Wall, limits.WorkLimit(e.Profile, applicationParams(calm.Scenario).TTL))
	workers := e.workers(executor.Fresh)
	e.queue.window.startAt(workers)
	waves := time.Duration((len(e.selected())+workers-1)/workers + 1)
	e.notify(fmt.Sprintf("%s will take about %s on an idle host, and several times that on a busy one. A shorter lease saves time.",
		humanize.Counted(len(e.selected()), "probe"), (waves * each).Round(10*time.Second)))
	return e.runPlan(ctx)
}

// noteFailsIfHeld says so if any probe took the failure of a replica for its answer to a lock that was held.
func (e *engine) noteFailsIfHeld() {
	assumed := func(x *entry) bool { return len(x.runs) > 0 && x.result().Scenario.Probe.Profile.Work.FailsIfHeld }
	if slices.ContainsFunc(e.entries, assumed) {
		e.note("the program is assumed to exit with an error if the lock is held, so a replica that fails before it works is not reported")
	}
}

// noteNoTakeover names the faults under which only the leader ever worked.
func (e *engine) noteNoTakeover() {
	var faults []string
	for _, x := range e.selected() {
		if x.is(executor.ProbeNoTakeover) {
			faults = append(faults, x.probe.FaultName())
		}
	}
	if len(faults) > 0 {
		e.noteNotTested("a takeover during "+strings.Join(distinct(faults), ", "), "no standby took over, so no two replicas could overlap")
	}
}

// noteSlowStandby says so if the probes give a standby more time to get ready than a start should take.
func (e *engine) noteSlowStandby() {
	if first := e.samples[0].Scenario.Probe.Profile.Work.Ready; first < e.Profile.Work.Ready {
		e.Seen = append(e.Seen, "no takeover by a standby that had just started, which may not have been ready; --strict makes that a violation")
	}
	if ready := e.Profile.Work.Ready.D(); ready > limits.StartupTime && !e.Profile.Work.Job {
		e.noteNotTested("a takeover by a standby that has run for less than "+humanize.Duration(ready),
			"it was not seen to be ready sooner, so an earlier crash of the leader may leave nobody working")
	}
}

// noteLease says so if the end of an application's lease cannot be checked, or if its requests overrule --ttl.
func (e *engine) noteLease(calm *executor.Result) {
	const what = "work after the end of the lease"
	m, p, declared := e.Profile, calm.Params, e.subject.Application.TTL
	if m.Deadline && declared > 0 && declared != m.Lease {
		e.note(fmt.Sprintf("the program's requests state a lease of %s, which counts in place of --ttl %s", m.Lease, declared))
	}
	switch {
	case statesEveryLease(calm.History):
	case m.RenewEvery == 0:
		e.noteNotTested(what, "the leader was not seen to renew its lock. If that ends with a connection or a process, there is no lease; "+
			"otherwise configure more frequent renewals, and give the lease with --ttl")
	case p.Contract.Lease != history.Renewed:
		e.noteNotTested(what, "the program's requests state no lease; if its lock has one, give it with --ttl")
	case m.RenewEvery.D() >= p.TTL:
		e.noteNotTested(what, fmt.Sprintf("the leader sent no renewal for %s, and its lease is %s; give the true lease with --ttl, or renew more often",
			humanize.Duration(m.RenewEvery.D()), humanize.Duration(p.TTL)))
	}
}

// statesEveryLease reports whether each unit of the victim's work follows a request that states a lease.
func statesEveryLease(h history.Events) bool {
	stated := false
	for _, e := range h {
		switch {
		case e.Client != script.Victim:
		case e.Op == history.OpRequest:
			stated = e.TTL > 0
		case e.Op == history.OpWork && !stated:
			return false
		}
	}
	return true
}

// maxStartSites is at how many requests of an application's start faults are injected.
const maxStartSites = 16

// addSupported plans those probes of an application whose faults can be injected, given its run without a fault.
func (e *engine) addSupported(calm *executor.Result, probes []script.Probe) {
	kind, _ := backend.Find(e.Backends, e.Scenario.Backend) // it has been used
	lacks, _ := world.Lacks(kind, e.subject)                // a fault that it lets pass is refused later
	parsed := slices.ContainsFunc(calm.Requests, func(q wire.Request) bool { return !q.Opaque })
	conflicts := slices.ContainsFunc(calm.Requests, func(q wire.Request) bool { return q.Conflicts })
	for _, p := range probes {
		switch err := lacks.Check(p.Fault); {
		case err != nil && len(e.Only) == 0:
			e.unsupported[p.FaultName()] = err.Error()
		case faulttable.Describe(p.Fault.Effect).Answers && !parsed, faulttable.Describe(p.Fault.Effect).NeedsProtocol && !conflicts:
			e.unsupported[p.FaultName()] = "the proxy knows no such error for the lock's requests"
		default:
			e.add(p)
		}
	}
}

// planLeader lists the probes with a fault for an application with a leader, given its run without one.
func (e *engine) planLeader(calm *executor.Result) {
	starting, leading, waiting := splitRequests(calm)
	work := e.Profile.Work
	if work.Job {
		starting = append(starting, leading...)
	}
	e.addSupported(calm, append(leader.Probes(work, leader.Params(calm.Scenario).TTL), leader.StartProbes(e.startSites(starting), work.Job)...))
	onlyWaits := func(q wire.Request) bool { return hasOp(waiting, q.Op) && !hasOp(starting, q.Op) }
	takeover := slices.DeleteFunc(takeoverRequests(e.samples[len(e.samples)-1]), onlyWaits)
	e.addSupported(calm, leader.TakeoverProbes(e.startSites(takeover)))
	if len(calm.Requests) > 0 && !work.Leader.Lock {
		e.noteNotTested("faults at renewals", "the leader was not seen to send any")
	}
	for i, requests := range [][]wire.Request{starting, leading, waiting} {
		call := Call{Step: []string{leader.Starting, leader.Leader, leader.Standby}[i]}
		for _, q := range requests {
			if !slices.Contains(call.Ops, q.Op) {
				call.Ops = append(call.Ops, q.Op)
			}
		}
		e.Calls = append(e.Calls, call)
	}
	e.noteLease(calm)
	e.noteSlowStandby()
}

// startSites returns a trigger for each of the requests of a start that is probed.
func (e *engine) startSites(requests []wire.Request) (sites []fault.Trigger) {
	seen, texts := map[string]int{}, map[string]int{}
	for _, q := range requests {
		seen[q.Op]++
		if len(sites) == maxStartSites {
			e.noteNotTested("faults at later requests of the start", fmt.Sprintf("only %d are probed", len(sites)))
			break
		}
		texts[q.Text]++
		novel := seen[q.Op] <= maxRepeats || q.File && texts[q.Text] == 1 // all files have the same few operations
		if q.Answered > 0 && novel {
			sites = append(sites, fault.Trigger{Class: fault.LockRequests, Op: q.Op, Nth: seen[q.Op]})
		}
	}
	return sites
}

func hasOp(requests []wire.Request, op string) bool {
	return slices.ContainsFunc(requests, func(q wire.Request) bool { return q.Op == op })
}

// takeoverRequests returns the distinct requests of the contender between the leader's crash and its own first work.
func takeoverRequests(crash *executor.Result) (requests []wire.Request) {
	works := slices.IndexFunc(crash.History, func(e history.Event) bool { return e.Op == history.OpWork && e.Client == script.Contender })
	if works < 0 || len(crash.Firings) == 0 {
		return nil
	}
	seen := map[string]bool{}
	for _, q := range crash.Requests {
		between := crash.Firings[0].At < q.Sent && q.Sent < crash.History[works].Time()
		if between && q.Client == script.Contender && !seen[q.Text] {
			seen[q.Text], requests = true, append(requests, q)
		}
	}
	return requests
}

// splitRequests returns the requests of the victim's first process before and after its first unit of work, and those
// of the contender.
func splitRequests(calm *executor.Result) (starting, leading, waiting []wire.Request) {
	victim := func(op history.Op) time.Duration {
		if i := slices.IndexFunc(calm.History, func(e history.Event) bool { return e.Op == op && e.Client == script.Victim }); i >= 0 {
			return time.Duration(calm.History[i].At)
		}
		return calm.Params.End
	}
	works, exits := victim(history.OpWork), victim(history.OpExit)
	for _, q := range calm.Requests {
		switch {
		case q.Client != script.Victim:
			waiting = append(waiting, q)
		case q.Sent < works:
			starting = append(starting, q)
		case q.Sent < exits:
			leading = append(leading, q)
		}
	}
	return starting, leading, waiting
}
