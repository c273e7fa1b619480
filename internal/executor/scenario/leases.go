package scenario

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/sim"
)

// Settings returns the lease settings of a client.
func (s Scenario) Settings(client int) subjects.Settings {
	l := LeaseSettings{s.TTL, s.RenewEvery, s.PollEvery, s.RequestTimeout}
	if client < len(s.Leases) {
		l = s.Leases[client]
	}
	return subjects.Settings{
		TTL: l.TTL.D(), RenewEvery: l.RenewEvery.D(), PollEvery: l.PollEvery.D(),
		RequestTimeout: l.RequestTimeout.D(), MaxClockDriftPPM: s.MaxClockDriftPPM,
	}
}

// drawLeases returns different settings for each client in some seeds, and nil in the others.
// Each setting is between half and all of the scenario's.
func (s Scenario) drawLeases(seed uint64) []LeaseSettings {
	r := sim.NewRandom(seed)
	if s.Workload.Spread == 0 || r.Choose("spread", 1000) >= s.Workload.Spread {
		return nil
	}
	upTo := func(stream string, limit Duration) Duration {
		shortest := max(limit/2, Duration(minInterval))
		return shortest + Duration(r.Choose("spread/"+stream, uint64(max(0, limit-shortest))+1))
	}
	leases := make([]LeaseSettings, s.Clients)
	for i := range leases {
		l := &leases[i]
		l.TTL = max(upTo("ttl", s.TTL)/Duration(time.Millisecond)*Duration(time.Millisecond), min(s.TTL, Duration(minTTL)))
		l.RenewEvery = upTo("renew", min(s.RenewEvery, l.TTL/3))
		l.PollEvery = upTo("poll", min(s.PollEvery, l.TTL))
		l.RequestTimeout = upTo("timeout", min(s.RequestTimeout, l.TTL))
	}
	return leases
}

// promisesFixedLease reports whether the subject promises the same lease or hold for the shortest
// ttl of any client as for the scenario's. Such a constant holds only for the scenario's ttl.
func (s Scenario) promisesFixedLease(subject subjects.Subject) bool {
	client := 0
	for i, l := range s.Leases {
		if l.TTL < s.Leases[client].TTL {
			client = i
		}
	}
	if s.Leases[client].TTL == s.TTL {
		return false
	}
	short := subject.PromisesFor(s.Settings(client))
	s.Leases = nil
	full := subject.PromisesFor(s.Settings(client))
	fixed := func(a, b time.Duration) bool { return a == b && a > 0 && a < history.Forever }
	return fixed(short.ShortestLease, full.ShortestLease) || fixed(short.ShortestHold, full.ShortestHold)
}

// Promises returns the promises that subject makes to every client.
func (s Scenario) Promises(subject subjects.Subject) history.Promises {
	p := subject.PromisesFor(s.Settings(0))
	for i := 1; i < len(s.Leases); i++ {
		p = commonPromises(p, subject.PromisesFor(s.Settings(i)))
	}
	return p
}

// commonPromises returns what both a and b promise.
func commonPromises(a, b history.Promises) history.Promises {
	a.Holders = max(a.Holders, b.Holders)
	a.ShortestLease, a.ShortestHold = min(a.ShortestLease, b.ShortestLease), min(a.ShortestHold, b.ShortestHold)
	a.Release = min(a.Release, b.Release)
	for _, both := range []struct {
		a *bool
		b bool
	}{
		{&a.NoRetake, b.NoRetake}, {&a.EndIsFinal, b.EndIsFinal}, {&a.LossNotice, b.LossNotice}, {&a.Tokens, b.Tokens},
		{&a.KeepsTrying, b.KeepsTrying}, {&a.GrantsFree, b.GrantsFree}, {&a.RenewalOff, b.RenewalOff}, {&a.Exact, b.Exact},
		{&a.Replicated, b.Replicated},
	} {
		*both.a = *both.a && both.b
	}
	a.FencedOnly = a.FencedOnly || b.FencedOnly
	a.CallLimit = looser(a.CallLimit, b.CallLimit)
	a.RenewEvery = looser(a.RenewEvery, b.RenewEvery)
	a.HandOff = looser(a.HandOff, b.HandOff)
	a.Recovery = looser(a.Recovery, b.Recovery)
	a.MaxRoundTrip, a.MaxOutage = min(a.MaxRoundTrip, b.MaxRoundTrip), min(a.MaxOutage, b.MaxOutage)
	a.MaxQuietRoundTrip = min(a.MaxQuietRoundTrip, b.MaxQuietRoundTrip)
	a.TryRoundTrips = looser(a.TryRoundTrips, b.TryRoundTrips)
	a.Fairness = commonFairness(a.Fairness, b.Fairness)
	a.Withdraws = min(a.Withdraws, b.Withdraws)
	a.RevivesReaders = a.RevivesReaders || b.RevivesReaders
	a.RevivesWriters = a.RevivesWriters || b.RevivesWriters
	a.HandOffRoundTrips = max(a.HandOffRoundTrips, b.HandOffRoundTrips)
	a.DeadWaiters = max(a.DeadWaiters, b.DeadWaiters)
	if a.HandOff == 0 { // there is nothing to extend
		a.HandOffRoundTrips = 0
		a.DeadWaiters = 0
	}
	return a
}

// commonFairness returns the order that both a and b promise.
func commonFairness(a, b history.Fairness) history.Fairness {
	common := history.Fairness{
		WaitGrants:  looser(a.WaitGrants, b.WaitGrants),
		FairAfter:   looser(a.FairAfter, b.FairAfter),
		StrictOrder: a.StrictOrder && b.StrictOrder,
		Reserves:    a.Reserves || b.Reserves,
	}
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
