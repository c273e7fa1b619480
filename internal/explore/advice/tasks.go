package advice

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

var (
	ranTwice    = kinds{verdict.RanTwice}
	taskLost    = kinds{verdict.TaskLost}
	runsOverlap = kinds{verdict.Overlap}
)

// ofTasks has the advice on an application with tasks.
var ofTasks = []piece{
	{ranTwice, outlasts, "Renew the claim until the task ends, or end the task before the claim does."},
	{runsOverlap, outlasts, "Let all runs share one lock, and renew it until a run ends, or end the run before the lease does."},
	{ranTwice, requeuedAfterAck, requeueAtOnce},
	{runsOverlap, workedOnAfterFault, "No lease can prevent that. If two runs must not both write, fence their writes."},
	{runsOverlap, overlapsAtShutdown, "Keep the lock until the run has ended, or end the run before releasing the lock."},
	{kinds{verdict.RanTwice, verdict.TaskLost}, deliveryAllows, "Your tasks must be able to cope with it."},
	{ranTwice, periodicRepeats, "Keep the claim of a periodic job after its work, until the next run is due."},
	{ranTwice, claimsRace, "Claim a task in one atomic request, and run it only if that succeeds."},
	{ranTwice, claimEndsEarly, "Renew the claim during the work, or make it last longer than any task."},
	{ranTwice, requeuesRace, requeueAtOnce},
	{taskLost, claimCutShort, keepTask},
	{taskLost, workerDied, keepTask},
	{kinds{verdict.TakesNoTasks}, stoppedAtFailedTask, "Release the lock or the claim however a task ends, and go on."},
	{kinds{verdict.TakesNoTasks}, stoppedAtError, "After an error, go on as before it, or exit so that a supervisor starts a new process."},
}

const requeueAtOnce = "Check that a claim has expired and requeue its task in one atomic request."

const keepTask = "Keep a task in the store until it is done, and return it to the queue when its own claim expires. " +
	"If tasks may be lost, use --delivery at-most-once."

// attempts returns the runs of the symptom's task that had begun. The end of a process ends its run. That a
// process broke the run off does not, because it does so as it dies.
func (x *scene) attempts() (runs []span) {
	for i, e := range x.events {
		if e.Op == history.OpTask && e.Phase == history.Invoke && e.Task == x.Task {
			runs = append(runs, spanFrom(x.events[i:], func(o history.Event) bool {
				return o.Op == history.OpExit || o.Op == history.OpTask && o.Task == e.Task && (o.Phase == history.OK || o.Phase == history.Fail)
			}))
		}
	}
	return runs
}

// submission returns the event in which the load submitted the symptom's task.
func (x *scene) submission() (history.Event, bool) {
	return last(x.events, func(e history.Event) bool { return e.Op == history.OpSubmit && e.Task == x.Task })
}

// brokeAssumption reports whether a clock was wrong, or the server has broken its guarantees.
func (x *scene) brokeAssumption() bool {
	return slices.ContainsFunc(x.faults, func(f span) bool { return f.Fault.Impact() == fault.BreaksContract || f.Fault.Impact() == fault.Skews })
}

func outlasts(x *scene) Cause {
	slow, _ := last(x.faults, func(f span) bool { return f.is(fault.SlowTask) })
	signaled := slices.ContainsFunc(x.faults, func(f span) bool { return f.is(fault.Terminate) && slow.has(f.from) })
	declared := "If yours take longer, --longest-task makes this a violation."
	if longest := x.run.Params.Contract.LongestTask; longest > 0 {
		declared = "Tasks are declared to take up to " + longest.String() + "."
	}
	return sayIf(x.Overrun > 0, "%s task is safe only if it takes less than %s. %s",
		cmp.Or(sayIf(signaled, "After SIGTERM, a").Advice, "A"), humanize.Duration(x.Overrun), declared)
}

func requeuedAfterAck(x *scene) Cause {
	ack, acknowledged := last(x.events, func(e history.Event) bool { return e.Acknowledges && !e.NotApplied && e.Task == x.Task })
	f, delayed := last(x.faults, func(f span) bool { return f.is(fault.DelayRequest) && f.has(ack.Time()) })
	return sayIf(acknowledged && delayed && x.hasFault(fault.SlowTask),
		"c%d acknowledged the task while a request of c%d that names it was delayed.", ack.Client, f.Client).
		because("it is requeued although it was acknowledged")
}

func workedOnAfterFault(x *scene) Cause {
	return sayIf(x.Lacks != "" && len(x.faults) > 0 && !x.brokeAssumption(), "A run went on after a fault that can have cost its lease.")
}

func overlapsAtShutdown(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.is(fault.Terminate, fault.KillMain) })
	begun, _ := last(x.events, func(e history.Event) bool {
		return e.Op == history.OpTask && e.Client == f.Client && e.Task != x.Task
	})
	working := ok && begun.Phase == history.Invoke && !x.did(f.Client, history.OpExit, f.from, x.At)
	return sayIf(working && f.Client != x.Client, "c%d began a run while c%d was shutting down, and still working.", x.Client, f.Client).
		because("the next begins while the first is shutting down")
}

