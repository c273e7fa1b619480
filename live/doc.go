// Package live injects faults into clients of a real server. A client is a set of goroutines in
// this process, or a child [Process].
//
//	client's goroutines ── Runtime ── Clock        clock faults, crashes
//	         └── Store (wraps a subjects.RawStore)  lost requests and replies
//	               └── SDK ── Proxy ── server       network faults, on TCP connections
//
// An [Injector] applies a fault.Plan to all of these, and [Targets.Inject] a single fault.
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
// and holds, and how they differ from packet loss below TCP. LoseRequest, LoseReply,
// DuplicateRequest and Throttle act on requests: in the Store, or in a proxy that knows the
// [Protocol]. Targeted faults fire at whichever of the two logs the client's requests.
//
// # Guarantees
//
// Runs are not deterministic, but each injected fault is recorded with its actual times
// ([Applied]). Whatever starts a goroutine in this package waits for it in its Close, Wait or Drain
// method.
package live
