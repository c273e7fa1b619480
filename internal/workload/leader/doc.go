// Package leader probes an application in which only one replica may work at a time. That replica is
// the leader, and the replicas that wait for its lock are standbys. The program is a service if it
// works until it is stopped, and a job if it exits when it has done its work, as a migration does.
//
// Package replica runs the program's copies, and its comment defines the other terms: work, the lock's
// requests, the profile, the script, and the victim, contender and observer. This package says what
// the replicas' lines and requests mean, and when replicas start and faults begin.
//
// Begin reading at [Play], which runs one probe, and go on with steps.go.
//
//	play.go     runs one probe, and completes its record
//	probes.go   lists the probes
//	steps.go    the scripts: when replicas start, and when faults begin and end
//	group.go    starts a leader and its standbys, and waits for them
//	measure.go  the first run, and the profile that is measured from it
//	work.go     corrects the units of work, and sorts requests into classes
//	lease.go    which requests renew or release the lock
//	exits.go    whether a replica has failed only because the lock was held
//	turns.go    whether the replicas take turns, and so have no leader
//
// These files connect the package to package explore. Only they may read verdicts.
//
//	workload.go  the workload.Workload
//	plan.go      measures the application, and chooses its probes
//	name.go      the mechanisms, titles and advice of findings
package leader
