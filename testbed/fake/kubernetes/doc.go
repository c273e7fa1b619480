// Package kubernetes is the API server of a Kubernetes cluster in memory, for the simulator: an http.Handler
// that speaks with an unmodified client-go.
//
// It has what locks use: Leases and ConfigMaps, which are read, listed, created, updated, patched (JSON patch and merge
// patch), deleted and watched, with resource versions, preconditions, dry runs and selectors. A test of
// tests/conformance compares it with the real server on generated requests. What the real server has
// besides is refused: the client gets an error, and Config.Unsupported is told, so that nobody takes a run for
// a verdict in which a lock was denied what a cluster gives.
//
// Watches, and reads with a resourceVersion, are answered from a cache, as by the real server. It learns of
// a change up to MostLag late, forgets old ones, and starts anew with the server: a watch from a version before that
// is answered with 410 Gone.
//
// # What is different from a cluster
//
// Anybody may do anything. Bodies are JSON; typed clients of client-go send protobuf unless rest.Config.ContentType
// is application/json. Objects have no managedFields. There are no controllers and no admission webhooks, and no
// request is turned away because there are too many.
package kubernetes
