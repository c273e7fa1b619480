// Package replica runs and supervises up to three copies of an unmodified program, called an
// application, and records what the copies do. The result is a history for package linearizability
// to check; the code that plays a probe decides no verdict.
//
// What the copies are meant to do is the business of a workload, such as package leader or package
// tasks. A workload creates a [Group] for each probe, and plays it with [Hooks] that direct the
// replicas and interpret their output. Begin reading at [Group.Play].
//
// # Replicas and their work
//
// A replica is one supervised copy of the program: whenever its process exits, a new process is
// started. Each replica reaches the server through a proxy of its own, which logs the replica's
// requests and injects the faults. With the backend "none" there is no server, and a replica's system
// calls on a shared directory take the place of requests.
//
// The program has no adapter, so it never says that it holds a lock. Instead, a replica counts as
// holding the lock while it works. A unit of work is a line of output, or a request, that matches the
// regular expression which the user gave as --work. The lock's requests are the requests with which
// the program takes, renews, polls or releases its lock.
//
// The user may give two more shell commands. The set-up command (--setup) prepares the server before
// the replicas start. The load (--load) runs beside the replicas and gives them something to do.
//
// The program is a service if it works until it is stopped, and a job if it exits when it has done
// its work, as a migration does.
//
// # Probes
//
// Nothing is known about a new application, so its first run has no fault and only measures: how long
// a replica needs to start, how often it works, which requests are the lock's, and so on. The
// measurements are called the profile (history.Profile). Every later probe carries the profile, and
// derives the lengths of its waits from it. If a run shows that the user's command or flags are
// wrong, it ends with a set-up error, which wraps executor.ErrSetup and says what to change.
//
// A probe (script.Probe) names a fault, the step at which the fault begins, such as [Server],
// and a reaction. The reaction selects a variant of what happens while the fault lasts: with
// [Terminated], for example, the replica also gets SIGTERM. The code that starts the replicas and
// injects the fault is called the probe's script.
//
// The three replicas have the roles of package script. Replica 0 is the victim, which the fault hits.
// Replica 1 is the contender, which competes with the victim for the lock. Replica 2 is the observer,
// which only some probes start. A workload may also choose the victim during the probe.
//
// # Files
//
//	play.go         runs one probe, and returns its record
//	group.go        the replicas of a probe, and ways to wait for them
//	replica.go      supervises one replica
//	work.go         which requests are work, and which are the lock's
//	load.go         runs the load
//	probes.go       what the probes of all applications have in common
//	environment.go  the placeholders and environment variables of a command
//	inherit.go      the variables that a command inherits from this process
//	stores.go       the variables by which programs find their servers
//	secrets.go      masks the secrets in an application's commands
//	limiter.go      limits how many probes run side by side
//	plan.go         the measuring and planning that all applications share
//	workload.go     the parts of a workload.Workload that all applications share
package replica