func stoppedAtFailedTask(x *scene) Cause {
	e, _ := last(x.events, func(e history.Event) bool { return e.Op == history.OpTask })
	return sayIf(e.Phase == history.Fail && !x.did(e.Client, history.OpExit, e.Time(), x.At),
		"No task began after that of c%d had failed, and its process still runs.", e.Client).
		because("no task begins after it")
}

func deliveryAllows(x *scene) Cause {
	return sayIf(x.Lacks != "" && !x.brokeAssumption(), "Delivery is %s, which allows this.", x.run.Params.Contract.Delivery)
}

// plainRepeat returns the two runs of a task that two replicas began, although no fault had done more than delay a message.
func (x *scene) plainRepeat() (first, second span, ok bool) {
	runs := x.attempts()
	grave := slices.ContainsFunc(x.faults, func(f span) bool { return f.Fault.Impact() != fault.Delays })
	if len(runs) != 2 || grave || runs[0].Client == runs[1].Client || x.did(runs[0].Client, history.OpExit, runs[0].from, x.At) {
		return first, second, false
	}
	return runs[0], runs[1], true
}

func periodicRepeats(x *scene) Cause {
	first, second, ok := x.plainRepeat()
	over := first.to < second.from || !x.profile.Work.Tasks.Ends && second.from-first.from > limits.WorkSlack
	_, submitted := x.submission()
	return sayIf(ok && over && !submitted && !x.profile.Work.Tasks.Loaded && len(x.faults) == 0,
		"c%d ran a job that no load had submitted, after c%d had.", second.Client, first.Client).
		because("a second replica repeats a periodic job")
}

func claimsRace(x *scene) Cause {
	first, second, ok := x.plainRepeat()
	heldUp := slices.ContainsFunc(x.faults, func(f span) bool {
		return f.hits(second.Client) && f.is(fault.DelayRequest) && f.has(first.from) && second.from-f.from < x.ttl/2
	})
	return sayIf(ok && (heldUp || second.from-first.from <= limits.WorkSlack), "c%d and c%d asked for the task at the same time.", first.Client, second.Client).
		because("two replicas claim it at once")
}

func claimEndsEarly(x *scene) Cause {
	first, second, ok := x.plainRepeat()
	return sayIf(ok && len(x.faults) == 0 && x.profile.Work.Tasks.Ends && first.to > second.from && second.from-first.from > x.ttl/2,
		"c%d got the task while c%d was still running it.", second.Client, first.Client).
		because("its claim ends while it runs")
}

func requeuesRace(x *scene) Cause {
	runs := x.attempts()
	if len(runs) != 3 || runs[0].result != history.Info || runs[1].result == history.Info {
		return Cause{}
	}
	// A delay that begins during a run may cost that run its claim, which is no race.
	f, ok := last(x.faults, func(f span) bool { return f.Fault.Impact() == fault.Delays })
	return sayIf(ok && runs[0].to < f.from && f.from < runs[1].from && f.to-f.from < x.ttl,
		"The task of the dead c%d came back twice, while a message of c%d was delayed.", runs[0].Client, f.Client).
		because("it is requeued twice")
}

// claimCutShort takes a fault at a single request for one at the claim if the task was waiting for a worker then.
func claimCutShort(x *scene) Cause {
	submit, submitted := x.submission()
	f, ok := last(x.faults, func(f span) bool {
		waited := submitted && f.Fault.Nth > 0 && (f.from-submit.Time()).Abs() < x.ttl/4
		claimed := slices.ContainsFunc(x.events, func(e history.Event) bool { return e.Claims && e.Task == x.Task && f.hits(e.Client) })
		return f.is(fault.ResetReply, fault.LoseReply, fault.Crash) && (claimed || waited)
	})
	return sayIf(ok && len(x.attempts()) == 0, "The task was never begun after c%d had missed a reply.", f.Client).
		because("nobody runs a task whose claim got no reply")
}

func workerDied(x *scene) Cause {
	runs := x.attempts()
	if len(runs) == 0 {
		return Cause{}
	}
	run := runs[len(runs)-1]
	return sayIf(x.did(run.Client, history.OpExit, run.from, run.to), "c%d ended during the task, and nobody took it over.", run.Client).
		because("nobody takes it over from its worker")
}

func stoppedAtError(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool {
		return f.cutsOff(x.Client) || f.hits(x.Client) && fails(f) || f.Fault.Impact() == fault.Outage
	})
	stopped := x.did(x.Client, history.OpTask, 0, f.from) && !x.did(x.Client, history.OpTask, f.to+x.ttl, x.At)
	return sayIf(ok && stopped && !x.did(x.Client, history.OpExit, f.from, x.At),
		"c%d took tasks until a fault hit its requests, and its process still runs.", x.Client)
}
