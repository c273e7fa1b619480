// Package linearizability defines the history of a set of locks, and the checkers that
// judge it.
//
// A verdict has 22 properties in four classes, which are kept apart. Safety:
//
//   - mutual-exclusion: what holders believed. The intervals in which clients certainly
//     believed that they held a lock do not overlap, except those of readers. Of a semaphore
//     (Promises.Holders), no more overlap than it has places. It says nothing about what a
//     holder did in that time.
//   - lock-linearizability: what the lock answered. There is an order of the answers, each
//     between its call and its return, that a single lock could have given. A lease may
//     expire once its shortest length has passed since the last request that certainly
//     extended it was sent, but it need not. Whether that order is the one that happened
//     cannot be known from outside. Of a semaphore, only the unexpired leases are counted.
//   - protected-effect-fenced: what a resource saw that compares tokens on every access. It
//     accepted no stale access, and no update was lost.
//   - protected-effect-unfenced: the same without tokens, for information only. No lease
//     lock can prevent such losses when a holder is paused, so they never affect the verdict.
//   - token-order: a later grant has a greater token.
//   - data-kept: a holder finds the data that those before it have stored with the lock.
//
// Notice, which is what a holder is told:
//
//   - loss-notice: a holder whose lease expired or was taken over is told in time.
//   - lease-kept: no valid lease is reported lost.
//   - end-is-final: a lease that has ended for its holder does not become valid again.
//   - valid-answers: what a lease says about its validity agrees with its holder's belief
//     and with its last renewal.
//   - holder-answers: what refused acquires and inspects say about the holder is true.
//   - renewal-off: the lock does not renew a lease that was acquired without renewal.
//
// Liveness:
//
//   - progress: once the faults are healed, a requested lock is granted within a bounded
//     time, and so is each place of a semaphore. If the run ends too early to tell, this is
//     unknown, not ok.
//   - call-returns: a release, a renewal and a close return within a bounded time, and so
//     does an acquire after it was given up.
//   - acquire-persists: a waiting acquire continues until it is granted or given up.
//   - no-spurious-refusal: a free lock is not refused as held.
//   - hand-off: an undisturbed client does not wait long for a free lock.
//   - no-task-leak: a closed client has no tasks left.
//   - starvation: nobody waits while more than a given number of grants go to others.
//   - fairness: an undisturbed client that waits is not passed by one who came later.
//   - renewal-interval: a running holder sends renewals often enough.
//
// Cost:
//
//   - request-budget: an undisturbed call sends no more than a given number of requests.
//
// # What a lock is held to
//
// A lock is judged by its promises (Promises). A property for which it promises nothing is
// n/a. Promising less never leads to more violations. The time in which the host was stalled
// or late (Params.Stalls, Params.Lateness) or a client was stopped extends every bound.
//
// # What a verdict is worth
//
// A violation is real for the given history. Uncertain times are rounded in favour of the
// lock: belief intervals become shorter and operation intervals longer, and an operation with
// an unknown outcome may or may not have taken effect, whichever excuses the lock. An ok
// applies to this history only. Unknown is never ok: it means that a checker gave up or that
// the history cannot answer the question. A malformed history is refused with the reason
// (Validate), and every property is unknown.
//
// A property is ok only if it had the chance to fail: see Evidence and Conclude.
//
// # What excuses a lock
//
// docs/evidence.md lists every exemption with its bound.
//
// Some answers prove less than they seem to. While a client has an acquire in progress, it
// may have held the lock without knowing it, so an answer that names this client as the
// holder is not counted against the lock. An indeterminate acquire, whose outcome is unknown,
// may have taken the lock once, up to Event.Until, and released it at any time. A failed
// release may have been the one that ended the grant. A failed renewal or release proves a
// loss only if the lease cannot have expired by the holder's clock (Promises.ShortestBelief).
// If a client may be granted its own lease again, both grants are one lease from then on, and
// an answer about either proves little. A change of the record from outside (OpTamper) may
// end all current grants, and resets the tokens. Answers with the same timestamp may have
// come in either order.
//
// # How linearizability is decided
//
// An order of the answers that fits all intervals is a proof. A greedy construction in linear
// time is tried first. If it fails, the history is cut where the lock is certainly free, and
// a search constructs an order for each piece, keeping all partial orders that can still be
// completed. Of two that contain the same grants, one that is at least as good in every
// respect makes the other redundant. If that search finds nothing, this proves nothing:
// porcupine (github.com/anishathalye/porcupine) then searches the smallest part of the history
// around the conflict, and only porcupine can decide that there is no order.
//
// All of this is limited in steps and memory, not in time, so that the verdict is the same on
// every machine.
package linearizability
