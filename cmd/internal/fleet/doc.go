// Package fleet distributes the jobs of a sweep over any number of processes, using NATS JetStream as the work queue
// and the result store. A job is a range of simulated seeds or a probe, and is known by a key.
//
//	stream lockproof-queue-NAME        one message per job without a result
//	stream lockproof-sweep-NAME        one message per result; the Spec is in its metadata
//	object store lockproof-runs-NAME   run folders of failed seeds, and results too large for a message
//
// A [Worker] takes a job, stores its result, and only then acknowledges the message:
//
//	queue ─── job ───► worker ── result, if there is none yet ──► sweep
//	  ▲                  │
//	  └── acknowledged ──┘
//
// A crash at any point therefore leaves the job in the queue, its result in the sweep, or both. The [Coordinator] has no
// state outside these streams: after a restart it asks for the same keys, and finds their results.
//
// Begin with [Sweep], and then read coordinator.go and worker.go.
package fleet
