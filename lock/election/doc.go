// Package election elects a leader among processes, on top of package lock. Begin with [New] and
// [Election.Run].
//
// # Guarantees
//
// A leader is the holder of a lock, so the guarantees of package lock apply, and
// all that follows depends on their conditions for the store and the clocks. Unless its
// process is paused, the context of a leader ends at least Config.Grace before its lease
// does, and therefore before another process can lead. Run calls OnStartedLeading with that
// context and frees the lock only after the callback has returned:
//
//	lease     |=====================================|  another process can lead
//	context   |---------------------------|
//	callback  |-------------------------------|
//	                                      ^ Grace   ^
//
// So the callbacks of two processes never overlap if each returns within Grace after
// its context has ended.
//
// # Limitations
//
// Run cannot stop a callback that does not return. If the store can be reached, Run
// keeps the lease for as long as the callback runs, and no other process leads, unless
// Config.HealthCheck fails. Otherwise the lease ends, another process may lead at the same
// time, and Run returns ErrOverrun.
// The same happens to a process that was paused or suspended for longer
// than its lease, except that macOS does not count a suspend, so the process notices only
// at its next renewal. Only the fencing token protects the resource then: pass Term.Token
// to it (see package fence).
//
// Candidates are in no order, so a leader that resigns and campaigns again may well win again.
// They write nothing until they can lead, and an election needs access to only one key. With
// Config.Lock.Fair, each candidate of Run and Campaign keeps a ticket, and they lead in order.
//
// The package reads clocks, starts goroutines and waits only through lock.Runtime and
// lock.Store, so it also runs in a simulator.
package election
