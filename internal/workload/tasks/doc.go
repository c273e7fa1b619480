// Package tasks probes an application such as the workers of a queue or a scheduler. All of its
// replicas work, and each task should run once. If a fault interrupts a task, the declared delivery
// says whether the task may run again (at least once) or may be lost (at most once). If the tasks come to
// an end, as those of a migration do, the application is a job, which has steps and probes of its own.
//
// A task posts its ID to a URL, and the answer ends the task; such a task is called timed. Or else the
// user gives patterns that capture the ID from a line of output or a request: --task matches when a task
// begins, and the optional --done when it ends. Some further terms:
//
//   - A claim consists of the requests with which a replica takes a task.
//   - An acknowledgment consists of the requests with which a replica reports that a task is done.
//   - A task run (worklog.TaskRun) is one attempt at a task. "Run" alone means one execution of a
//     probe.
//   - The victim is the replica that the fault hits. It may be any of a probe's three replicas.
//
// Package replica runs the copies of the application, and restarts each copy when it exits. It also
// runs the load, which is the user's --load command that submits tasks. The checker (package
// linearizability) judges the history afterwards.
//
// The first run of an application has no fault, and measures the profile (history.Profile) from which
// all later probes take their timing. If that run shows that the user's command or flags are wrong,
// it ends with a set-up error.
//
// A probe with a fault names three things: the fault's effect, such as a crash; the step in which the
// fault begins, such as [Claim]; and a reaction, which selects what else happens while the fault
// lasts. The probe's script is the code that starts the replicas and injects the fault.
//
// The type group (g in the code) has the replicas of one probe, and its methods make up the script.
// The script can wait for a condition on the task log (worklog.TaskLog), which lists the tasks seen
// so far and their task runs. The task log is guarded by the group's mutex, which g.Lock takes.
//
// Begin reading at [Play], which runs one probe, and go on with steps.go. The following files play
// the probes:
//
//	play.go      runs one probe
//	probes.go    lists the probes
//	steps.go     the scripts: when replicas start, and when faults begin and end
//	measure.go   the first run, and the profile that is measured from it
//	glance.go    the glance, and the shorter scripts of early runs
//	events.go    which lines and requests begin or end a task
//	calls.go     serves the URL that timed tasks call
//	slow.go      the probes in which a timed task is slow or fails
//	mistakes.go  the signs of a mistake in those lines, or in the load
//	requests.go  the kinds of requests at which faults are aimed
//	requeue.go   the probes that hit a task's return to the queue
//	backlog.go   the probes that hit a replica with prefetched tasks
//	traffic.go   adds claims (claims.go) and acknowledgments (acknowledgments.go) to the history
//	job.go       the script of a job, and in job_plan.go its measurement and its probes
//	load.go      reads the IDs of tasks from the load's output, and pauses the load
//
// The remaining four files connect the package to package explore, which schedules the probes and
// reports the findings. No other file may read the checker's verdicts.
//
//	workload.go    the workload.Workload
//	plan.go        measures the application, and chooses its probes
//	plan_early.go  lets the probes start beside the measurement
//	name.go        the mechanisms and titles of findings
package tasks
