package scenario

// This file deals with runs whose clients have different lease settings (Scenario.Leases). It draws
// those settings, and works out which promises of the subject are valid for all clients together.

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// Settings returns the lease settings of a client: its entry in s.Leases if there is one, and
// otherwise the scenario's own settings.
func (s Scenario) Settings(client int) subject.Settings {
	l := LeaseSettings{s.TTL, s.RenewEvery, s.PollEvery, s.RequestTimeout}
	if client < len(s.Leases) {
		l = s.Leases[client]
	}
	return subject.Settings{
		TTL:              l.TTL.D(),
		RenewEvery:       l.RenewEvery.D(),
		PollEvery:        l.PollEvery.D(),
		RequestTimeout:   l.RequestTimeout.D(),
		MaxClockDriftPPM: s.MaxClockDriftPPM,
	}
}

// drawLeases returns different lease settings for each client, or nil if all clients keep the
// scenario's settings. Workload.Spread is the chance of different settings, in thousandths.
//
// Each setting is drawn between half of an upper limit and that limit. The limit is the scenario's
// value for the setting, or less if the client's own ttl requires that.
func (s Scenario) drawLeases(seed uint64) []LeaseSettings {
	r := sim.NewRandom(seed)
	if s.Workload.Spread == 0 || r.Choose("spread", 1000) >= s.Workload.Spread {
		return nil
	}
	// upTo draws a duration between limit/2 and limit, but at least minInterval.
	upTo := func(stream string, limit Duration) Duration {
		shortest := max(limit/2, Duration(minInterval))
		return shortest + Duration(r.Choose("spread/"+stream, uint64(max(0, limit-shortest))+1))
	}
	leases := make([]LeaseSettings, s.Clients)
	for i := range leases {
		l := &leases[i]
		// A valid ttl is a whole number of milliseconds, and at least minTTL.
		l.TTL = max(upTo("ttl", s.TTL)/Duration(time.Millisecond)*Duration(time.Millisecond), min(s.TTL, Duration(minTTL)))
		// The other settings must also fit the client's own ttl, which may be shorter.
		l.RenewEvery = upTo("renew", min(s.RenewEvery, l.TTL/3))
		l.PollEvery = upTo("poll", min(s.PollEvery, l.TTL))
		l.RequestTimeout = upTo("timeout", min(s.RequestTimeout, l.TTL))
	}
	return leases
}

// promisesFixedLease reports whether the subject promises a length of lease that does not shrink
// with the ttl. ("Fixed" refers to that length, and not to a lease without renewal.) Two promises
// state such a length: ShortestLease is how long the store keeps others out, and ShortestHold is
// how long the holder trusts its lease.
//
// For example, an adapter promises "a lease lasts at least 10s", because its author expects a ttl
// of 10s. If c1 is given a ttl of 6s, its lease ends after 6s. That breaks the promise, although
// the lock is correct.
//
// s.Leases must not be empty.
func (s Scenario) promisesFixedLease(subject subjects.Subject) bool {
	// Find the client with the shortest ttl.
	client := 0
	for i, l := range s.Leases {
		if l.TTL < s.Leases[client].TTL {
			client = i
		}
	}
	if s.Leases[client].TTL == s.TTL {
		return false
	}
	// Compare the promises for that client's settings with the promises for the scenario's own.
	short := subject.PromisesFor(s.Settings(client))
	s.Leases = nil
	full := subject.PromisesFor(s.Settings(client))
	fixed := func(a, b time.Duration) bool { return a == b && a > 0 && a < history.Forever }
	return fixed(short.ShortestLease, full.ShortestLease) || fixed(short.ShortestHold, full.ShortestHold)
}

// Promises returns the promises of subject that are valid for all clients of the run. Promises
// depend on the lease settings, so if the clients' settings differ, the result has the weakest form
// of each promise.
func (s Scenario) Promises(subject subjects.Subject) history.Promises {
	p := subject.PromisesFor(s.Settings(0))
	for i := 1; i < len(s.Leases); i++ {
		p = commonPromises(p, subject.PromisesFor(s.Settings(i)))
	}
	return p
}

