// Package subject defines what a lock implements so that package locktest can test it, and what the
// lock is given in return. A lock under test is called a subject.
//
// Begin with [Spec], which names a lock, says what it promises, and has a function that opens it.
// A test runs several clients, each of which stands for one process. It calls Spec.New with an
// [Env] for each client, and again whenever that client restarts after a crash. New returns a
// [Locker], which grants a [Lease]. These two interfaces are all that a lock must implement. The
// optional interfaces, such as [Renewer] and [Closer], let a test exercise more of the lock.
//
// # In the simulator
//
// A lock can run in the deterministic simulator if it does all its I/O, waiting and reading of
// clocks through its Env:
//
//	instead of                         use
//	go statements and channels         Env.Runtime.Go, and the join function that it returns
//	time.Sleep, time.Ticker            Env.Runtime.Sleep, Ticker
//	time.Now                           Env.Runtime.Now, or Env.Wall for the wall clock
//	context.WithTimeout                WithTimeout
//	a sync.Mutex held while blocking   Mutex
//	math/rand                          Env.Runtime.Uint64
//
// The same code also runs in real time, on a real store.
//
// # On a real server
//
// An unmodified client library opens its own connections and reads the clock of the process, so it
// cannot be simulated. Set Spec.RealServer, and connect the library as [Server] describes.
package subject
