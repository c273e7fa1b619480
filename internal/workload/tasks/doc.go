// Package tasks probes an application in which all replicas work, and each task must run once, such as
// the workers of a queue or a scheduler.
//
// The patterns --task and --done match the line or request with which a task begins and ends, and
// capture the task's ID. The claim is the requests with which a replica takes a task, and the
// acknowledgment is the requests with which it reports that the task is done. A run of a task is one
// attempt at the task. The victim is the replica that the fault hits, and may be any of the three.
//
// Package replica runs the program's copies, and its comment defines the other terms: the load, the
// profile, the script and the reaction.
//
// Begin reading at [Play], which runs one probe, and go on with steps.go.
//
//	play.go      runs one probe
//	probes.go    lists the probes
//	steps.go     the scripts: when replicas start, and when faults begin and end
//	measure.go   the first run, and the profile that is measured from it
//	events.go    which lines and requests begin or end a task
//	requests.go  which requests claim or acknowledge a task
//	load.go      reads the IDs of tasks from the load's output, and pauses the load
//
// These files connect the package to package explore. Only they may read verdicts.
//
//	workload.go  the workload.Workload
//	plan.go      measures the application, and chooses its probes
//	name.go      the mechanisms, titles and advice of findings
package tasks
