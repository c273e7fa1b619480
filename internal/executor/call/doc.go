// Package call makes the calls of a lock's clients, and records them in a history. Every workload
// uses it, so a call is recorded in the same way in a random run, a probe and a benchmark. Begin
// with [Invocation], which describes a call, and [Thread.Do], which makes it.
//
// A [Run] has what all clients share: the history, and a resource that holders read and write. The
// resource stands for whatever the locks protect, such as a database. A [Client] is one process,
// from its start until it crashes, and a [Thread] is one of its goroutines. A successful acquire
// returns a [Grant].
//
// The checker looks for holds that overlap, so the history must show exactly when each hold ends.
// Its times are true times; see package world.
//
// # Terms
//
//   - Most calls are recorded as two events. The first, called the invoke, marks the start of the
//     call. The second is its return. The phase of the return is OK if the call succeeded, Fail if
//     the call certainly had no effect, and Info if the outcome is unknown. Info is also the phase
//     of an event that only notes a fact, such as an expiry.
//   - A process number (history.Event.Process) identifies a sequence of calls that do not overlap.
//     Each Thread records its calls under such a number. The number has nothing to do with the
//     processes of the operating system.
//   - To poll a grant is to read the state of its lease and to record any change; see hold.go.
//   - A locker is one client's instance of the lock library (subject.Locker).
//   - A close is a call of the locker's Close method, which releases all the locker's leases.
//   - A remote lease (subjects.Remote) is that of a program; see package world. This package cannot
//     read the state of a remote lease. It knows only the program's last report, which is a message
//     with that state and a time.
package call
