// Package leader probes an application in which only one replica may work at a time. That replica is
// the leader, and the replicas that wait for its lock are standbys. The application is a service, which
// works until it is stopped. A job, which exits when it has done its work, is left to package tasks.
//
// Package replica runs the copies of the application, and restarts each copy when it exits. This
// package interprets the replicas' lines of output and their requests, and decides when replicas
// start and faults begin. The checker (package linearizability) judges the history afterwards.
//
// A unit of work is a line of output, or a request, that matches the user's --work pattern. (On
// Kubernetes the pattern is optional. Without it, most writes to the API server count as work.) "The
// lock's requests" are the requests that take, renew, poll or release the lock, as opposed to those
// that do the application's work. "The first run" is the run with which the test of an application
// begins. It has no fault, and measures the profile (history.Profile) from which all later probes
// take their timing. A set-up error says that the user's command or flags are wrong.
//
// A probe's script is the code that starts the replicas and injects the fault. Replica 0 is the
// victim, replica 1 the contender, and replica 2 the observer, which only some probes start. A fault
// has an effect, such as a crash. A fault begins either at once, or when the victim sends a certain
// kind of request, such as one of the lock's requests.
//
// Begin reading at [Play], which runs one probe, and go on with steps.go. The following files play
// the probes:
//
//	play.go       runs one probe, and completes its result
//	experiment.go runs a service with the script of a benchmark
//	probes.go     lists the probes
//	steps.go      the scripts: when replicas start, and when faults begin and end
//	latereply.go  the probes that show a lease that is counted from a late reply
//	comeback.go   the probes that show a former leader freeing the lock of its successor
//	shutdown.go   the probes in which the leader gets SIGTERM
//	rival.go      proves or drops work after the guessed end of a lease
//	group.go      starts a leader and its standbys, and waits for them
//	measure.go    the first run, and the profile that is measured from it
//	work.go       classifies requests, and drops work that had no effect, such as rolled-back writes
//	lease.go      which requests renew or release the lock
//	turns.go      whether the replicas take turns or are a job, and so have no leader
//
// The remaining files connect the package to package explore, which schedules the probes and
// reports the findings. No other file may read the checker's verdicts.
//
//	workload.go   the workload.Workload
//	plan.go       measures the application, and chooses its probes
//	plan_early.go lets the probes start while the takeover is measured
//	plan_contract.go   compares the declared kind of lease with the measurement
//	name.go       the mechanisms and titles of findings
package leader
