// Package kubernetes is an in-memory fake of the Kubernetes API server for the
// simulator. It is an http.Handler that works with an unmodified client-go.
//
// It supports what locks use: get, list, create, update, patch (JSON patch and
// merge patch), delete and watch of Leases and ConfigMaps, with resource versions,
// preconditions, dry runs and selectors. A differential test in tests/conformance
// compares it with the real server on generated requests. Any other feature returns
// an error and calls Config.Unsupported, so that a run in which a lock was denied a
// real feature is not mistaken for a verdict.
//
// As in the real server, watches and reads with a resourceVersion are served from a
// cache. The cache lags by up to MaxLag, discards old changes, and is reset by a
// restart. A watch from a discarded version gets 410 Gone.
//
// # Differences from a cluster
//
// There is no authorization. Bodies must be JSON; client-go's typed clients send
// protobuf unless rest.Config.ContentType is application/json. Objects have no
// managedFields. There are no controllers, admission webhooks or rate limits.
package kubernetes
