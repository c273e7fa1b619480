// Package call makes the calls of a lock's clients, and records them in a history. Whatever generates a run,
// each call is a [Step] that [Thread.Do] performs.
//
// A [Run] has the history and the protected resource. A [Client] is one process, from its start until it crashes,
// and a [Thread] is one of its goroutines. A successful acquire returns a [Grant], whose lease is watched so that
// the history shows exactly for how long the client held the lock.
package call
