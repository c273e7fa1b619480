// Package linearizability checks the recorded history of a set of locks. [Check] takes the history
// and returns a [verdict.Verdict]. Package history defines the events and their file format.
//
// Every lock is checked against five rules, such as mutual exclusion, which
// docs/reference/checker.md specifies on one page. A lock is also checked against what it
// promises (see [history.Promises]). The verdict has a result for each property,
// which is one named guarantee. The history is either that of a probe, which is a short script of
// calls with up to two faults, or that of a longer random run. The verdict also lists
// symptoms, each of which is one way in which the history broke a rule.
//
// The result OK applies to this history only. It is given only if the history put the property to
// the test; see [verdict.Evidence]. The result Unknown never counts as OK. It means that the
// history cannot decide the property, or that the search for a linearization gave up.
//
// A linearization is an order of the operations that a correct lock could have produced. The search
// for one is done by porcupine (github.com/anishathalye/porcupine). It is limited by an amount of
// work instead of a time, so the verdict is the same on every machine.
//
// To read the code, begin with [Check]. This package only applies the rules and builds the verdict.
// In doing so, it tests whether a failure may be due to a stall, which is a time in which the host
// did not run the test or a reply of the server was overdue. The rules and their data are in the
// following packages, each of which can be read on its own:
//
//	internal/index        validates a history, and arranges it as calls, grants and holds
//	internal/timeline     adds the faults and stalls, and what they excuse
//	internal/model        the sequential models of a lock, for porcupine
//	internal/safety       rules 1 to 3: mutual exclusion, loss notification and lease retention
//	internal/liveness     rules 4 and 5: progress and termination
//	internal/tasks        the rules for schedulers and queues, which replace those five
//	internal/promises     the further properties that a lock may promise
//	internal/oraclerules  the test oracle of Lockproof's own lock
//	limits                the time limits of the rules
//	verdict               the result
package linearizability
