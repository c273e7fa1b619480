// Package call makes the calls of a lock's clients, and records them in a history. Every workload
// uses it, so a call is recorded in the same way in a random run, a probe and a benchmark. Begin
// with [Invocation], which describes a call, and [Thread.Do], which makes it.
//
// A [Run] has what all clients share: the history, and the resource that the locks protect. A
// [Client] is one process, from its start until it crashes, and a [Thread] is one of its
// goroutines. A successful acquire returns a [Grant].
//
// # Terms
//
//   - As in Jepsen, a call is recorded as two events. The first is its invoke. The second is its
//     return, whose phase is OK if the call succeeded, Fail if it certainly had no effect, and Info
//     if its outcome is unknown.
//   - A process number (history.Event.Process) identifies a sequence of calls that do not overlap.
//     It belongs to a Thread, and has nothing to do with the processes of the operating system.
//   - A hold is the time in which a client believes that it holds the lock. The checker looks for
//     holds that overlap, so the history must show exactly when each ends. To poll a grant is to
//     read the state of its lease and to record any change; see hold.go.
//   - True time is the time of the world in which the clients run, which no fault changes. The
//     history is in true time. Each client also has a clock of its own, which faults may make
//     wrong.
//   - A locker is one client's instance of the lock library (subject.Locker).
//   - A program is a subject that runs in a process of its own and is called through an adapter.
//     Its leases are remote (subjects.Remote): this package knows about them only what the program
//     has reported in its messages.
package call
