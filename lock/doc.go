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
// [Client.TryDo] does not wait. [Client.Acquire] returns a [Lease] for the caller to
// release. Options such as [WithMode] and [WithWaitLimit] apply to all of them.
//
// # Guarantees
//
// At any instant either one exclusive holder of a lock considers its lease valid, or any
// number of shared holders do. This holds despite network faults, pauses, suspends,
// crashes and wrong wall clocks, as long as the store keeps its contract (see [Store])
// and each process's clock runs at a rate within Config.MaxClockDriftPPM of true time.
//
// Every grant has a greater token than all earlier ones, unless the record was deleted or
// restored from a backup (see [ResetError]). Concurrent shared holders have the same token.
//
// Waiters never write the lock's record, so they cannot cost a holder its lease. A running holder
// keeps it if its round trip to the store is at most a tenth of the TTL; for readers, see [WithMode].
// Near the store it survives an outage of half the TTL.
//
// Waiters are served in the order in which they got into the queue, and so are the goroutines of one
// client. Within that distance, getting in takes two round trips, or up to a dozen for each client that is trying to.
// The queue is a separate record. If it is lost or forbidden, the lock works without order.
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
// A waiter that dies or is cut off delays the next grant by its turn, about Config.PollEvery, and loses
// its place. While readers hold the lock, a dead reader delays each new one in this way, until a client
// has seen its ticket expire. A call that cannot wait for all such turns passes the queue after one.
//
// A live waiter loses its place if it cannot write the queue for a TTL, or for 30 seconds if that is
// less. This can happen to a distant client whose writes keep losing to those of nearer ones.
//
// A client takes over from a dead holder once it has observed no heartbeat for a TTL.
// Clients that never live that long, such as cron jobs, need Config.MaxClockSkew.
//
// docs/internals/design.md is a map of the implementation, and docs/reference/lock-protocol.md
// specifies the protocol for other languages.
package lock
