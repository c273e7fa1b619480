// Package live injects faults into clients of a real server. A client is a set of goroutines in
// this process, or a child [Process].
//
//	client's goroutines ── Runtime ── Clock        clock faults, crashes
//	         └── Store (wraps a subject.RawStore)  lost requests and replies
//	               └── SDK ── Proxy ── server       network faults, on TCP connections
//
// Begin with [Targets.Inject], which injects a fault into any of these. The table in effects.go says
// how, and what each effect needs.
//
// # What is real
//
// The server, its replies, the SDK and its connections, TCP, goroutines and their
// scheduling, and time. A request that was sent may be applied late, after its caller
// gave up or was killed.
//
// # What is emulated
//
// Clock faults affect only code that reads the clock through its Runtime, not code that calls
// time.Now. When an in-process client crashes, its goroutines are not killed; instead every call to
// its Runtime and Store fails, which makes them return. Only a Process can be paused. No client can
// be suspended, so Monotonic equals Now.
//
// Network faults act on bytes in a proxy on the loopback interface. [Proxy] describes partitions
// and holds, and how they differ from packet loss below TCP. Faults at requests fire in the Store, in
// the proxies or in [Files], whichever logs the client's requests.
//
// # Guarantees
//
// Runs are not deterministic. Whatever starts a goroutine in this package waits for it in its Close, Wait
// or Drain method.
package live
