// Package search looks for violations with many runs of package harness.
//
//   - A [Sweep] runs one scenario with many seeds and returns a [Summary]. It can be split into
//     shards that run in different processes ([Sweep.RunShard], [Sweep.Merge]).
//   - [Shrink] reduces a failing run to a small counterexample.
//   - [Repros] lists known races in published locks, and reproduces them.
package search
