// Package lock is a distributed lease lock with fencing tokens. It runs on any store
// with compare-and-swap; the packages under backends provide the common ones.
//
//	client, err := lock.New(store, lock.Config{})
//	if err != nil {
//		return err
//	}
//	defer client.Close(ctx)
//
//	return client.Do(ctx, "nightly-report", func(ctx context.Context, lease *lock.Lease) error {
//		return writeReport(ctx, lease.Token()) // ctx is canceled if the lease is lost
//	})
//
// [Client.Do] waits for the lock, renews its lease in the background and releases it.
// [Client.TryDo] does not wait for a live holder. [Client.Acquire] returns a [Lease] for the caller to
// release. Options such as [WithMode] and [WithWaitLimit] apply to all of them.
//
// # Guarantees
//
// At any instant either one exclusive holder of a lock considers its lease valid, or any
// number of shared holders do. This holds despite network faults, pauses and crashes, as long as
//
//   - the store keeps its contract (see [Store]);
//   - each process's clock runs at a rate within Config.MaxClockDriftPPM of true time;
//   - that clock counts during a suspend, as it does on Linux, macOS and Windows (see [SystemRuntime]);
//   - each client that sets Config.MaxClockSkew has a wall clock within that bound. Without the
//     setting, wall clocks do not matter;
//   - nobody deletes the keys of a live holder, or removes it with [Client.ForceRelease].
//
// Every grant has a greater token than all earlier ones, whatever the clocks do, unless the store has
// lost a write, or the record was deleted or restored from a backup (see [ResetError]). Even then a client
// grants no token that it knows to be old. Readers may have the same token if no writer came between them.
//
// Under the conditions above, only its holder writes a key while a lease lasts, so other clients cannot
// cost it the lease. Near the store, and with the default RenewEvery and RequestTimeout, a holder survives
// an outage of half the TTL.
//
// # Limitations
//
// No lease lock can stop a process that checks its lease, is paused, and writes after
// the lease has expired. Pass [Lease.Token] to the resource and let it reject every
// access whose token is smaller than one it has seen; package fence does that.
//
// If the store loses an acknowledged write, a token can repeat, and the lock can have
// two holders for up to one TTL.
//
// Waiters are served in no order, so a near or busy client can take every grant. Config.Fair
// changes that, at a price.
//
// Each waiter sends up to a few requests in every Config.PollEvery, and a writer that many for each
// reader that it waits for. So a crowd needs a store with that capacity.
//
// A client takes over from a dead holder once it has observed no heartbeat for a TTL.
// A try stays that long if the holder seems to have died. Clients whose deadlines or wait
// limits are all shorter, and that exit after one call, need Config.MaxClockSkew.
//
// # Reading the source
//
// Begin with core.go, which has the four rules and shows why leases never overlap. On top of it are
// shared mode (shared.go, evict.go), order (queue.go), pauses between tries (backoff.go), repeated
// requests (repeat.go) and the takeover by a try (overdue.go), which acquire.go puts together.
// docs/lock/protocol.md specifies the protocol for other languages.
package lock
