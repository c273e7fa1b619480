// Package sim is a deterministic simulator for lock clients: nodes with their own clocks, network
// links to one store, and a fault.Plan that injects faults into all of them. Use it to test code that is
// written against lock.Store and lock.Runtime, such as an application of package lock.
//
// Begin with [New] and the example: make a [World], start tasks on each [Node] with [Node.Go], and
// call [World.Run]. A task is a simulated goroutine. An observer is a callback, such as that of
// [World.At], which looks at the run from outside: no fault affects it, and it must not block.
//
// # Determinism
//
// The same Config and the same choices always produce the same events in the same order, with the
// same Hash, on every host and architecture. A failing run can therefore be replayed from its seed.
//
// There is one thread of control. Each task is a coroutine (iter.Pull), and at most one
// of them runs at a time. It runs without any virtual time passing until it calls
// something that blocks. Everything else is an event in a heap ordered by (true time,
// order of scheduling). The events of an instant are handled before its tasks run, and
// if several tasks could run, the Chooser picks one. All arithmetic uses integers, maps
// are never ranged over, and no decision depends on an address or on the wall clock.
// Every random choice is made by the Chooser and has its own named stream, so that a new
// kind of fault does not change the runs of existing seeds.
//
// # Rules for tasks
//
// A task may block only in Runtime.Sleep, a join function, a method of ClientStore, or
// Node.RoundTrip. It may use contexts without a deadline: contexts are checked after each step of
// any task of the node, so a call returns at the very instant its context ends. It must not start
// goroutines, wait for channels that another task sends on, or read the system's clock. The
// watchdog finds a task that blocks anywhere else (ErrStuck).
//
// # Failure model
//
//	task          departure     link       store      link      task
//	 | call ------- > |---------- > |------- > apply ---- > |------ > |
//	       (1 ns..5 µs)  (200 µs..2 ms)              (200 µs..2 ms)
//
// A pause or suspend that begins before the departure keeps the request on the node until it ends:
// the process has decided to write and is stopped before it does. After a crash before the
// departure, the request is never sent; after a later crash, it is still in flight. A call whose
// context ends returns an indefinite error, and its request may be applied later too
// (Counters.LateWrites). When a request or reply is lost, nothing happens until the caller's
// context ends.
//
// A pause can begin only where a task blocks, or between call and departure. The code between two
// blocking calls runs in one instant, unless Config.PreemptEvery causes interruptions when the
// clock is read. A fault.Trigger can fire at one of these moments:
//
//	task   call ---- before | sent ------> applied ------> answered | continues
//
// A script can also start and end faults during the run (World.Inject), and record the requests
// that they may fire at (World.LogRequests).
//
// # Kinds of stores
//
// StoreConfig makes the store behave like different real ones: revisions may be per key,
// an SDK may retry and conflict with its own write, and waits may be answered late or
// from a cache. None of this breaks the contract of lock.Store. Faults that do
// (fault.StaleRead, fault.LostWrite) and changes made from outside (OnTamper) occur only
// if they are in the plan.
//
// # Limitations
//
// The simulator cannot detect data races, as there is only one thread of control, and it does not
// model memory, disks or CPU time.
package sim
