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
// started. Each replica reaches the backend's server through a proxy of its own, which logs the
// replica's requests and injects the faults. If the lock is kept in files (--backend none), there is
// no server, and a replica's system calls on a shared directory take the place of requests.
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
// measurements are called the profile (history.Profile). Most of them are in its field
// Profile.Work. Every later probe carries the profile, and derives the lengths of its waits from it.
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
// In this package, a probe's script is all the code that directs the replicas, from their start
// until the end of the probe. Playing a probe yields a result (executor.Result), which has the
// history, the requests and a status.
//
// A fault has an effect, such as a crash or a delayed reply. Some faults begin as soon as the script
// injects them. Others are aimed at a request, and begin only when the replica sends it. Such a fault
// may consider only one class of requests (fault.Class), such as the lock's requests or the work.
//
// The three replicas are clients 0, 1 and 2 in the history. Replica 0 (script.Victim) is normally the
// one that the fault hits, although a workload may choose another during the probe. Replica 1
// (script.Contender) competes with it for the lock. Replica 2 (script.Observer) runs the application
// like the others, but only some probes start it.
//
// # Files
//
//	play.go         runs one probe, and returns its result
//	group.go        the replicas of a probe, and ways to wait for them
//	replica.go      supervises one replica
//	work.go         which requests are work, and which are the lock's
//	unmatched.go    tells the user that a pattern has not matched yet
//	load.go         runs the load
//	probes.go       what the probes of all applications have in common
//	environment.go  the placeholders and environment variables of a command
//	inherit.go      the variables that a command inherits from this process
//	stores.go       the variables by which applications find their servers
//	secrets.go      masks the secrets in an application's commands
//	plan.go         the measuring and planning that all applications share
//	workload.go     the parts of a workload.Workload that all applications share
package replica
