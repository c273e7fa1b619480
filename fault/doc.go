// Package fault describes faults as data. A [Fault] is an [Effect] (what goes wrong), a target (a client or the
// store) and a [Trigger] (at a time, or at requests). Flags, scripts, histories and reports all use this
// type and its text form, [Fault.String].
//
// A world injects faults: package sim into a simulation, package live into real processes, connections and
// servers. Each refuses what it does not implement. To add an effect, give it a row in effects.go here, and
// one in effects.go of a world.
//
// A [Plan] lists the faults of a random run. It can be drawn from a seed ([Generate]) and shrunk to a minimal
// failing plan ([Shrink]). Faults that overlap compose: latency combines with loss, a jump adds to an offset,
// and a client or store stays stopped until the last fault that stops it ends.
//
// The package is deterministic. It uses no clock, random source, environment, goroutines or floating point, so the
// same choices give the same plan on every host. No function retains or modifies its plan argument, except [Sort].
package fault
