// Package world provides the two environments in which a run can happen: the simulator ([Sim]), and
// a real server with a proxy in front of it for each client ([Live]). A world gives each client a
// [Machine] to run on, starts the client again after a crash, and injects faults. A world does not
// know what the clients do; package executor and the workloads decide that.
//
// The live world also runs the backends that have no server, such as a directory of lock files. It
// then has no proxies.
//
// Begin with [World] and [Machine] in world.go. The simulated world is in sim.go. The other files
// make up the live world, starting with server.go and live.go, or construct subjects ([Command] and
// [Pair]).
//
// # Terms
//
// True time is the time since the creation of the world, on a clock that no fault affects. Local
// time is a reading of a client's own clock, which does not start at 0 with the world, and may run
// fast or slow.
//
// A subject, the lock under test, takes one of four forms:
//
//   - A lock that uses a Store is Go code that reaches its backend only through a lock.Store, an
//     interface that the world provides. Only this form can run in the simulator.
//   - An in-process library is Go code that runs in this process, and opens its own connections to
//     the server.
//   - A program is an adapter in a child process, to which the executor sends calls in the subject
//     protocol (docs/reference/subject-protocol.md). All that the executor knows about a program's
//     leases comes from the program's messages.
//   - An application is an unmodified executable that takes a lock by itself. Each client runs one
//     copy of the executable. A copy is called a replica.
//
// In-process libraries, programs and applications are external subjects; see [External].
//
// # Clients of the live world
//
// A slot keeps the parts of a client that survive a crash, such as its clock and its proxies. An
// incarnation is one life of the client, from a start to the next crash, and is the client's
// [Machine]. An application is the exception: a crash kills the replica's process, but the
// incarnation lives on (see [Host]).
//
// An incarnation of a program normally has a child process to itself. But some programs can serve
// many clients from one process. Probes run side by side in separate worlds, and the clients of
// those worlds can then share a process. An incarnation's place in such a process is called its
// seat; see pool.go.
package world
