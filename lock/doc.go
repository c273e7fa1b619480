// Package lock is a lease lock with fencing tokens over any compare-and-swap
// store.
//
// # Guarantees
//
// At any instant at most one holder of a lock considers its lease valid, or any
// number of readers do (InMode). This holds despite network faults, wrong wall
// clocks, pauses, suspends, crashes and lost replies, as long as (1) the store keeps
// its contract (see Store) and (2) every process's Runtime clock runs at a rate
// within Config.MaxClockDriftPPM of true time.
//
// Every grant of a lock has a token greater than that of every earlier grant, as
// long as the record is not deleted. Readers that hold the lock together share one.
//
// Waiters are served in FIFO order, as long as they are alive and notice their turn
// in time. The first waiter may be overtaken once, and a holder may choose its
// successor among the waiters (Lease.NameSuccessor).
//
// # Limitations
//
// No lease lock can stop a process that checks its lease, is paused, and then
// writes after the lease has expired. Pass Lease.Token to the resource and let it
// reject every access, reads included, whose token is smaller than one it has seen.
// A store that loses an acknowledged write can break mutual exclusion and repeat a
// token.
//
// # How it works
//
// One record per lock holds the fencing token and the holder's id, TTL and heartbeat
// sequence number (seq; "beat" in the stored JSON), which the holder increments with
// every renewal. The record contains no timestamps.
//
//	holder     CAS sent ──► applied ──► reply      valid until sent + ttl·(1-drift)
//	             t0          t1          t2
//	contender                     read returned, seq n      may take over at t3 + ttl·(1+drift),
//	                                   t3                   if seq is still n
//
// The holder counts from before its write was applied, the contender from after
// it read it, each on its own clock: t0 ≤ t1 ≤ t3, so the first ends before
// the second begins. The takeover is a compare-and-swap on exactly the revision
// that was read; a renewal that is applied first makes it fail.
//
// A write whose reply is lost is in doubt: it may or may not have been applied. The
// lock reads the record again and looks for its own id and sequence number. Because
// every write names the revision it replaces, one that is applied late can only
// replace the record that its sender had seen.
//
// Readers are separate holders in one record, each with its own sequence number. The
// record also holds the queue of waiters. The queue only decides who tries first and
// confers no right to the lock, so a bug in it can make the lock unfair but not
// unsafe.
//
// The rules are pure functions in rules.go and queue.go; docs/protocol.md describes
// them all. The package reads clocks, starts goroutines and waits only through
// Runtime and Store, so the same code also runs in a simulator.
package lock
