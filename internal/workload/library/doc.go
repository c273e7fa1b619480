// Package library is the workload for a lock library, in the simulator or against a real server. It
// measures the lock, plans its probes, plays them, and names their failures. Package script
// describes the probes, package explore schedules them, and package timing has the lengths of their
// waits.
//
// Playing a probe means making the clients' calls and injecting the faults. That code judges
// nothing: package linearizability later finds in the history whatever the probe has provoked.
//
// Package script describes the three clients that have a role: the victim, the contender and the
// observer. The contender's acquire is called the rival. A try of the observer that must be refused
// is called a challenge.
//
// The clients play a script until the fault fires. The reaction and the recovery then replace the
// rest of the script. The reaction is what the clients do while the fault lasts. The recovery
// follows the fault, and tests that the lock and the victim still work. The recovery may begin with
// a continuation, a few generated calls that act on whatever the fault has left behind.
//
// In this diagram of a typical probe, time runs from left to right. X is where the fault fires, and
// the dots show how long it lasts. Dashes are a call in progress, and "=" is a hold of the lock.
//
//	           script   reaction                        recovery
//	victim     --call--X fault ............| continuation | retry, release |         | reuse
//	contender          |-- acquires --|== stays, or leaves ================|
//	observer                                              try             try  acquire
//
// The contender takes over during the fault, and either keeps the lock ("stays") or releases it
// before the fault ends ("leaves"). The victim then tries the lock again ("retry"), and releases its
// old lease. Neither call may free the contender's lock, which the observer's tries test. At the
// end, the observer and then the victim ("reuse") must be able to acquire the lock.
//
// Some further terms:
//
//   - A step is a named part of a probe. The time and the requests of each step are recorded.
//   - The runner (probeRunner) is the object that plays one probe. When a fault fires or the probe is
//     aborted, the runner halts: its calls and waits do nothing, so the rest of the script is
//     skipped. After a fault, the runner then resumes with the reaction.
//   - A fault is armed from when it is injected until it is ended, even if it has already fired.
//   - A lease is stale if it has ended, and its holder has not released it.
//   - A period is how long the lock may stay taken after its holder has died: the ttl, or the
//     measured time of a takeover if that is longer.
//   - A session is a client's registration with the store, which heartbeats keep alive. In some
//     libraries, all leases of a client end when its session expires.
//   - A sample is a whole run without faults. Samples serve to measure the lock and to plan probes.
//
// To see how one probe is played, begin at Play in play.go, and at probeRunner in runner.go. The
// scripts are in sequence.go and scripts.go, the reactions in reactions.go, and the recovery in
// recovery.go. To see which probes there are, begin at plan.go. The names of failures are in name.go,
// and workload.go connects the package to package explore.
package library
