// Package fault describes faults as data. A [Fault] is an [Effect] (what goes wrong), a target (a
// client or the store) and a [Trigger] (at a time, or at requests). Flags, scripts, histories and
// reports all use this type and its text form. Begin with [Fault.String], which shows the text form,
// and with [Parse], which reads a [Plan]: the list of the faults of a run.
//
// [Effect.Info] says what an effect needs and what it means for a lock. For a random run, [ParseEffects]
// reads which effects the user wants, [Generate] draws a plan of them from a seed, and [Plan.Shrink]
// reduces a plan that fails to a minimal one. They use no clock, environment or floating point, so the
// same choices give the same plan on every host.
//
// This package injects nothing. Package sim injects a plan into a simulation, and package locktest
// runs a lock under a plan and checks the result. Not every effect can be injected everywhere, and
// what cannot be injected is refused with an error that wraps [errors.ErrUnsupported].
//
// Faults that overlap compose: latency combines with loss, a jump adds to an offset, and a client or
// store stays stopped until the last fault that stops it ends.
package fault
