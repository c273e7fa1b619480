// Package scenario describes a run as data: the names of the subject and the backend, the lease
// settings, the workload, the faults and the seed. A [Scenario] can be stored as JSON, and
// simulating it again gives exactly the same run. Package executor runs scenarios.
//
// Begin with [Scenario], in scenario.go. To make one, set the fields that matter, fill in the rest
// with [Scenario.WithDefaults], and call [Scenario.Draw] to generate everything that depends on the
// seed.
//
// # The phases of a random run
//
// A scenario describes either one probe or a random run. A random run has up to three parts, which
// are called phases. (They have nothing to do with the phase of an event in a history.)
//
//	| prologue | safety phase, with faults | liveness phase, without faults |
//	0                                    HealAt                           Length
//
// Only a run on a real server has a [Prologue]. [Scenario.HealAt] and [Scenario.Length] return true
// times, which count from the start of the run, on a clock that no fault affects.
//
// # Terms
//
//   - A turn is one cycle of a client: it waits ("thinks"), acquires a lock, holds it and releases
//     it. The [Workload] says how long these parts of a turn last, and how likely each variation
//     is.
//   - The plan is the list of faults that a run injects, with their times.
//   - A [Variant] selects how the simulated store and network behave.
//   - A [Behavior] makes one simulated client depart from the usual turns.
//   - To draw a value is to choose it pseudo-randomly from the seed. The seed gives many independent
//     streams of numbers, each with a name such as "crowd". Each kind of choice takes its numbers
//     from a stream of its own, so adding a draw to one stream does not change the other choices.
//     But if a stream is renamed, or its draws are reordered, the same seed gives a different run.
package scenario
