// Package history defines the record of a run against a set of locks, and its file format.
//
// A history is a sequence of [Events] in real-time order. As in Jepsen, an operation is an
// [Invoke] followed by [OK], [Fail] or [Info] (outcome unknown). [Params] describe the run, and
// include the [Promises] of the lock under test. Package linearizability checks a history
// against those promises.
//
// [Write] and [Read] use the JSON Lines format described in docs/reference/histories.md: a header with the
// Params, then one event per line.
package history
