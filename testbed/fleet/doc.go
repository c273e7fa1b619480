// Package fleet divides a sweep of the simulator among any number of processes, on NATS JetStream.
//
//	stream lockproof-queue-NAME   a message for each range of seeds that has no result yet
//	stream lockproof-sweep-NAME   what the sweep is, in its metadata; a message for each result
//	object store lockproof-runs-NAME   run folders of failures
//
// A worker takes a range, stores its result, and only then acknowledges the message:
//
//	queue ── range ──► worker ── result, if there is none yet ──► sweep
//	  ▲                  │
//	  └── acknowledged ──┘
//
// So whoever dies at any moment leaves the range in the queue, or its result in the sweep, or both. The
// second result of a range is refused by the server and compared with the first: the simulator is
// deterministic, so that two different trace hashes of a seed are an error. The coordinator keeps nothing that
// is not in these streams.
package fleet
