// Package random plays and checks random runs. In a random run, clients contend for locks, hold
// them, access the resource that a lock protects, and release the locks or let them expire.
// Meanwhile the executor injects the faults of the scenario's plan. The run ends with some time
// without faults, in which the locks must be granted again. A run takes place either in the
// simulator, where it can be repeated exactly, or live, in real time.
//
// Start with [Run] in random.go. workload.go has what the clients do, and prologue.go has the fixed
// calls with which a live run begins. cause.go finds out how two clients came to hold a lock at
// once, and setup.go tells a wrong set-up from a bug in the lock.
// Package explore/search builds on this package. It runs a scenario with many seeds, which is
// called a campaign, and shrinks a scenario that fails.
//
// Package scenario explains turns, behaviors and the plan, and how choices are drawn from the seed.
// Package world explains true time, programs and external subjects.
//
// In a live run, each client reaches the server through a proxy, which injects the network faults.
// If a lock connects to the server in another way, it is said to bypass its proxy.
package random
