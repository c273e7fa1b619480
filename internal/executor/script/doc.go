// Package script describes probes as data, and generates most of them. The package runs nothing: a
// workload, such as package library, chooses the probes and plays them.
//
// A [Probe] consists of these parts:
//
//   - A [Script] says which calls the clients make. Most scripts are a [Sequence] of calls, such as
//     "A.acquire+B.wait+A.release". Sequences are generated from a state machine of a correct lock.
//     In this package, "the model" is that state machine, and not a model of a published lock.
//     A few scripts are written by hand.
//   - A fault, if there is one, begins in the last call of a sequence. A [Step] describes that call.
//   - A [Reaction] says what the clients do while the fault lasts.
//   - A continuation is a second, short Sequence, whose calls are made after the fault.
//
// Three clients of a probe have a role. The victim is the client whose calls are under test, and a
// fault hits either the victim or the store. The contender competes with the victim for the lock,
// and the observer tries the lock to see whether it is taken. The probe of a semaphore has extra
// clients, which only take up its spare permits.
//
// A sequence names four threads that can make calls. A and A2 are two threads of the victim, B is
// the contender's thread, and C is the observer's. These threads are called holders, even while
// they do not hold the lock.
//
// Most calls of a sequence act on the first lock, which is the one under test. A may also take a
// second lock. [VerbBusy] and the hand-written script [TakeoverBurst] use further locks.
//
// Begin reading at Probe in probe.go. calls.go has the calls and the model, generate.go builds
// sequences from the calls, and faults.go says which faults and reactions each step gets.
package script
