package oracle

import "time"

// Common returns what holds for a run in which some clients guarantee g and the others o. It has the
// weaker value of each field.
func (g Guarantees) Common(o Guarantees) Guarantees {
	common := Guarantees{
		KeepsTrying:       g.KeepsTrying && o.KeepsTrying,
		GrantsFree:        g.GrantsFree && o.GrantsFree,
		Exact:             g.Exact && o.Exact,
		StrictOrder:       g.StrictOrder && o.StrictOrder,
		CallLimit:         looser(g.CallLimit, o.CallLimit),
		TryRoundTrips:     looser(g.TryRoundTrips, o.TryRoundTrips),
		RenewEvery:        looser(g.RenewEvery, o.RenewEvery),
		HandOff:           looser(g.HandOff, o.HandOff),
		Recovery:          looser(g.Recovery, o.Recovery),
		WaitGrants:        looser(g.WaitGrants, o.WaitGrants),
		FairAfter:         looser(g.FairAfter, o.FairAfter),
		MaxRoundTrip:      min(g.MaxRoundTrip, o.MaxRoundTrip),
		MaxQuietRoundTrip: min(g.MaxQuietRoundTrip, o.MaxQuietRoundTrip),
		MaxOutage:         min(g.MaxOutage, o.MaxOutage),
		Withdraws:         min(g.Withdraws, o.Withdraws),
		// These are exceptions to a guarantee, and so remain if either side has them.
		Reserves:       g.Reserves || o.Reserves,
		RevivesReaders: g.RevivesReaders || o.RevivesReaders,
		RevivesWriters: g.RevivesWriters || o.RevivesWriters,
	}
	// The remaining fields only extend a limit, and mean nothing without it.
	if common.TryRoundTrips > 0 {
		common.TryWatch = max(g.TryWatch, o.TryWatch)
	}
	if common.HandOff > 0 {
		common.HandOffRoundTrips = max(g.HandOffRoundTrips, o.HandOffRoundTrips)
		common.DeadWaiters = max(g.DeadWaiters, o.DeadWaiters)
	}
	if common.FairAfter > 0 || common.WaitGrants > 0 {
		common.WaitRoundTrips = max(g.WaitRoundTrips, o.WaitRoundTrips)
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
