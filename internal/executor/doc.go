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
// docs/reference/glossary.md has the terms that users meet. Package world describes the two worlds,
// true time and the forms of a subject. All times in this package are true times, unless a comment
// says otherwise.
//
//   - A generator is the Play function of a RunSpec. It may look at what has happened so far to
//     choose its next action, but it decides no verdict.
//   - The checker is package linearizability.
//   - A fault fires when it begins to have an effect, and is healed when it has ended. A fault that
//     is aimed at a certain request is first armed, and fires only when that request comes.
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
