// Package executor is the executor: it plays what a generator asks for in a world, and returns the history.
//
//	generator ──► Driver ──► world ──► history ──► verdict
//
// [Lab.Run] plays every kind of run, in the simulator or on a real server. The kinds differ only in their generator,
// the Play function of a [Script]. It uses a [Driver] to take three kinds of steps: a call of a client
// (call.Step), a fault (fault.Fault), and a wait. A generator may look at what has happened so far, but decides no
// verdict. The generators are:
//
//	internal/workload/random   a workload and faults that are drawn from a seed
//	internal/workload/library  one probe of a lock library
//	internal/workload/replica  one probe of an application
//	bench            benchmarks
//
// Simulating a scenario again gives exactly the same run. On a real server, a replay is a new run of the same scenario.
package executor
