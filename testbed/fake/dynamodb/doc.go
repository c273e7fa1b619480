// Package dynamodb is an in-memory fake of DynamoDB for the simulator. It is an
// http.Handler that works with unmodified SDKs.
//
// It supports what locks use: conditional reads, writes, updates and deletes of
// single items, BatchGetItem, Query and Scan, on tables without indexes. A differential test
// in tests/conformance compares it with DynamoDB Local on generated requests. Any
// other feature of DynamoDB returns an error and calls Config.Unsupported, so that
// a run in which a lock was denied a real feature is not mistaken for a verdict.
//
// An eventually consistent read may be up to a second stale (Config.Behind), which
// never happens in DynamoDB Local.
//
// # Differences from the service
//
// Any credentials are accepted. A table is usable as soon as it is created. There
// are no throughput limits, and time to live never deletes items.
package dynamodb
