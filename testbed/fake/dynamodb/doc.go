// Package dynamodb is a DynamoDB in memory, for the simulator: an http.Handler that speaks the protocol
// of the service with unmodified SDKs.
//
// It has what locks use: reading, writing, updating and deleting single items, with conditions, in tables
// without indexes, besides Query and Scan. A test of tests/conformance compares it with DynamoDB Local
// on generated requests. What DynamoDB has besides is refused: the client gets an error, and Config.Unsupported
// is told, so that nobody takes a run for a verdict in which a lock was denied what the real service gives.
//
// An eventually consistent read may return what was true up to a second ago (Config.Behind), which DynamoDB
// Local never does.
//
// # What is different from the service
//
// Any credentials do. A table can be used as soon as it is created. There are no limits on throughput,
// and nothing is ever deleted by a time to live.
package dynamodb
