// Package search looks for violations by running a lock many times under random workloads and
// faults (see package random), usually in the simulator.
//
//   - A [Campaign] runs one scenario with many seeds, and returns a [Summary] (campaign.go, summary.go).
//   - A campaign can be split among processes with [Campaign.RunShard] and [Campaign.Merge] (shard.go,
//     merge.go).
//   - [Shrink] and [Summary.Shrink] reduce failing runs to small counterexamples (shrink.go).
//
// # Terms
//
//   - The offset of a seed is its distance from the first seed of the campaign.
//   - A shard is a range of consecutive seeds of a campaign.
//   - The trace hash is a hash of every decision in a simulated run. Simulating the same scenario
//     again must give the same hash.
//   - A run fails if it violates a property, and is undecided if its verdict is unknown.
//   - A run is stuck if the subject's code blocks or loops without returning to the simulator.
//   - A [Mechanism] is one way of failing: a violated property together with its cause.
//   - Runs are vacuous if they found no violation but never tested the lock, for example because no
//     two clients ever competed for it.
//
// Begin reading at [Campaign.Run].
package search
