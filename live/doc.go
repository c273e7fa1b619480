// Package live injects faults into clients that run as goroutines of one process against
// a real server.
//
//	client's goroutines ── Runtime ── Clock        clock faults, crashes
//	         └── Store (wraps a subjects.RawStore)  lost requests and replies
//	               └── SDK ── Proxy ── server       network faults, on TCP connections
//
// An [Injector] applies a fault.Plan to all of these.
//
// # What is real
//
// The server, its replies, the SDK and its connections, TCP, goroutines and their
// scheduling, and time. A request that was sent may be applied late, after its caller
// gave up or was killed.
//
// # What is not
//
// Clock faults affect only code that reads the clock through its Runtime, not code that
// calls time.Now. After a crash, every call of the client's Runtime and Store fails
// forever, which makes its goroutines return; they are not killed. Clients share one
// process, so none of them can be paused or suspended, and Monotonic equals Now.
//
// Network faults act on bytes in a proxy on the loopback interface. [Proxy] describes the
// effects of a cut, a hold and a dial during either, and how they differ from packet loss
// below TCP. LoseRequest, LoseReply, DuplicateRequest and Throttle act on calls, in the
// Store, because a proxy cannot find the end of a request unless it knows the protocol.
//
// # What is promised
//
// Runs are not repeatable: the timing differs each time. What was actually done, and
// when, is recorded ([Applied]). The Close, Wait or Drain method of whatever starts a
// goroutine in this package waits for it.
package live
