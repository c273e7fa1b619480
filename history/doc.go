// Package history defines the record of a run against a set of locks, and its file format. Use it to
// record what the clients of your own lock did, or to read the history of a run of Lockproof. Package
// linearizability checks a history. Begin with [Event], and with the examples of [Write] and [Read].
//
// A history is a sequence of [Events] in real-time order. As in Jepsen, an operation is an [Invoke]
// followed by [OK], [Fail] or [Info] (outcome unknown). [Params] describe the run, and include the
// [Promises] of the lock under test, against which the history is checked.
//
// [Write] and [Read] use the JSON Lines format described in docs/reference/histories.md: a header with
// the Params, then one event per line.
//
// # Terms
//
// All times are true times: they count from the start of the run, on one clock that no fault affects.
// A grant is a successful acquire, and a hold is the time in which a client believes that its grant is
// valid. A client is disturbed while a fault, or the recovery from it, may cut it off from the store.
// A probe is a short script of calls with up to two faults. A replica is a client that is a running
// copy of an unmodified application. Only the histories of probes have a [Profile].
package history
