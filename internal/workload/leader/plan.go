package leader

// This file measures how long a takeover needs, chooses among the probes of probes.go, and tells the
// user what those probes cannot test.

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
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/internal/workload/replica"
	"github.com/lockproof/lockproof/linearizability/limits"
)

// A planner measures an application with a leader, and plans its probes.
type planner struct{ replica.Planner }

// Explore measures the application, and plans and runs its probes.
func (Workload) Explore(ctx context.Context, exploration *workload.Exploration) error {
	e := &planner{Exploration: exploration}
	if err := e.MeasureApplication(ctx, MeasureCrash, e.planEarly, e.needsTakeover); err != nil {
		return err
	}
	e.Contradict(contradiction(e.Subject.Application.Lease, e.Profile, e.lastCrash()))
	err := e.Run(ctx, Params(e.Calm.Scenario).TTL, e.planFaults)
	// Call noteNoTakeover even after an error, because the user may still get a summary of the probes
	// that have run.
	e.noteNoTakeover()
	e.noteLostLeads()
	return err
}

// lastCrash returns the last run of the measurement that had a crash, or nil.
func (e *planner) lastCrash() *executor.Result {
	if len(e.Crashes) == 0 {
		return nil
	}
	return e.Crashes[len(e.Crashes)-1]
}

// MeasureCrash measures the time of a takeover; see replica.CrashFunc. It plays a run in which the
// leader crashes, stores in the profile m how long the takeover took, and returns the run. The
// strict parameter is true if the user gave --strict.
func MeasureCrash(
	ctx context.Context, play replica.PlayFunc, s scenario.Scenario, m *history.Profile, strict bool,
) (*executor.Result, error) {
	crash, takeover, err := crashLeader(ctx, play, s, *m)
	if err != nil {
		return nil, err
	}
	// A standby that never got the lock may not have been ready yet. It may first have to copy the
	// leader's state, for example. So try again with a much longer Work.Ready, which is how long a
	// probe lets a standby run before it crashes the leader.
	mayNotBeReady := takeover == 0 && !crash.Outcome.StandbyTookLock && crash.Params.Contract.Lease != history.Permanent
	if mayNotBeReady && strict {
		// With --strict, the missed takeover is reported as a violation even if a later crash has a
		// takeover. Play the same crash once more, because that violation is confirmed only if it
		// recurs.
		if _, _, err := crashLeader(ctx, play, s, *m); err != nil {
			return nil, err
		}
	}
	if mayNotBeReady {
		later := *m
		later.Work.Ready = 2 * (m.Work.Ready + history.Duration(limits.StartupTime))
		crash, takeover, err = crashLeader(ctx, play, s, later)
		if err != nil {
			return nil, err
		}
		if takeover > 0 {
			// All probes will give the standby the longer time.
			*m = later
		}
	}
	if takeover > 0 && refutesLease(*m, crash, takeover) && s.Application.TTL == 0 {
		m.Lease, m.Deadline = 0, false
	}
	// If there was no takeover, the lock counts as permanent, which means that it never expires. Later
	// probes still need m.Takeover to time their waits, so use the length of a lease for it.
	m.Takeover = cmp.Or(takeover, max(s.TTL, m.Lease))
	m.Permanent = takeover == 0
	m.Lease = cmp.Or(m.Lease, m.Takeover)
	return crash, nil
}

// refutesLease reports whether a run with a crash, with the given time of its takeover, shows that the
// guessed length of the lease in m is wrong. The standby got the lock much sooner, or was still kept out later.
func refutesLease(m history.Profile, crash *executor.Result, takeover history.Duration) bool {
	if !m.Deadline || !m.Work.GuessedExpiry {
		return false
	}
	var renewed time.Duration
	for _, e := range crash.History {
		if e.Client == script.Victim && e.Op == history.OpExit {
			break
		}
		if e.Client == script.Victim && e.Op == history.OpRequest {
			renewed = e.Time()
		}
	}
	return takeover.D() < limits.ShortestRenewedLease(m.Lease.D()) || keptOut(m.Work, crash, renewed+m.Lease.D())
}

// crashLeader plays a probe in which the leader crashes, with waits that are timed by the profile
// m. It returns the run, and the time of the takeover, which is 0 if there was none.
func crashLeader(
	ctx context.Context, play replica.PlayFunc, s scenario.Scenario, m history.Profile,
) (*executor.Result, scenario.Duration, error) {
	s.Probe = new(replica.CrashProbe(Leader, m))
	var takeover scenario.Duration
	var crashed bool
	crash, err := replica.PlayCrash(ctx, play, s, func(r *executor.Result) bool {
		takeover, crashed = measureTakeover(r.History)
		return crashed
	})
	if err == nil && !crashed {
		err = errors.New("the leader kept losing its lock before it could be killed. If the replicas take turns, use --task; " +
			"if the host is busy, give it a longer lease")
	}
	return crash, takeover, err
}

