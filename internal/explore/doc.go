// Package explore tests a subject by running many probes. A probe (script.Probe) is one short run
// with up to two faults. Which probes there are, and how each is played, is the business of the
// subject's workload; see package workload. This package does what is the same for every workload:
// it decides when each probe runs, repeats the probes whose results are in doubt, and turns their
// failures into a few findings.
//
//	plan -> queue -> workload.Player -> history -> checker -> failures -> findings -> Summary
//
// With a [Remote], the step from a probe to its history is taken by a [Worker] in another process.
//
// These terms are used throughout:
//
//   - An entry is a probe, and a run is one result of playing it. A job is a run that is
//     waiting or in progress.
//   - A failure is one symptom (see package workload) of one probe. The workload gives each failure a
//     name, its mechanism.
//   - A bug is a failure that is a violation, and that no declaration of the lock would allow.
//   - To shrink a failure is to find a simpler probe with the same failure. A part of a probe leaves
//     out one of its faults or calls. The failures with the same symptom at the same request are a
//     group, which is reported as one finding, with the story of its most reliable probe.
//
// Begin reading at [Run], and at the type engine. schedule.go and entry.go decide which probes run
// and how often, queue.go and package limiter when they start, failure.go when a symptom counts,
// and shrink.go and findings.go what is reported. meter.go and pace.go tell how far a run has got.
// early.go weighs the runs that start while the subject is being measured, and show.go lets the user
// see a finding before the end. retelling.go gives each finding of a library its race file.
package explore
