// Package conformance holds the backend tests that need a server. The top-level
// test runs the Store contract and the lock on every backend, and each subdirectory
// tests what is specific to one. Shared helpers are in storetest.
//
// The tests are here rather than with the backends so that importing a backend adds
// neither servers nor other stores' SDKs to go.sum.
package conformance
