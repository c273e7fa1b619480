// Package script describes probes as data, and generates most of them. It runs nothing: a
// workload, such as package library, chooses the probes and plays them.
//
// A [Probe] consists of these parts:
//
//   - A [Script] says which calls the clients make. Most scripts are a [Sequence] of calls, such as
//     "A.acquire+B.wait+A.release", generated from a model of a correct lock. A few are written by hand.
//   - A fault, if there is one, begins in the last call of a sequence. That call is the probe's [Step].
//   - A [Reaction] says what the clients do while the fault lasts.
//   - A continuation is a second, short Sequence, whose calls are made after the fault.
//
// A probe has three clients. The victim is under test, and is the only client that faults hit. The
// contender competes with it for the lock, and the observer tries the lock to see whether it is taken.
// In a sequence, the calls are made by holders: A and A2 are two threads of the victim, B is the
// contender, and C is the observer. The first lock is the one under test; A may also take a second.
//
// Begin reading at Probe in probe.go. calls.go has the calls and the model, generate.go builds
// sequences from them, and faults.go says which faults and reactions each step gets.
package script
