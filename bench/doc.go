// Package bench benchmarks locks on real stores: acquire and hand-off latency, failover
// time, and comparisons with other lock libraries. Its command is lockbench.
//
// Benchmarks return a result.Result and print nothing. Absolute times depend on the
// machine, so wherever possible they also report a ratio to a baseline from the same run.
package bench
