// Package e2e tests complete runs on real servers, on an idle and on an overloaded host,
// the examples of the backends, the built-in libraries, and client-go's leader election with its adapter.
//
// They are one package because each imports every SDK, which takes seconds to link.
package e2e
