// Package bench measures how fast a lock is, and which lease settings suit it. It is the
// implementation of the lockbench command, and works with any subject that package executor can run.
//
// There are four benchmarks:
//
//   - [Acquire] measures how long it takes to get a lock (acquire.go, contended.go).
//   - [Failover] measures how long a failed holder blocks a lock (failover.go, grid.go, watch.go,
//     application.go).
//   - [Tune] searches for the ttl and renewal interval that meet a user's needs (tune.go,
//     setting.go, service.go, advice.go, forecast.go).
//   - [Peers] compares several locks on one server (peers.go, rounds.go, rating.go, cost.go).
//
// Every benchmark is run by package executor, as an [executor.RunSpec]. A benchmark therefore has
// the same clients, proxies and faults as a run of locksim. Like such a run, it can use the
// simulator or a real server, and its history is checked for mutual exclusion.
//
// The benchmarks print nothing. Each returns a [result.Result]. If an error ends a benchmark
// early, it still returns what it has measured so far, marked as incomplete.
//
// # Terms
//
//   - A sample is one measured time, such as the duration of one acquire.
//   - A cell is one line in the table of a result. It has the figures for one combination of
//     parameters, which are called its labels. A tally collects the samples for a cell (tally.go).
//   - A case is a situation in which an acquire is timed, such as a hand-off; see [Case].
//   - The answer sums up a result. Its first sentence is the headline, and the conditions of the figures follow.
//   - A batch is a set of locks that are tested together, so that one fault hits each at another
//     point of its lease (batch.go). One client, the holder, holds them all. Another, the waiter, waits
//     for them. In Failover, a batch has one lock.
//   - A holder survives an outage if it still has its locks afterwards.
//   - A setting is a ttl together with a renewal interval.
//   - The needs are the limits that the user of Tune sets: the longest acceptable failover, and the
//     outage that a holder must survive.
//   - A trial is one experiment of Tune, such as one outage. The final trial tests the best setting
//     once more.
//   - A use is a way to run a lock, such as directly or in a leader election; see [Use].
//   - The conditions are background faults, such as latency, under which a lock is measured
//     (faults.go).
//
// Begin reading at bench.go, which has what all benchmarks share, and then read [Acquire].
package bench
