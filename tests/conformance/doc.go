// Package conformance holds the backend tests that need a server. TestAllBackends runs
// the Store contract and the lock on every backend. The other tests and their files are
// named after a store or a package, so -run '^TestRedis' selects what is specific to Redis.
//
// They are one package because internal/servers/sdk imports every SDK, and each test binary
// that uses it takes seconds to link. The tests in the directory nats do not need it.
// Helpers for both are in tests/internal/storetest.
//
// The tests are here rather than with the backends so that importing a backend adds
// neither servers nor other stores' SDKs to go.sum.
package conformance
