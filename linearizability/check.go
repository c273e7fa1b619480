package linearizability

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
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
func Check(ctx context.Context, p history.Params, h history.Events) verdict.Verdict {
	var c Checker
	return c.Check(ctx, p, h)
}

// Check is like the function [Check], but reuses c's buffers.
func (c *Checker) Check(ctx context.Context, p history.Params, h history.Events) verdict.Verdict {
	v := verdict.Verdict{StoreContractBroken: p.StoreContractBroken, Properties: make([]verdict.Property, 0, numProperties)}
	if err := c.load(&p, h); err != nil {
		v.Malformed = err.Error()
		for _, property := range properties {
			addProperty(&v, verdict.Property{Name: property.name, Class: property.class, Detail: "malformed history: " + err.Error()}, &p.Promises)
		}
		return v
	}
	c.checkAll(ctx, &p, &v)
	conclude(&v)
	if p.Profile != nil {
		checkProbe(&c.index, &p, &v)
	}
	return v
}

// CheckExclusion is like [Check], but checks only mutual exclusion, which takes little time for any
// history. The verdict is Unknown if h is malformed, and OK even if Evidence.Checked is 0.
func CheckExclusion(p history.Params, h history.Events) verdict.Property {
	var c Checker
	if err := c.load(&p, h); err != nil {
		return verdict.Property{Name: verdict.MutualExclusion, Class: verdict.Safety, Detail: "malformed history: " + err.Error()}
	}
	property := c.mutualExclusion(context.Background(), &p)
	property.Name, property.Class, property.Evidence = verdict.MutualExclusion, verdict.Safety, c.index.tally.evidence()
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
	class verdict.Class
	check func(*Checker, context.Context, *history.Params) verdict.Property
	// promise enables the property; without one it always applies. It and summary are Markdown.
	promise, summary string
}{
	{verdict.MutualExclusion, verdict.Safety, (*Checker).mutualExclusion, "",
		"No two clients believe at the same time that they hold the lock, except readers, or as many as a semaphore has permits."},
	{verdict.LockLinearizability, verdict.Safety, (*Checker).lockLinearizability, "`shortest_lease`, `tokens` or `release: held`",
		"A single, sequential lease lock could have given the same responses. For a semaphore, which needs `shortest_lease`, unexpired leases never outnumber permits."},
	{verdict.ProtectedEffectFenced, verdict.Safety, (*Checker).fencedEffect, "`tokens`",
		"A resource that compares fencing tokens accepts no stale access and loses no update."},
	{verdict.ProtectedEffectUnfenced, verdict.Safety, (*Checker).unfencedEffect, "",
		"A resource that ignores tokens accepts no stale access and loses no update."},
	{verdict.TokenOrder, verdict.Safety, (*Checker).tokenOrder, "`tokens`",
		"A later grant has a greater token."},
	{verdict.DataKept, verdict.Safety, (*Checker).dataKept, "",
		"A holder reads the data that earlier holders stored with the lock."},
	{verdict.Recovery, verdict.Safety, (*Checker).recovery, "`recovery`",
		"After the store loses a write or the record is changed from outside, mutual exclusion holds again in time."},
	{verdict.LossNotice, verdict.Notice, (*Checker).lossNotice, "`loss_notice`",
		"A holder whose lease expired or was taken over is told in time."},
	{verdict.LeaseKept, verdict.Notice, (*Checker).leaseKept, "`shortest_lease` and `shortest_belief`",
		"A valid lease is not reported lost."},
	{verdict.EndIsFinal, verdict.Notice, (*Checker).endIsFinal, "`end_is_final`",
		"A lease that has ended for its holder never becomes valid again."},
	{verdict.ValidAnswers, verdict.Notice, (*Checker).validAnswers, "",
		"A lease's reported validity agrees with its holder's belief and its last renewal."},
	{verdict.HolderAnswers, verdict.Notice, (*Checker).holderAnswers, "`exact`",
		"Refused acquires and inspects report the holder correctly."},
	{verdict.RenewalOff, verdict.Notice, (*Checker).renewalOff, "`renewal_off`",
		"A lease acquired without automatic renewal is not renewed by the lock."},
	{verdict.Progress, verdict.Liveness, (*Checker).progress, "",
		"Once the faults have healed, a requested lock or permit is granted in time."},
	{verdict.CallReturns, verdict.Liveness, (*Checker).callReturns, "`call_limit`",
		"A release, renewal, close or canceled acquire returns in time, and with `wait_round_trips` so does a try."},
	{verdict.AcquirePersists, verdict.Liveness, (*Checker).acquirePersists, "`keeps_trying`",
		"A blocking acquire retries until it is granted or canceled."},
	{verdict.NoSpuriousRefusal, verdict.Liveness, (*Checker).noSpuriousRefusal, "`grants_free`, and `release: gone` or `held`",
		"A free lock is not refused as held."},
	{verdict.HandOff, verdict.Liveness, (*Checker).handOff, "`hand_off`",
		"An undisturbed client does not wait long for a free lock."},
	{verdict.Starvation, verdict.Liveness, (*Checker).starvation, "`wait_grants`",
		"While a client waits, only a limited number of grants go to others."},
	{verdict.Fairness, verdict.Liveness, (*Checker).fairness, "`fair_after`",
		"An undisturbed waiter is not overtaken by one that arrived much later."},
	{verdict.RenewalInterval, verdict.Liveness, (*Checker).renewalInterval, "`renew_every`",
		"A running holder sends renewals often enough."},
	{verdict.LeaseRenewed, verdict.Liveness, (*Checker).leaseRenewed, "`max_round_trip`",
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
func (c *Checker) checkAll(ctx context.Context, p *history.Params, v *verdict.Verdict) {
	for _, def := range properties {
		property := verdict.Property{Detail: "not checked: the checker was stopped"}
		switch {
		case p.Promises.Holders > 1 && assumesOneHolder(def.name):
			why := "not promised"
			if explicitlyPromised(&p.Promises, def.name) {
				why = "cannot be checked"
			}
			property = verdict.Property{Verdict: verdict.NotApplicable, Detail: fmt.Sprintf("%s: %d clients can hold the lock at once", why, p.Promises.Holders)}
		case ctx.Err() == nil:
			c.index.tally = tally{}
			property = def.check(c, ctx, p)
			property.Evidence = c.index.tally.evidence()
		}
		property.Name, property.Class = def.name, def.class
		addProperty(v, property, &p.Promises)
	}
}

// assumesOneHolder reports whether a property assumes a single holder, and so does not apply to a
// semaphore.
func assumesOneHolder(property string) bool {
	switch property {
	case verdict.ProtectedEffectFenced, verdict.ProtectedEffectUnfenced, verdict.DataKept, verdict.HolderAnswers,
		verdict.NoSpuriousRefusal, verdict.HandOff, verdict.Fairness:
		return true
	}
	return false
}

// explicitlyPromised reports whether p makes the promise that corresponds to a single-holder
// property. It is false for those without a promise of their own.
func explicitlyPromised(p *history.Promises, property string) bool {
	return map[string]bool{
		verdict.HolderAnswers: p.Exact, verdict.NoSpuriousRefusal: p.GrantsFree, verdict.HandOff: p.HandOff > 0, verdict.Fairness: p.FairAfter > 0,
	}[property]
}

func addProperty(v *verdict.Verdict, p verdict.Property, promised *history.Promises) {
	p.Informational = p.Name == verdict.ProtectedEffectUnfenced || p.Name == verdict.MutualExclusion && promised.FencedOnly
	v.Properties = append(v.Properties, p)
}

const unexercised = "nothing happened that could have violated it"

// conclude downgrades each OK without a checked case to NotApplicable, and sets the overall
// verdict.
func conclude(v *verdict.Verdict) {
	for i := range v.Properties {
		switch p := &v.Properties[i]; {
		case p.Verdict == verdict.Violation:
			p.Checked = max(p.Checked, 1)
		case p.Verdict == verdict.OK && p.Checked == 0:
			p.Verdict, p.Detail = verdict.NotApplicable, unexercised
			if len(p.Exempted) > 0 {
				p.Detail += ", apart from exempt cases"
			}
		}
	}
	v.Verdict, v.Vacuous = verdict.Conclude(v.Properties)
}
