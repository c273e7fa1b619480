package linearizability

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/history"
)

// Checker checks histories one after another and reuses its buffers. It is not safe for
// concurrent use. The zero value is ready to use.
type Checker struct {
	index  index
	search linearizer
	spans  []span
	ends   []int64
	busy   intervalSet
	order  []int32
}

// Check checks every property of h against the promises in p. Properties that are undecided when
// ctx is done are Unknown.
func Check(ctx context.Context, p history.Params, h history.Events) Verdict {
	var c Checker
	return c.Check(ctx, p, h)
}

// Check is like the function [Check], but reuses c's buffers.
func (c *Checker) Check(ctx context.Context, p history.Params, h history.Events) Verdict {
	v := Verdict{StoreContractBroken: p.StoreContractBroken, Properties: make([]Property, 0, numProperties)}
	if err := c.load(&p, h); err != nil {
		v.Malformed = err.Error()
		for _, property := range properties {
			v.add(Property{Name: property.name, Class: property.class, Detail: "malformed history: " + err.Error()}, &p.Promises)
		}
		return v
	}
	c.checkAll(ctx, &p, &v)
	v.conclude()
	if p.Profile != nil {
		checkProbe(&c.index, &p, &v)
	}
	return v
}

// CheckExclusion is like [Check], but checks only mutual exclusion, which takes little time for any
// history. The verdict is Unknown if h is malformed, and OK even if Evidence.Checked is 0.
func CheckExclusion(p history.Params, h history.Events) Property {
	var c Checker
	if err := c.load(&p, h); err != nil {
		return Property{Name: MutualExclusion, Class: Safety, Detail: "malformed history: " + err.Error()}
	}
	property := c.mutualExclusion(context.Background(), &p)
	property.Name, property.Class, property.Evidence = MutualExclusion, Safety, c.index.tally.evidence()
	return property
}

// Validate returns an error if h is malformed. Only valid histories are checked, because a
// malformed one would look like a broken lock. In a valid history:
//
//   - Times never decrease, and each phase is allowed for its operation.
//   - Each ok, fail and info follows its invoke. A process has at most one open acquire per lock,
//     and one open renew and release per grant. It does not release a lock while it has an open
//     acquire of that lock.
//   - Grant numbers are unique. An event that refers to a grant comes after it, and has the same
//     client and lock.
//   - A process belongs to one client. It invokes no acquire after an acquire or release that
//     ended with info. After a crash it has no events, except for resource accesses that were in
//     flight.
func Validate(h history.Events) error {
	var x index
	return x.build(&history.Params{}, h)
}

