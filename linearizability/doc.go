// Package linearizability checks the history of a set of locks. [Check] returns a [verdict.Verdict] for it, and
// package history defines the events and their file format.
//
// Every lock is checked against the default invariants, which docs/reference/checker.md specifies on one page,
// and against what it promises beyond them (see [history.Promises]). Each part can be read on its own:
//
//	model              the sequential models of a lock, for porcupine
//	internal/safety    rules 1 to 3: mutual exclusion, loss notification and lease retention
//	internal/liveness  rules 4 and 5: progress and termination
//	internal/tasks     the rules for schedulers and queues, in place of those five
//	internal/promises  the further properties, such as fairness, most of which only the reference lock promises
//	verdict            the result
//
// This package runs them, and applies the tolerance for stalls of the host.
//
// An ok applies to this history only, and requires that the property could have failed: see [verdict.Evidence].
// Unknown is never ok. It means that the history cannot decide the property, or that porcupine gave up. Its
// search is bounded in steps, not in time, so the verdict is the same on every machine.
package linearizability
