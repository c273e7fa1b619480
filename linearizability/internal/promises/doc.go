// Package promises checks a history against the promises of its lock. Promises go beyond the
// default invariants, which are the rules of docs/reference/checker.md that apply to every lock. A
// lock declares its promises, such as fairness or fencing tokens, in [history.Promises]. The
// promises enable properties, and each property gets a result of its own;
// docs/reference/properties.md lists them.
//
// Start with [Check]. [Properties] names the method that checks each property. The methods read the
// history as package index has arranged it: as locks, calls, grants and holds.
//
// # Cases and exemptions
//
// A case is one occasion on which a property could have failed, such as one wait for the lock. A
// history does not show everything: a release that got no reply may or may not have freed the lock.
// The checker then assumes whichever is better for the lock, and calls the case exempt. So a
// reported violation is real.
//
// Each check tallies its cases, that is, counts them in an index.Tally. A case that was judged is
// tallied as index.NotExempt, and an exempt case under its reason. The tally is reported as the
// evidence for the result. docs/reference/evidence.md defines the cases of each property, and the
// exemptions.
//
// A client cannot act while the host stalls, so a stall should not count against its time limits.
// Package linearizability first checks a property as if there had been no stalls. If the
// property fails, it checks again with the time limits extended by the stalls.
//
// # Terms
//
//   - A writer holds or requests a lock in exclusive mode, and a reader in shared mode. A downgrade
//     turns a writer into a reader without freeing the lock in between.
//   - A hold is an interval in which a client considers itself the holder. A grant usually has
//     one hold. It has more if its holder gave the lease up as lost, and then found it intact.
//   - A wait is a blocking acquire, and a try is an acquire that does not wait. An inspect asks who
//     holds a lock, without acquiring the lock.
//   - A call is in doubt if its outcome is unknown: its requests may or may not take effect.
//   - An attempt is a call that may tell something about a lock without being granted it. It is an
//     acquire that failed or is in doubt, or an inspect that named a holder.
//   - A revived attempt is a call that no client made. With some locks, a delayed request of an
//     acquire may take the lock after the acquire has returned (see [history.Cleanup]). Package
//     index represents such a request as a further acquire, which is in doubt.
//   - A client is disturbed while it is paused, or while a fault may keep it from the store.
//   - A fault has healed when it has ended. All faults have healed at the time Params.HealAt.
//   - A client has a slow link if its round trip to the store, even without faults, is longer than
//     the promised MaxRoundTrip.
//   - Tampering is a change of a lock's record in the store by something other than a client.
//   - Tampering leaves the record damaged. The damage ends when a writer that began its acquire
//     after the tampering is granted the lock, because that writer has written the record anew.
//   - An epoch is the time from one tampering to the next.
//
// # Conventions
//
// Times are true times since the start of the run, not readings of a client's clock. What did not
// happen has the time index.Never, which is later than every event. An event is identified by its
// index in the history, and -1 means no event. Names such as HandOff and NoticeSlack in comments
// are fields of [history.Promises] or [history.Params].
//
// In the diagrams, time runs from left to right, c0 and c1 are clients, === is a hold, and --- is a
// call in progress.
package promises