// properties lists the checkers in the order of Verdict.Properties. It is the source of
// docs/reference/properties.md.
var properties = [...]struct {
	name  string
	class Class
	check func(*Checker, context.Context, *history.Params) Property
	// promise enables the property; without one it always applies. It and summary are Markdown.
	promise, summary string
}{
	{MutualExclusion, Safety, (*Checker).mutualExclusion, "",
		"No two clients believe at the same time that they hold the lock, except readers, or as many as a semaphore has permits."},
	{LockLinearizability, Safety, (*Checker).lockLinearizability, "`shortest_lease`, `tokens` or `release: held`",
		"A single, sequential lease lock could have given the same responses. For a semaphore, which needs `shortest_lease`, unexpired leases never outnumber permits."},
	{ProtectedEffectFenced, Safety, (*Checker).fencedEffect, "`tokens`",
		"A resource that compares fencing tokens accepts no stale access and loses no update."},
	{ProtectedEffectUnfenced, Safety, (*Checker).unfencedEffect, "",
		"A resource that ignores tokens accepts no stale access and loses no update."},
	{TokenOrder, Safety, (*Checker).tokenOrder, "`tokens`",
		"A later grant has a greater token."},
	{DataKept, Safety, (*Checker).dataKept, "",
		"A holder reads the data that earlier holders stored with the lock."},
	{Recovery, Safety, (*Checker).recovery, "`recovery`",
		"After the store loses a write or the record is changed from outside, mutual exclusion holds again in time."},
	{LossNotice, Notice, (*Checker).lossNotice, "`loss_notice`",
		"A holder whose lease expired or was taken over is told in time."},
	{LeaseKept, Notice, (*Checker).leaseKept, "`shortest_lease` and `shortest_belief`",
		"A valid lease is not reported lost."},
	{EndIsFinal, Notice, (*Checker).endIsFinal, "`end_is_final`",
		"A lease that has ended for its holder never becomes valid again."},
	{ValidAnswers, Notice, (*Checker).validAnswers, "",
		"A lease's reported validity agrees with its holder's belief and its last renewal."},
	{HolderAnswers, Notice, (*Checker).holderAnswers, "`exact`",
		"Refused acquires and inspects report the holder correctly."},
	{RenewalOff, Notice, (*Checker).renewalOff, "`renewal_off`",
		"A lease acquired without automatic renewal is not renewed by the lock."},
	{Progress, Liveness, (*Checker).progress, "",
		"Once the faults have healed, a requested lock or permit is granted in time."},
	{CallReturns, Liveness, (*Checker).callReturns, "`call_limit`",
		"A release, renewal, close or canceled acquire returns in time, and with `wait_round_trips` so does a try."},
	{AcquirePersists, Liveness, (*Checker).acquirePersists, "`keeps_trying`",
		"A blocking acquire retries until it is granted or canceled."},
	{NoSpuriousRefusal, Liveness, (*Checker).noSpuriousRefusal, "`grants_free`, and `release: gone` or `held`",
		"A free lock is not refused as held."},
	{HandOff, Liveness, (*Checker).handOff, "`hand_off`",
		"An undisturbed client does not wait long for a free lock."},
	{Starvation, Liveness, (*Checker).starvation, "`wait_grants`",
		"While a client waits, only a limited number of grants go to others."},
	{Fairness, Liveness, (*Checker).fairness, "`fair_after`",
		"An undisturbed waiter is not overtaken by one that arrived much later."},
	{RenewalInterval, Liveness, (*Checker).renewalInterval, "`renew_every`",
		"A running holder sends renewals often enough."},
	{LeaseRenewed, Liveness, (*Checker).leaseRenewed, "`max_round_trip`",
		"A running holder whose store answers in time keeps its lease, whatever other clients do."},
}

const numProperties = len(properties)

func (c *Checker) load(p *history.Params, h history.Events) error {
	if err := p.Validate(); err != nil {
		return fmt.Errorf("params: %w", err)
	}
	if len(h) > maxEvents {
		return errors.New("too many events")
	}
	return c.index.build(p, h)
}

// maxEvents is the number of events that an index can address.
const maxEvents = 1<<31 - 1

// checkAll checks the loaded history and adds the results to v.
func (c *Checker) checkAll(ctx context.Context, p *history.Params, v *Verdict) {
	for _, def := range properties {
		property := Property{Detail: "not checked: the checker was stopped"}
		switch {
		case p.Promises.Holders > 1 && assumesOneHolder(def.name):
			why := "not promised"
			if explicitlyPromised(&p.Promises, def.name) {
				why = "cannot be checked"
			}
			property = Property{Verdict: NotApplicable, Detail: fmt.Sprintf("%s: %d clients can hold the lock at once", why, p.Promises.Holders)}
		case ctx.Err() == nil:
			c.index.tally = tally{}
			property = def.check(c, ctx, p)
			property.Evidence = c.index.tally.evidence()
		}
		property.Name, property.Class = def.name, def.class
		v.add(property, &p.Promises)
	}
}

// assumesOneHolder reports whether a property assumes a single holder, and so does not apply to a
// semaphore.
func assumesOneHolder(property string) bool {
	switch property {
	case ProtectedEffectFenced, ProtectedEffectUnfenced, DataKept, HolderAnswers,
		NoSpuriousRefusal, HandOff, Fairness:
		return true
	}
	return false
}

// explicitlyPromised reports whether p makes the promise that corresponds to a single-holder
// property. It is false for those without a promise of their own.
func explicitlyPromised(p *history.Promises, property string) bool {
	return map[string]bool{
		HolderAnswers: p.Exact, NoSpuriousRefusal: p.GrantsFree, HandOff: p.HandOff > 0, Fairness: p.FairAfter > 0,
	}[property]
}
