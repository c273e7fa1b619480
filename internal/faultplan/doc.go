// Package faultplan makes the fault plans of random runs. [ParseEffects] reads which effects the
// user wants, [Generate] draws a plan of those effects from a seed, [Validate] checks that a plan
// fits a run, and [Shrink] reduces a failing plan to a minimal one. Begin with [Generate].
//
// The package is deterministic. It uses no clock, random source, environment, goroutines or floating
// point, so the same choices give the same plan on every host. No function retains or modifies its
// plan argument, except [Sort].
package faultplan
