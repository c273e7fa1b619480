// Package linearizability checks the history of a set of locks against what the lock promises.
//
// [Check] returns a [Verdict] for a history. Package history defines the events and their file format.
//
// # Properties
//
// A verdict has one [Property] for each name from [MutualExclusion] to [LeaseRenewed].
// docs/reference/properties.md gives the class and meaning of each, and the promise that enables it.
//
// A property that the lock does not promise (see [history.Promises]) is n/a. Weaker promises never
// cause more violations. Client pauses, host stalls and timer lateness (see [history.Params])
// extend every deadline.
//
// # Probes
//
// The history of a probe has a [history.Profile], and the events of its faults. It is also checked for what
// every lock owes without promising it. Each failure is a [Symptom], and decides its property too.
//
// # Soundness
//
// A reported violation is real for the given history. Uncertainty is resolved in the lock's favor:
// belief intervals shrink, operation intervals grow, and an operation with an unknown outcome is
// assumed to have taken effect or not, whichever avoids a violation.
//
// An ok applies to this history only, and requires that the property could have failed: see
// [Evidence] and [Conclude]. Unknown is never ok. It means that a checker gave up or that the
// history cannot decide the property. For a malformed history (see [Validate]), every property is
// unknown.
//
// # Exemptions
//
// Some responses prove less than they seem to. docs/reference/evidence.md lists every exemption with its
// bound; these are the main ones:
//
//   - A client with an acquire in flight may hold the lock without knowing, so a response that
//     reports it as the holder is not counted against the lock.
//   - An indeterminate acquire (one with an unknown outcome) may have taken the lock once, up to
//     Event.Until, and released it at any time.
//   - A failed release may still have ended the grant.
//   - A failed renewal or release proves a loss only if the lease cannot have expired by the
//     holder's clock (Promises.ShortestBelief).
//   - If a client may reacquire its own lease, both grants are one lease from then on, and a
//     response about either proves little.
//   - An external modification of the record (OpTamper) may end all current grants, and resets the
//     tokens.
//   - Events with the same timestamp may have occurred in either order.
//
// # How linearizability is decided
//
// Any linearization is a proof, so the checker first tries a greedy construction in linear time.
// If that fails, it splits the history wherever the lock is definitely free, and runs a
// breadth-first search on each segment that discards dominated prefixes. A failure of that search
// proves nothing. Porcupine (github.com/anishathalye/porcupine) then searches a growing window
// around the conflict, and only porcupine can conclude that no linearization exists. The model
// lets a lease end when its client asks for it again, so a last pass checks that nobody else got it then.
//
// Every search is bounded in steps and memory, not in time, so the verdict is the same on every
// machine.
package linearizability
