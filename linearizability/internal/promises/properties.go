package promises

import (
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A Definition describes one property: when it applies, what it means, and how it is checked.
type Definition struct {
	// Name identifies the property in a verdict, as in "token-order".
	Name string
	// Class says whether the property is about safety, liveness, or what a lock tells its clients.
	Class verdict.Class
	// check checks the property. It is nil for mutual exclusion, the order of tokens and progress, which
	// only the packages safety and liveness check.
	check func(*checker, *history.Params) verdict.Property
	// Promise names the promises that enable the property, in Markdown. It is empty if the property
	// applies to every lock.
	Promise string
	// Summary says what the property means, in Markdown.
	Summary string
}

// Properties lists the properties in the order in which a verdict reports them. The tables in
// docs/reference/properties.md are generated from this list.
var Properties = []Definition{
	{verdict.MutualExclusion, verdict.Safety, nil, "",
		"No two clients hold the lock at the same time, except readers, or as many as a semaphore has permits."},
	{verdict.LockLinearizability, verdict.Safety, (*checker).lockLinearizability, "`shortest_lease`, `tokens` or `release: held`",
		"A single, sequential lease lock could have given the same responses. " +
			"For a semaphore, which needs `shortest_lease`, unexpired leases never outnumber permits."},
	{verdict.ProtectedEffectFenced, verdict.Safety, (*checker).fencedEffect, "`tokens`",
		"A resource that compares fencing tokens accepts no stale access and loses no update."},
	{verdict.ProtectedEffectUnfenced, verdict.Safety, (*checker).unfencedEffect, "",
		"A resource that ignores tokens accepts no stale access and loses no update."},
	{verdict.TokenOrder, verdict.Safety, nil, "`tokens`",
		"A later hold has a greater token."},
	{verdict.DataKept, verdict.Safety, (*checker).dataKept, "",
		"A holder reads the data that earlier holders stored with the lock."},
	{verdict.Recovery, verdict.Safety, (*checker).recovery, "`recovery`",
		"After the store loses a write or the record is changed from outside, mutual exclusion holds again in time."},
	{verdict.LossNotice, verdict.Notice, (*checker).lossNotice, "`loss_notice`",
		"A holder whose lease expired or was taken over is told in time."},
	{verdict.LeaseKept, verdict.Notice, (*checker).leaseKept, "`shortest_lease` and `shortest_hold`",
		"A lease that is valid, or was released, is not reported lost."},
	{verdict.EndIsFinal, verdict.Notice, (*checker).endIsFinal, "`end_is_final`",
		"A lease that has ended for its holder never becomes valid again."},
	{verdict.ValidAnswers, verdict.Notice, (*checker).validAnswers, "",
		"A lease's reported validity agrees with its hold and its last renewal, " +
			"and no renewal succeeds after another client has held the lock."},
	{verdict.HolderAnswers, verdict.Notice, (*checker).holderAnswers, "`exact`",
		"Refused acquires and inspects report the holder correctly."},
	{verdict.RenewalOff, verdict.Notice, (*checker).renewalOff, "`renewal_off`",
		"A lease acquired without automatic renewal is not renewed by the lock."},
	{verdict.Progress, verdict.Liveness, nil, "",
		"Once the faults have healed, a requested lock or permit is granted in time. " +
			"With `dead_waiters`, the time of a client that retries counts from the last crash of a waiter."},
	{verdict.CallReturns, verdict.Liveness, (*checker).callReturns, "`call_limit`",
		"A release, renewal, close or canceled acquire returns in time, and with `try_round_trips` so does a try."},
	{verdict.AcquirePersists, verdict.Liveness, (*checker).acquirePersists, "`keeps_trying`",
		"A blocking acquire retries until it is granted or canceled."},
	{verdict.NoSpuriousRefusal, verdict.Liveness, (*checker).noSpuriousRefusal, "`grants_free`, and `release: gone` or `held`",
		"A free lock is not refused as held."},
	{verdict.HandOff, verdict.Liveness, (*checker).handOff, "`hand_off`",
		"An undisturbed client does not wait long for a free lock. With `withdraws`, nor for one that a failed acquire took."},
	{verdict.Starvation, verdict.Liveness, (*checker).starvation, "`wait_grants`",
		"While a client waits, only a limited number of grants go to others."},
	{verdict.Fairness, verdict.Liveness, (*checker).fairness, "`fair_after`",
		"An undisturbed waiter is not overtaken by one that arrived much later. With `strict_order`, nor by any later acquire."},
	{verdict.RenewalInterval, verdict.Liveness, (*checker).renewalInterval, "`renew_every`",
		"A running holder sends renewals often enough."},
	{verdict.LeaseRenewed, verdict.Liveness, (*checker).leaseRenewed, "`max_round_trip`",
		"A running holder whose store answers in time keeps its lease, whatever other clients do."},
}
