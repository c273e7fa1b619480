// Package random plays and checks random runs. In a random run, clients contend for locks, hold
// them, access the resource that a lock protects, and release the locks or let them expire.
// Meanwhile the executor injects the faults of the scenario's plan. The run ends with some time
// without faults, in which the locks must be granted again. A run takes place either in the
// simulator, where it can be repeated exactly, or live, in real time.
//
// Start with [Run] in random.go. workload.go has what the clients do, and prologue.go has the fixed
// calls with which a live run begins. check.go gives a run its verdict, cause.go finds out how two
// clients came to hold a lock at once, and setup.go tells a wrong set-up from a bug in the lock.
// Package explore/search builds on this package. It runs a scenario with many seeds, which is
// called a campaign, and shrinks a scenario that fails.
//
// # Terms
//
//   - c0, c1 and so on are the clients, by index.
//   - A turn is one cycle of a client: it waits, acquires a lock, holds it, and releases it.
//   - A writer holds a lock in exclusive mode, and a reader in shared mode.
//   - The record of a lock is its entry in the store.
//   - A behavior is a way in which one client departs from the usual turns; see [scenario.Behavior].
//   - A program is a subject whose clients run in separate processes. The executor knows the state
//     of a program's lease only from the program's messages.
//   - An external subject is a program, or a library that connects to the server by itself.
//   - In a live run, each client reaches the server through a proxy, which injects the network
//     faults. If a lock connects to the server in another way, it is said to bypass its proxy.
//   - True time is the time since the start of the run. A client's own clock may differ from it,
//     because faults make clocks drift or jump.
//
// # Random choices
//
// Every choice is drawn from the scenario's seed. Each kind of choice has a stream of random
// numbers of its own, with a name such as "hold" or "try". Renaming a stream, or adding, removing
// or reordering draws, changes the runs that existing seeds stand for.
package random