// measureTakeover returns how long a takeover took, or 0 if there was none. The time begins at the
// victim's last request, which is taken to be the last renewal of its lease. It ends when another
// replica works.
//
// The second result is true only if the victim was killed while it was still the leader.
func measureTakeover(h history.Events) (takeover scenario.Duration, crashed bool) {
	var renewed int64
	for _, e := range h {
		victim := e.Client == script.Victim
		switch {
		case victim && e.Op == history.OpRequest:
			renewed = e.At
		case victim && e.Op == history.OpExit && !crashed:
			if e.Phase != history.Info { // the process exited by itself
				return 0, false
			}
			// If the victim sent no request, count from its crash.
			renewed = cmp.Or(renewed, e.At)
			crashed = true
		case !victim && e.Op == history.OpWork:
			return max(1, scenario.Duration(e.At-renewed)), crashed
		}
	}
	return 0, crashed
}

// probesOfFirstRun returns the probes with a fault that can be planned from the run without one. Those
// are all but the probes of the step Takeover. The second result is that of startSites.
func probesOfFirstRun(calm *executor.Result) (probes []script.Probe, cut bool) {
	starting, leading, _ := splitRequests(calm)
	work := calm.Scenario.Probe.Profile.Work
	sites, cut := startSites(starting)
	return slices.Concat(
		Probes(work, Params(calm.Scenario).TTL),
		lateReplyProbes(work, Leader, renewalSite(leading)),
		shutdownProbes(work, renewalSite(leading)),
		StartProbes(sites),
		lateReplyProbes(work, Starting, sites...),
	), cut
}