// commonPromises returns the promises that both of its arguments make, by taking the weaker value
// of each field. Most boolean fields are guarantees, which remain only if both arguments have them.
// A few are exceptions to a guarantee, which remain if either argument has them. For example,
// FencedOnly allows a holder to learn late that it has lost the lock.
func commonPromises(a, b history.Promises) history.Promises {
	a.Holders = max(a.Holders, b.Holders)
	a.ShortestLease = min(a.ShortestLease, b.ShortestLease)
	a.ShortestHold = min(a.ShortestHold, b.ShortestHold)
	a.Release = min(a.Release, b.Release)
	for _, both := range []struct {
		a *bool
		b bool
	}{
		{&a.NoRetake, b.NoRetake},
		{&a.EndIsFinal, b.EndIsFinal},
		{&a.LossNotice, b.LossNotice},
		{&a.Tokens, b.Tokens},
		{&a.KeepsTrying, b.KeepsTrying},
		{&a.GrantsFree, b.GrantsFree},
		{&a.RenewalOff, b.RenewalOff},
		{&a.Exact, b.Exact},
		{&a.Replicated, b.Replicated},
	} {
		*both.a = *both.a && both.b
	}
	a.FencedOnly = a.FencedOnly || b.FencedOnly
	a.CallLimit = looser(a.CallLimit, b.CallLimit)
	a.RenewEvery = looser(a.RenewEvery, b.RenewEvery)
	a.HandOff = looser(a.HandOff, b.HandOff)
	a.Recovery = looser(a.Recovery, b.Recovery)
	a.MaxRoundTrip = min(a.MaxRoundTrip, b.MaxRoundTrip)
	a.MaxOutage = min(a.MaxOutage, b.MaxOutage)
	a.MaxQuietRoundTrip = min(a.MaxQuietRoundTrip, b.MaxQuietRoundTrip)
	a.TryRoundTrips = looser(a.TryRoundTrips, b.TryRoundTrips)
	a.Fairness = commonFairness(a.Fairness, b.Fairness)
	a.Withdraws = min(a.Withdraws, b.Withdraws)
	a.RevivesReaders = a.RevivesReaders || b.RevivesReaders
	a.RevivesWriters = a.RevivesWriters || b.RevivesWriters
	a.HandOffRoundTrips = max(a.HandOffRoundTrips, b.HandOffRoundTrips)
	a.DeadWaiters = max(a.DeadWaiters, b.DeadWaiters)
	// HandOff limits how long a hand-off may take, and HandOffRoundTrips and DeadWaiters each add
	// time to that limit. If HandOff is 0, there is no limit to add to, so clear them too.
	if a.HandOff == 0 {
		a.HandOffRoundTrips = 0
		a.DeadWaiters = 0
	}
	return a
}

// commonFairness is like commonPromises, for the promises about the order in which waiters get the
// lock.
func commonFairness(a, b history.Fairness) history.Fairness {
	common := history.Fairness{
		WaitGrants:  looser(a.WaitGrants, b.WaitGrants),
		FairAfter:   looser(a.FairAfter, b.FairAfter),
		StrictOrder: a.StrictOrder && b.StrictOrder,
		Reserves:    a.Reserves || b.Reserves,
	}
	// FairAfter and WaitGrants limit how a waiter may be overtaken. They apply only once the waiter
	// has joined the queue, which may take WaitRoundTrips round trips. If neither of the two promises
	// remains, WaitRoundTrips has no meaning, so leave it 0.
	if common.FairAfter > 0 || common.WaitGrants > 0 {
		common.WaitRoundTrips = max(a.WaitRoundTrips, b.WaitRoundTrips)
	}
	return common
}

// looser returns the larger of two limits, where 0 means no limit.
func looser[T int | time.Duration](a, b T) T {
	if a == 0 || b == 0 {
		return 0
	}
	return max(a, b)
}
