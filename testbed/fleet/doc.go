// Package fleet distributes a simulator sweep over any number of processes, using NATS
// JetStream as the work queue and the result store.
//
//	stream lockproof-queue-NAME        one message per range of seeds without a result
//	stream lockproof-sweep-NAME        one message per result; the Spec is in its metadata
//	object store lockproof-runs-NAME   run folders of failed seeds
//
// A worker takes a range, stores its result, and only then acknowledges the message:
//
//	queue ── range ──► worker ── result, if there is none yet ──► sweep
//	  ▲                  │
//	  └── acknowledged ──┘
//
// A crash at any point therefore leaves the range in the queue, its result in the sweep,
// or both. The server rejects a second result for a range, and the worker compares it with
// the first: the simulator is deterministic, so two trace hashes for one seed are an error.
// The coordinator has no state outside these streams.
package fleet
