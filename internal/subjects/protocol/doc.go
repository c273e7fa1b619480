// Package protocol defines the messages between the harness and a lock that runs as a separate
// program, in any language: one JSON object per line on the program's standard input and output.
// docs/reference/subject-protocol.md is the specification. Begin with [Request] and [Response].
//
// The harness sends a Request and the program sends a Response with the same ID. The program may
// also send unsolicited Responses to report that a lease was lost or renewed.
//
// All times are in nanoseconds. A point in time is a reading of the clock that the program
// sees as CLOCK_MONOTONIC.
package protocol

// Version is the version of the protocol that this package implements.
const Version = 1

// MaxLine is the maximum length of a line in bytes, including the newline.
const MaxLine = 1 << 20
