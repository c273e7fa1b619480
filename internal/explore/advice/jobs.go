package advice

import (
	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
)

// ofJobs has the advice on a job, whose tasks come to an end.
var ofJobs = []piece{
	{ranTwice, outlasts, "Renew the lease until the task ends, or end the task before the lease does."},
	{ranTwice, deliveryAllows, "Your tasks must be able to cope with it."},
	{ranTwice, repeatedAtShutdown, "Keep the lock until the work has ended, or end the work before releasing the lock."},
	{ranTwice, recordedLate, "Record a task as done before releasing the lock."},
	{ranTwice, repeatedOnError, "An error does not mean that the lock is free, or that a task is still to be done. Ask again, or exit."},
	{ranTwice, waitedAndRepeated, "Read what is left to do after getting the lock, and not before."},
}

// repeatedAtShutdown requires that the replica which got the signal is the one that was doing the task.
func repeatedAtShutdown(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.is(fault.Terminate) && f.Client != x.Client })
	_, began := last(x.attempts(), func(r span) bool { return r.Client == f.Client })
	return sayIf(ok && began && x.Size > 0, "c%d began the task while c%d was shutting down, and still working.", x.Client, f.Client).
		because("the next begins while the first is shutting down")
}

func recordedLate(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.is(fault.DelayRequest) && f.has(x.At) && f.Client != x.Client })
	return sayIf(ok && x.Size == 0 && x.did(f.Client, history.OpTask, 0, f.from),
		"c%d got the lock while a request of c%d was still on its way.", x.Client, f.Client).
		because("the lock is free before the work is recorded")
}

// repeatedOnError requires that the request failed after another replica had begun the task, because a replica that
// reads too early repeats it whatever becomes of its other requests.
func repeatedOnError(x *scene) Cause {
	f, ok := last(x.faults, func(f span) bool { return f.hits(x.Client) && fails(f) })
	runs := x.attempts()
	return sayIf(ok && len(runs) > 1 && runs[0].from < f.from, "c%d began the task after its request had failed.", x.Client)
}

func waitedAndRepeated(x *scene) Cause {
	before, ok := last(x.attempts(), func(r span) bool { return r.Client != x.Client && r.result == history.OK })
	start, _ := last(x.events, func(e history.Event) bool { return e.Op == history.OpStart && e.Client == x.Client })
	return sayIf(ok && x.Size == 0 && len(x.faults) == 0 && x.did(x.Client, history.OpRequest, start.Time(), before.to),
		"c%d sent requests before c%d had finished, and then did the task again.", x.Client, before.Client)
}
