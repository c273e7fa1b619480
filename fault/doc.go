// Package fault describes faults as data: what goes wrong in a run, where, when, for how long and
// by how much.
//
// A [Fault] is injected by the world that runs it. The simulator applies it to a node's clock, a
// link or the simulated store; the live world applies it to a client's Runtime, a proxy, a process
// or a real server. [Injectable] reports what each world supports. An unsupported fault is rejected
// with a reason, never silently skipped.
//
// # Units
//
// Start and Duration are true time since the start of the run, regardless of any clock in the run.
// A fault is active during [Start, Start+Duration). The unit of Amount depends on the kind and is
// nanoseconds, parts per million or per mille; [Describe] says which.
//
// # Targets
//
// A fault has one target: a client, identified by its index and written c0, c1, ..., or the store,
// identified by [Store] and written store. A network fault targets the client of the affected link.
// To affect every client, a plan needs one fault for each.
//
// # Requests and moments
//
// Some kinds can be restricted to reads, writes or waits, for example to lose only the replies to
// writes. A targeted fault is armed at its Start, fires at a chosen moment of one request or a
// given time after the last one, and is then active for its Duration. See [Selector].
//
// # Plans
//
// A [Plan] is the list of a run's faults, ordered by start. Faults of the same kind and target must
// not overlap, since it would be unclear whether their amounts add up; [Validate] rejects such a
// plan. Faults of different kinds may overlap and compose: latency combines with loss, a jump adds
// to an offset, a client or store stays stopped until the last fault that stops it ends, and a
// crash kills whatever is running.
//
// A plan has a text form with one fault per line ([Parse], [Plan.String]). It can be generated from
// a seed ([Generate]) and shrunk to a minimal failing plan ([Shrink]).
//
// # Determinism
//
// The package is deterministic. It uses no clock, random source, environment, goroutines or
// floating point, so the same choices give the same plan on every host. No function retains or
// modifies its plan argument, except [Sort].
package fault