// planFaults plans the probes that have a fault.
func (e *planner) planFaults() {
	calm := e.Calm
	starting, leading, waiting := splitRequests(calm)
	work := e.Profile.Work
	probes, startIsCut := probesOfFirstRun(calm)
	e.AddSupported(probes)
	// Plan faults at the requests with which the standby took over in the last crash of the
	// measurement. Leave out its polls, with which it only waited for the lease to expire. An
	// operation, such as GET, counts as a poll if standbys send it, but the leader did not need it to
	// take the free lock.
	onlyWaits := func(q wire.Request) bool { return hasOp(waiting, q.Op) && !hasOp(starting, q.Op) }
	sites, takeoverIsCut := startSites(slices.DeleteFunc(takeoverRequests(e.lastCrash()), onlyWaits))
	e.AddSupported(TakeoverProbes(sites))
	e.AddSupported(lateReplyProbes(work, Takeover, sites...))
	if startIsCut || takeoverIsCut {
		e.NoteNotTested("faults at later requests of the start", fmt.Sprintf("only %d are probed", maxStartSites))
	}
	if len(calm.Requests) > 0 && !work.Leader.Lock {
		e.NoteNotTested("faults at renewals", "the leader was not seen to send any")
	}
	// List the operations of each step's requests, for the summary that the user sees.
	for i, requests := range [][]wire.Request{starting, leading, waiting} {
		call := workload.Call{Step: []string{Starting, Leader, Standby}[i]}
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

// CheckName returns an error if the name can select no probe of any application with a leader.
func (Workload) CheckName(name string) error {
	// A service that sends requests of every class has all probes.
	all := history.Traffic{Lock: true, Work: true}
	work := history.Work{Leader: all, Standby: all}
	request := fault.Trigger{Nth: 1}
	possible := slices.Concat(
		replica.CalmProbes(),
		Probes(work, time.Second), // no name depends on the lease
		StartProbes([]fault.Trigger{request}),
		TakeoverProbes([]fault.Trigger{request}),
		lateReplyProbes(work, Leader, request),
		shutdownProbes(work, request),
		lateReplyProbes(work, Starting, request),
		lateReplyProbes(work, Takeover, request),
	)
	return workload.CheckName(name, possible, "an application with a leader")
}

const (
	// maxStartSites limits how many requests get probes of their own, among those that a replica
	// sends when it starts or takes over.
	maxStartSites = 16
	// maxRepeats is how many of those requests may have the same operation, such as GET. A second GET
	// may have another purpose than the first, but later ones are most likely polls.
	maxRepeats = 2
)

// startSites chooses the requests at which to inject faults, among those that a replica sends when it
// starts or takes over. It leaves out requests that got no reply, and those that are probably polls
// (see maxRepeats). For each chosen request it returns a fault.Trigger, which aims a fault at that
// request, for example as "the second GET". The second result reports whether requests were left out
// because of maxStartSites.
func startSites(requests []wire.Request) (sites []fault.Trigger, cut bool) {
	seen := map[string]int{}  // the number of requests with each operation so far
	texts := map[string]int{} // the number of requests with each text so far
	for _, q := range requests {
		seen[q.Op]++
		if len(sites) == maxStartSites {
			return sites, true
		}
		texts[q.Text]++
		// For a lock in files, a repeated operation need not be a poll, because the same few system calls
		// are used on all files. For example, a replica may open two other files before it opens the lock
		// file. So a file call is also chosen if its text, which includes the file's name, is new.
		novel := seen[q.Op] <= maxRepeats || q.File && texts[q.Text] == 1
		if q.Answered > 0 && novel {
			sites = append(sites, fault.Trigger{Class: fault.LockRequests, Op: q.Op, Nth: seen[q.Op]})
		}
	}
	return sites, false
}

func hasOp(requests []wire.Request, op string) bool {
	return slices.ContainsFunc(requests, func(q wire.Request) bool { return q.Op == op })
}

// takeoverRequests returns the distinct requests that the contender sent after the leader's crash,
// and before the contender's first unit of work.
func takeoverRequests(crash *executor.Result) (requests []wire.Request) {
	if crash == nil || len(crash.Firings) == 0 {
		return nil
	}
	works := first(crash.History, history.OpWork, script.Contender)
	seen := map[string]bool{}
	for _, q := range crash.Requests {
		between := crash.Firings[0].At < q.Sent && q.Sent < works.Time()
		if between && q.Client == script.Contender && !seen[q.Text] {
			seen[q.Text] = true
			requests = append(requests, q)
		}
	}
	return requests
}

// splitRequests divides the requests of a run without faults into three lists:
//
//   - starting: those of the victim before its first unit of work;
//   - leading: those of the victim from then until its first exit;
//   - waiting: those of the other replicas.
func splitRequests(calm *executor.Result) (starting, leading, waiting []wire.Request) {
	// firstEventAt returns the time of the victim's first event with the given op. If there is no such
	// event, it returns the end of the run.
	firstEventAt := func(op history.Op) time.Duration {
		return cmp.Or(time.Duration(first(calm.History, op, script.Victim).At), calm.Params.End)
	}
	works := firstEventAt(history.OpWork)
	exits := firstEventAt(history.OpExit)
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

// noteLease tells the user if the checker cannot know when the leader's lease ends, and so cannot
// find work after that end.
func (e *planner) noteLease(calm *executor.Result) {
	const what = "work after the end of the lease"
	m := e.Profile
	p := Params(calm.Scenario)
	declared := e.Subject.Application.TTL
	// If the length of the lease is known from the requests, that length overrides --ttl. Tell the user if
	// the two differ.
	if m.Deadline && declared > 0 && declared != m.Lease {
		e.Note(fmt.Sprintf("the program's requests state a lease of %s, which counts in place of --ttl %s", m.Lease, declared))
	}
	switch {
	case statesEveryLease(calm.History), p.Contract.Lease != "" && p.Contract.Lease != history.Renewed:
	case m.RenewEvery == 0:
		e.NoteNotTested(what, "the leader was not seen to renew its lock. "+
			"If that ends with a connection or a process, there is no lease; "+
			"otherwise configure more frequent renewals, and give the lease with --ttl")
	case p.Contract.Lease != history.Renewed:
		e.NoteNotTested(what, "the program's requests state no lease; if its lock has one, give it with --ttl")
	case m.RenewEvery.D() >= p.TTL:
		e.NoteNotTested(what, fmt.Sprintf("the leader sent no renewal for %s, and its lease is %s; "+
			"give the true lease with --ttl, or renew more often",
			humanize.Duration(m.RenewEvery.D()), humanize.Duration(p.TTL)))
	}
}

// statesEveryLease reports whether the requests alone tell the checker when each of the victim's
// leases ends. For each unit of the victim's work, it looks at the victim's latest lock request
// before that unit. The result is true if that request always states the length of a lease.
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

// noteSlowStandby tells the user if the probes give a standby extra time to get ready. A crash of
// the leader during that time is not tested.
func (e *planner) noteSlowStandby() {
	// Work.Ready is how long a probe lets a standby run before it crashes the leader. If that time is
	// longer now than in the first run, then MeasureCrash has raised it, because
	// the standby took over only when it had more time.
	if e.Calm.Params.Profile.Work.Ready < e.Profile.Work.Ready && !e.Strict {
		e.Seen = append(e.Seen,
			"no takeover by a standby that had just started, which may not have been ready; --strict makes that a violation")
	}
	if ready := e.Profile.Work.Ready.D(); ready > limits.StartupTime {
		e.NoteNotTested("a takeover by a standby that has run for less than "+humanize.Duration(ready),
			"it was not seen to be ready sooner, so an earlier crash of the leader may leave nobody working")
	}
}

// noteNoTakeover tells the user under which faults no standby took over. Without a takeover there is
// no second leader, so the probes of those faults have not tested for an overlap.
func (e *planner) noteNoTakeover() {
	var faults []string
	for _, x := range e.Selected() {
		if name := x.Probe().FaultName(); x.Is(executor.ProbeNoTakeover) && !slices.Contains(faults, name) {
			faults = append(faults, name)
		}
	}
	if len(faults) > 0 {
		e.NoteNotTested("a takeover during "+strings.Join(faults, ", "), "no standby took over, so no two replicas could overlap")
	}
}

// noteLostLeads tells the user in which probes late work could be neither proved nor ruled out.
func (e *planner) noteLostLeads() {
	var names []string
	for _, x := range e.Selected() {
		if x.Ran() && x.Result().Outcome.LeadLost {
			names = append(names, x.Probe().Name())
		}
	}
	if len(names) > 0 {
		e.NoteNotTested("work after the lease seemed to end, in "+strings.Join(names, ", "),
			"no other replica could be made to ask for the lock in that time")
	}
}
