// Package harness runs one scenario from end to end:
//
//	scenario ──► world ──► history ──► verdict
//
// A [scenario.Scenario] contains everything that a run depends on. A world, simulated or live,
// provides each client with its clock, its store and its faults. Both worlds run the same workload:
// clients contend for locks, hold them, access the protected resource, and release the locks or let
// them expire. Package linearizability checks the resulting history.
//
// Simulating a scenario again gives exactly the same run, with the same trace hash. Live runs are
// not deterministic: a replay is a new run of the same scenario.
//
// Start with [Run]. Package search builds sweeps and shrinking on this package.
package harness
