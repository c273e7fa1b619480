// Package executor runs the clients of a lock under test, injects faults, and records what happens
// as a history. A generator decides what the clients do, and package linearizability judges the
// history afterwards:
//
//	generator ──► Driver ──► world ──► history ──► verdict
//
// Begin with [Lab.Run], which plays every kind of run. It starts the clients, and calls the Play
// function of a [RunSpec] with a [Driver]. Through the Driver, that function makes clients call the
// lock ([Driver.Acquire]), injects faults ([Driver.Inject]), waits ([Driver.Until]), and finally
// collects the history ([Driver.Record]).
//
// # Terms
//
//   - A generator is the Play function of a RunSpec. It may look at what has happened so far to
//     choose its next action, but it decides no verdict.
//   - The checker is package linearizability.
//   - A world is where the clients run: either the simulator, or the live world, which has a real
//     server and a proxy between the server and each client. See package world.
//   - True time is the time of the world, which no fault changes. Each client also has a clock of
//     its own, which faults may make wrong. All times in this package are true times, unless a
//     comment says otherwise.
//   - A program is a subject that runs in a process of its own and is called through an adapter.
//     All that the executor knows about a program's leases comes from the program's messages.
//   - An application is a subject that is an unmodified executable with a lock inside it. Its
//     clients are called replicas. The replica that holds the lock is the leader, and a replica
//     that waits for the lock is a standby.
//   - An external subject is a program, an application, or a Go library that opens its own
//     connections to a real server. Every other subject sends its requests through a lock.Store
//     that the executor provides.
//   - A random run has many clients, whose calls and faults are drawn from a seed. Its plan is the
//     list of those faults. A campaign is a series of random runs with different seeds.
//   - In a probe, the victim is client 0, at which the fault is aimed. The contender is client 1,
//     which competes with the victim for the lock.
//   - A fault fires when it begins to have an effect. A fault that is aimed at a certain request is
//     first armed, and fires only when that request comes.
//
// # Generators
//
// The generators are in the packages under internal/workload:
//
//	random   random runs
//	library  one probe of a lock library
//	replica  one probe of an application; packages leader and tasks supply the scripts
//	bench    benchmarks
//
// Simulating a scenario again gives exactly the same run. On a real server, the same scenario may
// turn out differently each time.
package executor
