// Package replica runs and supervises up to three copies of an application, which is an unmodified
// executable with a lock inside it. It records in a history what the copies do. The checker (package
// linearizability) judges that history afterwards; the code that plays a probe decides no verdict.
//
// A workload, such as package leader or package tasks, knows what the copies are meant to do. It
// creates a [Group] for each probe, and plays the probe with [Hooks] that direct the copies and
// interpret their output. Begin reading at [Group.Play].
//
// # Replicas and their work
//
// A replica is one supervised copy of the application: whenever its process exits, a new process is
// started. Each replica reaches the server through a proxy of its own, which logs the replica's
// requests and injects the faults. With the backend "none" there is no server, and a replica's system
// calls on a shared directory take the place of requests.
//
// The application has no adapter, so it never says that it holds a lock. Instead, a replica counts as
// holding the lock while it works. A unit of work is a line of output, or a request, that matches the
// regular expression which the user gave as --work. The lock's requests are the requests with which
// the application takes, renews, polls or releases its lock.
//
// The user may give two more shell commands. The set-up command (--setup) prepares the server before
// the replicas start. The load (--load) runs beside the replicas and gives them something to do.
//
// An application is a service if it works until it is stopped, and a job if it exits when it has done
// its work, as a migration does.
//
// # Probes
//
// Nothing is known about a new application, so its first run has no fault and only measures. For
// example, it measures how long a replica needs to start, and how often the replica works. The
// measurements are called the profile (history.Profile). Most of them are in the profile's field
// Work. Every later probe carries the profile, and derives the lengths of its waits from it.
//
// If a run shows that the user's command or flags are wrong, it ends with a set-up error. That error
// wraps executor.ErrSetup and says what to change.
//
// A probe (script.Probe) names a fault, a step and a reaction:
//
//   - The step says where the fault begins. In the step [Server], for example, the fault hits the
//     server and not a replica.
//   - The reaction says what else happens while the fault lasts. With [Terminated], for example, the
//     replica also gets SIGTERM.
//
// The code that starts the replicas and injects the fault is called the probe's script. Playing a
// probe yields a result (executor.Result), which has the history, the requests and a status.
//
// A fault has an effect, such as a crash or a delayed reply. It begins either when the script injects
// it, or at a later request that the fault's trigger selects. A trigger may be limited to a class of
// requests, such as the lock's.
//
// The three replicas have the roles of package script. Replica 0 is the victim, which the fault hits.
// Replica 1 is the contender, which competes with the victim for the lock. Replica 2 is the observer,
// which only some probes start. A workload may instead choose any replica as the victim during the
// probe.
//
// # Files
//
//	play.go         runs one probe, and returns its result
//	group.go        the replicas of a probe, and ways to wait for them
//	replica.go      supervises one replica
//	work.go         which requests are work, and which are the lock's
//	load.go         runs the load
//	probes.go       what the probes of all applications have in common
//	environment.go  the placeholders and environment variables of a command
//	inherit.go      the variables that a command inherits from this process
//	stores.go       the variables by which applications find their servers
//	secrets.go      masks the secrets in an application's commands
//	limiter.go      limits how many probes run side by side
//	plan.go         the measuring and planning that all applications share
//	workload.go     the parts of a workload.Workload that all applications share
package replica
